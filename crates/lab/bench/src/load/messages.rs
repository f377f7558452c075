//! The load of Kafka's protocol: an operation produces a batch, and watchers are consumers.
//!
//! The first message of a batch has the time of sending in a header, from which consumers measure
//! the end-to-end latency. A run is over when every consumer has reached the end of the topic.

use super::values::Values;
use crate::record::Times;
use crate::wire::{Failure, KafkaChannel};
use bytes::{Buf, Bytes};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_kafka_client::{Consumer, Edge, Fetched, Offsets};
use synod_kafka_wire::records::{BatchBuilder, Header, Record};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The header with the microseconds since 1970.
const SENT: &[u8] = b"sent";

fn now_micros() -> u64 {
    synod_clock::machine_time().as_micros() as u64
}

/// Produces the batch with this number. Partitions take turns.
pub(super) async fn produce(
    channel: &KafkaChannel,
    number: u64,
    values: &Values,
) -> Result<(), Failure> {
    let (load, sent) = (channel.load(), now_micros());
    let build = || {
        let header =
            Header { key: SENT.into(), value: Some(Bytes::copy_from_slice(&sent.to_be_bytes())) };
        let timestamp = (sent / 1000).cast_signed();
        let mut record = Record { timestamp, headers: vec![header], ..Record::default() };
        let mut batch = BatchBuilder::default();
        for _ in 0..load.batch_messages {
            record.value = Some(values.next(load.message_bytes));
            batch.push(&record);
            record.headers.clear();
        }
        batch
    };
    channel.produce((number % u64::from(load.partitions.unsigned_abs())) as i32, build).await
}

/// Deletes the topic, unless the user has named it.
pub(super) async fn clean(channel: &KafkaChannel) -> Result<(), Failure> {
    if !channel.load().keeps_topic {
        channel.client().delete_topic(&channel.load().topic).await?;
    }
    Ok(())
}

async fn ends(channel: &KafkaChannel) -> Result<Offsets, Failure> {
    let partitions: Vec<i32> = (0..channel.load().partitions).collect();
    Ok(channel.client().edges(&channel.load().topic, &partitions, Edge::End).await?)
}

/// What all consumers have received.
#[derive(Clone)]
struct Received {
    messages: Arc<AtomicU64>,
    latency: Arc<Mutex<Times>>,
}

/// The running consumers.
pub(super) struct Consumers {
    channel: KafkaChannel,
    received: Received,
    /// Where the consumers stop, once the producers have.
    last: watch::Sender<Option<Offsets>>,
    reading: JoinSet<Result<(), Failure>>,
}

impl Consumers {
    /// Starts consumers at the end of the topic. They add their messages to `messages`.
    pub(super) async fn start(
        channel: KafkaChannel,
        count: u32,
        messages: Arc<AtomicU64>,
    ) -> Result<Self, Failure> {
        let (first, last) = (ends(&channel).await?, watch::Sender::new(None));
        let (received, mut reading) =
            (Received { messages, latency: Arc::default() }, JoinSet::new());
        for _ in 0..count {
            let consumer = Consumer::new(channel.client(), &channel.load().topic, first.clone());
            reading.spawn(consume(consumer, received.clone(), last.subscribe()));
        }
        Ok(Self { channel, received, last, reading })
    }

    /// Returns the latencies so far, and forgets them.
    pub(super) fn take_latency(&self) -> Times {
        std::mem::take(&mut self.received.latency())
    }

    /// Waits until every consumer has received every message.
    pub(super) async fn finish(&mut self) -> Result<(), Failure> {
        self.last.send_replace(Some(ends(&self.channel).await?));
        while let Some(ended) = self.reading.join_next().await {
            ended.expect("a consumer does not panic")?;
        }
        Ok(())
    }
}

async fn consume(
    mut consumer: Consumer,
    received: Received,
    mut last: watch::Receiver<Option<Offsets>>,
) -> Result<(), Failure> {
    let mut expected = consumer.positions().clone();
    loop {
        let has_reached = |last: &Offsets| last.iter().all(|(at, end)| expected[at] >= *end);
        if last.borrow_and_update().as_ref().is_some_and(has_reached) {
            return Ok(());
        }
        tokio::select! {
            fetched = consumer.next() => for new in fetched? {
                received.count(&new, expected.entry(new.partition).or_default())?;
            },
            Ok(()) = last.changed() => {}
        }
    }
}

impl Received {
    fn latency(&self) -> MutexGuard<'_, Times> {
        self.latency.lock()
    }

    /// Counts messages, which must have consecutive offsets from `expected` on.
    fn count(&self, fetched: &Fetched, expected: &mut i64) -> Result<(), Failure> {
        let (now, first) = (now_micros(), *expected);
        for message in fetched.messages() {
            let (offset, record) = message?;
            if offset != *expected {
                let text = format!(
                    "partition {} has offset {offset} instead of {expected}",
                    fetched.partition
                );
                return Err(Failure::InvalidResponse(text));
            }
            *expected += 1;
            let sent = record.headers.into_iter().find(|header| header.key == SENT);
            if let Some(sent) = sent.and_then(|header| header.value?.try_get_u64().ok()) {
                self.latency().add(Duration::from_micros(now.saturating_sub(sent)));
            }
        }
        self.messages.fetch_add(expected.abs_diff(first), Ordering::Relaxed);
        Ok(())
    }
}
