//! Transactional producers that share their ids, and so fence each other. A consumer gets each transaction whole or not at all.

use super::Workload;
use super::messages::value_in;
use crate::checks::{History, State};
use crate::clients::Client;
use crate::clients::kafka::{Broker, Coordinated, Topic, check_code, next_messages};
use crate::failure::{Attempt, Failure};
use crate::payload::{Value, payload};
use async_trait::async_trait;
use std::mem;
use std::time::Duration;
use synod_kafka_client::{Consumer, Offsets, Producer};
use synod_kafka_wire::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use synod_kafka_wire::end_txn::{EndTxnRequest, EndTxnResponse};
use synod_kafka_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use synod_kafka_wire::records::{BatchBuilder, Codec, Record, Sequence, set_sequence};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

const TOPIC: Topic = Topic { name: "transactions", partitions: 2 };
const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const TRANSACTION_TIMEOUT_MS: i32 = 15_000;

/// A producer repeats its `EndTxn` on a new connection after this time, up to so often.
const END_TIMEOUT: Duration = Duration::from_secs(1);
const END_ATTEMPTS_MAX: usize = 4;

/// The network delays one in so many first attempts of an `EndTxn`, until the producer may have begun its next transaction.
const LATE_END_ODDS: usize = 8;

/// Where a batch has the low byte of its attributes, and the bit that makes it transactional.
const ATTRIBUTES_AT: usize = 22;
const TRANSACTIONAL: u8 = 1 << 4;

#[derive(Default)]
pub(super) struct KafkaTransactions {
    history: History,
}

/// One epoch of a transactional id. It ends with the first error that it does not retry.
struct Transactor {
    id: &'static str,
    coordinator: Broker,
    leaders: Vec<Broker>,
    /// That of the next batch, in every partition.
    sequence: Sequence,
}

pub(super) fn batch_of(value: Option<Value>) -> BatchBuilder {
    let mut batch = BatchBuilder::default();
    batch.push(&Record {
        timestamp: -1,
        value: value.map(|value| payload(value, 0)),
        ..Record::default()
    });
    batch
}

impl Transactor {
    async fn start(client: &Client) -> Attempt<Self> {
        let id = client.chance.choose(&IDS);
        let mut coordinator = Broker::coordinator(client, Coordinated::Transaction, id).await?;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            ..Default::default()
        };
        let started: InitProducerIdResponse = coordinator.ask(request).await?;
        check_code(started.error_code)?;
        let sequence =
            Sequence { producer_id: started.producer_id, epoch: started.producer_epoch, first: 0 };
        Ok(Self { id, coordinator, leaders: Broker::leaders(client, TOPIC).await?, sequence })
    }

    /// Opens a transaction, and sends a message to each partition.
    async fn send(&mut self, client: &Client, value: Value) -> Attempt {
        let partitions = Vec::from_iter(0..TOPIC.partitions);
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.into(),
            v3_and_below_producer_id: self.sequence.producer_id,
            v3_and_below_producer_epoch: self.sequence.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: TOPIC.name.into(),
                partitions,
            }],
        };
        let added: AddPartitionsToTxnResponse = self.coordinator.ask(request).await?;
        for result in &added.results_by_topic_v3_and_below[0].results_by_partition {
            check_code(result.partition_error_code)?;
        }
        let mut batch = batch_of(Some(value)).finish(Codec::None, self.sequence).to_vec();
        batch[ATTRIBUTES_AT] |= TRANSACTIONAL;
        set_sequence(&mut batch, self.sequence);
        for (index, leader) in (0..).zip(&mut self.leaders) {
            leader.produce((TOPIC, index), Some(self.id), [batch.clone().into()]).await?;
            client.world.pause(&client.chance).await;
        }
        self.sequence.first += 1;
        Ok(())
    }

    async fn end(&mut self, client: &Client, committed: bool) -> Attempt {
        let Sequence { producer_id, epoch: producer_epoch, .. } = self.sequence;
        let request = EndTxnRequest {
            transactional_id: self.id.into(),
            producer_id,
            producer_epoch,
            committed,
        };
        if client.chance.one_in(LATE_END_ODDS) {
            let new = Broker::coordinator(client, Coordinated::Transaction, self.id).await?;
            let (mut old, late) = (mem::replace(&mut self.coordinator, new), request.clone());
            let delay = END_TIMEOUT / 10 + client.chance.up_to(2 * END_TIMEOUT);
            spawn_local(async move {
                sleep(delay).await;
                old.ask::<EndTxnResponse>(late).await
            });
        }
        for _ in 0..END_ATTEMPTS_MAX {
            let asking = self.coordinator.ask::<EndTxnResponse>(request.clone());
            if let Ok(Ok(ended)) = timeout(END_TIMEOUT, asking).await {
                return check_code(ended.error_code);
            }
            self.coordinator =
                Broker::coordinator(client, Coordinated::Transaction, self.id).await?;
        }
        Err(Failure::unknown("the coordinator does not respond"))
    }
}

/// Appends a message without a value to each partition, and reads up to those. So every earlier transaction has ended.
async fn read_all(client: &Client) -> Attempt<State> {
    let (producer, mut ends) =
        (Producer::start(&client.kafka(), TOPIC.name, Codec::None), Offsets::new());
    for partition in 0..TOPIC.partitions {
        ends.insert(partition, producer.send(partition, batch_of(None)).await.offset().await?);
    }
    let starts = ends.keys().map(|partition| (*partition, 0)).collect();
    let (mut consumer, mut all) =
        (Consumer::new(&client.kafka(), TOPIC.name, starts), State::new());
    while consumer.positions().iter().any(|(partition, offset)| *offset <= ends[partition]) {
        for ((partition, offset), record) in next_messages(&mut consumer).await? {
            if record.value.is_some() {
                let value = value_in(&record);
                let is_new = all.insert(format!("{partition} {value}"), value).is_none();
                require!(History, is_new, "{value} is in partition {partition} again, at {offset}");
            }
        }
    }
    Ok(all)
}

#[async_trait(?Send)]
impl Workload for KafkaTransactions {
    async fn prepare(&self, client: &Client) -> Attempt {
        TOPIC.create(client).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["producer", "producer", "producer"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let mut transactor = Transactor::start(client).await?;
        loop {
            let value = client.world.new_value();
            if client.chance.one_in(4) {
                // The history lacks its value, so no read may show it.
                transactor.send(client, value).await?;
                transactor.end(client, false).await?;
            } else {
                let names = (0..TOPIC.partitions).map(|partition| format!("{partition} {value}"));
                let request = async {
                    let sent = transactor.send(client, value).await;
                    sent.map_err(|failure| Failure::NotDone(failure.to_string()))?;
                    transactor.end(client, true).await
                };
                self.history.write_all(client, (names.collect(), value), request).await?;
            }
            client.succeeded().await;
        }
    }

    fn history(&self) -> Option<&History> {
        Some(&self.history)
    }

    async fn state(&self, client: &Client) -> Attempt<State> {
        read_all(client).await
    }
}
