//! Issues the ids of idempotent producers, and lets those continue that a partition no longer knows.
//! [`synod_kafka_rules::producers`] has the rules.

use crate::limits::PRODUCER_NEW_MS;
use crate::{Streams, random};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};
use synod_kafka_rules::producers::{ProducerId, Resumptions};
use synod_kafka_rules::topics::Topic;
use synod_partitions::{PartitionId, Sequence};

/// What a node knows of producers.
pub(crate) struct Producers {
    /// When the node started. No restore or recovery has happened since.
    started_ms: i64,
    /// Counts the ids, from a random number on: after a restart, the clock may have gone back.
    issued: AtomicU16,
    resumptions: Mutex<Resumptions>,
}

impl Producers {
    pub(crate) fn new(now_ms: u64) -> Self {
        let issued = u16::from_le_bytes(random()).into();
        Self { started_ms: now_ms.cast_signed(), issued, resumptions: Mutex::default() }
    }
}

impl Streams {
    pub(crate) fn issue_producer_id(&self) -> ProducerId {
        let broker = self.brokers().ok().and_then(|it| Some(it.records.get(&self.0.store)?.id));
        let counter = self.0.producers.issued.fetch_add(1, Ordering::Relaxed);
        ProducerId::new(self.now_ms(), broker.unwrap_or(0), counter)
    }

    /// See [`Resumptions::arrived`].
    pub(crate) fn may_resume(&self, partition: PartitionId, sequence: Sequence) -> bool {
        let now_ms = self.now_ms();
        self.0.producers.resumptions.lock().arrived(partition, sequence, now_ms)
    }

    /// Returns whether an unknown producer may continue by a retry of this batch, and if so waits for that.
    pub(crate) fn offer_resumption(
        &self,
        topic: &Topic,
        partition: PartitionId,
        sequence: Sequence,
    ) -> bool {
        let (producers, now_ms) = (&self.0.producers, self.now_ms());
        // Since then, nothing can have made the partition forget a producer.
        let since_ms =
            producers.started_ms.max(topic.created_ms.unwrap_or(0)).max(now_ms - PRODUCER_NEW_MS);
        if ProducerId(sequence.producer).is_newer_than(since_ms, now_ms) {
            return false;
        }
        producers.resumptions.lock().refused(partition, sequence, now_ms);
        true
    }

    pub(crate) fn end_resumption(&self, partition: PartitionId, sequence: Sequence) {
        self.0.producers.resumptions.lock().resumed(partition, sequence);
    }
}
