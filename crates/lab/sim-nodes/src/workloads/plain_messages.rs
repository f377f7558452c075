//! Producers without sequence numbers. A message that a former leader has got does not land behind those of its successor.

use super::Workload;
use super::kafka_transactions::batch_of;
use super::messages::value_in;
use crate::checks::Changes;
use crate::clients::Client;
use crate::clients::kafka::{Broker, Position, Topic};
use crate::failure::{Attempt, Failure};
use crate::payload::Value;
use async_trait::async_trait;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_kafka_wire::records::{Codec, Sequence};
use tokio::time::timeout;

const TOPIC: Topic = Topic { name: "plain", partitions: 3 };

/// After this time, a producer gives a message up, and looks for the leader again.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct PlainMessages {
    changes: Changes<Position>,
    /// The broker that has got each message.
    brokers: RefCell<BTreeMap<Value, String>>,
    /// The messages without a response. Those with a higher value than the second one were sent after they were given up.
    given_up: RefCell<BTreeMap<Value, Value>>,
}

impl PlainMessages {
    async fn send(&self, client: &Client, leader: &mut Broker, partition: i32) -> Attempt {
        let value = client.world.new_value();
        let batch = batch_of(Some(value)).finish(Codec::None, Sequence::NONE);
        self.brokers.borrow_mut().insert(value, leader.address.clone());
        let sending = leader.produce((TOPIC, partition), None, batch);
        let Ok(Ok(offset)) = timeout(REQUEST_TIMEOUT, sending).await else {
            self.given_up.borrow_mut().insert(value, client.world.new_value());
            return Err(Failure::unknown("the leader has not taken a message"));
        };
        self.changes.note((partition, offset), value);
        client.world.acknowledged_writes.update(|writes| writes + 1);
        Ok(())
    }

    fn check_order(&self, messages: &[(Position, Value)]) {
        let (brokers, given_up) = (self.brokers.borrow(), self.given_up.borrow());
        for ((partition, offset), late) in messages {
            let Some(later_from) = given_up.get(late) else { continue };
            let has_overtaken = |((other_partition, other_offset), value): &&(Position, Value)| {
                let is_before = other_partition == partition && other_offset < offset;
                is_before && value > later_from && brokers[value] != brokers[late]
            };
            let ahead = messages.iter().find(has_overtaken);
            require!(History, ahead.is_none(), "{late} at {offset} has landed behind {ahead:?}");
        }
    }
}

#[async_trait(?Send)]
impl Workload for PlainMessages {
    async fn prepare(&self, client: &Client) -> Attempt {
        TOPIC.create(client).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["producer", "producer", "producer"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let mut leaders = Broker::leaders(client, TOPIC).await?;
        loop {
            let partition = client.chance.below(leaders.len());
            self.send(client, &mut leaders[partition], partition as i32).await?;
            client.succeeded().await;
        }
    }

    async fn check(&self, client: &Client) -> Attempt {
        let records = TOPIC.read_all(client).await?;
        let messages = Vec::from_iter(records.iter().map(|(at, record)| (*at, value_in(record))));
        messages.iter().for_each(|(position, value)| self.changes.note(*position, *value));
        let positions = Vec::from_iter(messages.iter().map(|(position, _)| *position));
        self.changes.check_complete(&positions, (0, 0)..=(TOPIC.partitions, 0));
        // A delayed request may reach its broker when that leads again.
        if !client.world.has_delayed_requests.get() {
            self.check_order(&messages);
        }
        Ok(())
    }
}
