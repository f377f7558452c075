//! Idempotent producers and a consumer. Each message is there once, at the offset that was acknowledged.

use super::Workload;
use crate::checks::Changes;
use crate::clients::Client;
use crate::clients::kafka::{Position, Topic, next_messages};
use crate::failure::{Attempt, Failure};
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use synod_kafka_client::{Consumer, Edge, Producer};
use synod_kafka_wire::records::{BatchBuilder, Codec, Record};

const TOPIC: Topic = Topic { name: "messages", partitions: 3 };

#[derive(Default)]
pub(super) struct Messages {
    changes: Changes<Position>,
}

pub(super) fn value_in(record: &Record) -> Value {
    value_of(record.value.as_deref().unwrap_or_default())
}

impl Messages {
    /// Has up to three batches in flight.
    async fn produce(&self, client: &Client) -> Attempt {
        let chance = &client.chance;
        let codec = chance.choose(&[Codec::None, Codec::Lz4]);
        let producer = Producer::start(&client.kafka(), TOPIC.name, codec);
        for _ in 0..50 {
            let mut receipts = Vec::new();
            for _ in 0..=chance.below(3) {
                let (value, mut batch) = (client.world.new_value(), BatchBuilder::default());
                let data = payload(value, chance.choose(&[0, 100, 2000, 30_000]));
                batch.push(&Record { timestamp: -1, value: Some(data), ..Record::default() });
                let partition = chance.below(TOPIC.partitions as usize) as i32;
                receipts.push((value, partition, producer.send(partition, batch).await));
            }
            for (value, partition, receipt) in receipts {
                let position = receipt.offset().await.map(|offset| (partition, offset));
                self.changes.written(value, position.map_err(Failure::from))?;
                client.world.acknowledged_writes.update(|writes| writes + 1);
            }
            client.succeeded().await;
        }
        Ok(())
    }

    async fn consume(&self, client: &Client) -> Attempt {
        let mut next = TOPIC.edges(client, Edge::End).await?;
        next.values_mut().for_each(|offset| *offset = (*offset - 10).max(0));
        let mut consumer = Consumer::new(&client.kafka(), TOPIC.name, next.clone());
        loop {
            for ((partition, offset), record) in next_messages(&mut consumer).await? {
                let expected = next.insert(partition, offset + 1);
                require!(History, expected == Some(offset), "{offset} comes for {expected:?}");
                self.changes.note((partition, offset), value_in(&record));
            }
            client.note_success();
        }
    }
}

#[async_trait(?Send)]
impl Workload for Messages {
    async fn prepare(&self, client: &Client) -> Attempt {
        TOPIC.create(client).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["producer", "producer", "consumer"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "producer" { self.produce(client).await } else { self.consume(client).await }
    }

    async fn check(&self, client: &Client) -> Attempt {
        let messages = TOPIC.read_all(client).await?;
        messages
            .iter()
            .for_each(|(position, record)| self.changes.note(*position, value_in(record)));
        let positions = Vec::from_iter(messages.iter().map(|(position, _)| *position));
        self.changes.check_complete(&positions, (0, 0)..=(TOPIC.partitions, 0));
        Ok(())
    }
}
