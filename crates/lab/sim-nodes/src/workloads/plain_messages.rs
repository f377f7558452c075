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
use futures::future::join_all;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_kafka_wire::records::{Codec, Sequence};
use tokio::time::timeout;

const TOPIC: Topic = Topic { name: "plain", partitions: 3 };

/// After this time, a producer gives a message up, and looks for the leader again.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// So many batches may be sent on a connection before the first response.
const IN_FLIGHT_MAX: usize = 3;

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
        let values = Vec::from_iter(
            (0..=client.chance.below(IN_FLIGHT_MAX)).map(|_| client.world.new_value()),
        );
        self.brokers
            .borrow_mut()
            .extend(values.iter().map(|value| (*value, leader.address.clone())));
        let batches =
            values.iter().map(|it| batch_of(Some(*it)).finish(Codec::None, Sequence::NONE));
        let sending = leader.produce((TOPIC, partition), None, batches);
        let Ok(Ok(offsets)) = timeout(REQUEST_TIMEOUT, sending).await else {
            let later_from = client.world.new_value();
            self.given_up.borrow_mut().extend(values.iter().map(|value| (*value, later_from)));
            return Err(Failure::unknown("the leader has not taken all messages"));
        };
        require!(History, offsets.is_sorted(), "{values:?} of one connection are at {offsets:?}");
        for (offset, value) in offsets.into_iter().zip(values) {
            self.changes.note((partition, offset), value);
        }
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
        &["producer", "producer"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let mut leaders = Broker::leaders(client, TOPIC).await?;
        loop {
            let sends = (0..)
                .zip(&mut leaders)
                .map(|(partition, leader)| self.send(client, leader, partition));
            join_all(sends).await.into_iter().collect::<Attempt>()?;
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
