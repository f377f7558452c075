//! Decides when an idempotent producer that a partition does not know may continue at its sequence.
//!
//! Such a batch has one of two histories, which look the same:
//!
//! 1. The earlier batches were acknowledged. Then the partition forgot the producer, or the topic was created again, or the
//!    cluster was restored. The producer must continue.
//! 2. An earlier batch was lost with a leader, and the client will retry it. This batch must not overtake it.
//!
//! A [`ProducerId`] has its time of issue, so for a new producer the node can often exclude the first history. Otherwise it
//! asks the client to retry. Clients retry from their oldest unacknowledged batch on, so if the same batch returns and no
//! earlier one has come, none is outstanding. [`Resumptions`] recognizes that retry.

use std::collections::BTreeMap;
use synod_partitions::{PartitionId, Sequence};

/// The producers that a node has asked to retry. Further ones retry until there is room.
const WAITING_MAX: usize = 65_536;

/// How long a node waits for that retry. Clients back off for 0.1 to 30 s.
const RETRY_WAIT_MS: u64 = 60_000;

/// The id of a producer: a set bit 62, the time of issue (40 bits, 34 years), a broker (10 bits) and a counter (12 bits).
/// Older releases drew 62 random bits.
///
/// Ids are stored nowhere. A counter alone would repeat itself after a restore, and new messages would be dropped as duplicates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerId(pub i64);

impl ProducerId {
    const HAS_TIME: i64 = 1 << 62;
    const TIME_MASK: i64 = (1 << 40) - 1;

    /// `counter` must differ between the ids that a broker issues within a millisecond.
    #[must_use]
    pub fn new(now_ms: i64, broker: i32, counter: u16) -> Self {
        let origin = (i64::from(broker & 0x3ff) << 12) | i64::from(counter & 0xfff);
        Self(Self::HAS_TIME | ((now_ms & Self::TIME_MASK) << 22) | origin)
    }

    /// Whether it was certainly issued after `since_ms`.
    #[must_use]
    pub fn is_newer_than(self, since_ms: i64, now_ms: i64) -> bool {
        let age_ms = now_ms.wrapping_sub(self.0 >> 22) & Self::TIME_MASK;
        self.0 & Self::HAS_TIME != 0 && now_ms - age_ms > since_ms
    }
}

/// The unknown producers that a node has asked to retry.
#[derive(Debug, Default)]
pub struct Resumptions {
    /// By partition, producer and epoch: the earliest sequence that has arrived, and when.
    waiting: BTreeMap<(PartitionId, i64, i16), (i32, i64)>,
    purged_ms: i64,
}

impl Resumptions {
    /// Takes every batch in the order of arrival, also one that is refused for another reason. Returns whether it may resume.
    pub fn arrived(&mut self, partition: PartitionId, sequence: Sequence, now_ms: i64) -> bool {
        let Some(earliest) = self.waiting.get_mut(&key(partition, sequence)) else { return false };
        if precedes(sequence.first, earliest.0) {
            *earliest = (sequence.first, now_ms);
            return false;
        }
        sequence.first == earliest.0
    }

    /// Notes that the partition does not know the producer of a batch, and that the client is asked to retry.
    pub fn refused(&mut self, partition: PartitionId, sequence: Sequence, now_ms: i64) {
        if now_ms.abs_diff(self.purged_ms) >= RETRY_WAIT_MS {
            self.waiting.retain(|_, (_, since_ms)| now_ms.abs_diff(*since_ms) < RETRY_WAIT_MS);
            self.purged_ms = now_ms;
        }
        if !self.arrived(partition, sequence, now_ms) && self.waiting.len() < WAITING_MAX {
            self.waiting.entry(key(partition, sequence)).or_insert((sequence.first, now_ms));
        }
    }

    /// Notes that a batch that may resume was appended.
    pub fn resumed(&mut self, partition: PartitionId, sequence: Sequence) {
        self.waiting.remove(&key(partition, sequence));
    }
}

fn key(partition: PartitionId, sequence: Sequence) -> (PartitionId, i64, i16) {
    (partition, sequence.producer, sequence.epoch)
}

/// Whether one sequence lies before another. They wrap to 0 after 2³¹−1.
#[must_use]
pub fn precedes(one: i32, other: i32) -> bool {
    (1..1 << 30).contains(&(other.wrapping_sub(one) & i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_partitions::TopicId;

    const PARTITION: PartitionId = PartitionId { topic: TopicId([1; 16]), index: 0 };

    fn at(first: i32) -> Sequence {
        Sequence { producer: 1, epoch: 0, first }
    }

    #[test]
    fn only_the_retry_of_the_earliest_batch_resumes() {
        for (first, second) in [(7, 8), (i32::MAX, 0)] {
            let mut node = Resumptions::default();
            // The first batch was lost with a leader.
            assert!(!node.arrived(PARTITION, at(second), 0));
            node.refused(PARTITION, at(second), 0);
            for expected in [[false, false], [true, false]] {
                assert_eq!([first, second].map(|it| node.arrived(PARTITION, at(it), 0)), expected);
                node.refused(PARTITION, at(second), 0);
            }
            node.resumed(PARTITION, at(first));
            assert!(node.waiting.is_empty());
        }
    }

    #[test]
    fn a_batch_that_its_client_has_given_up_stops_blocking_later_ones() {
        let mut node = Resumptions::default();
        node.refused(PARTITION, at(7), 0);
        let resumes = [59_000, 61_000].map(|now_ms| {
            node.refused(PARTITION, at(8), now_ms);
            node.arrived(PARTITION, at(8), now_ms)
        });
        assert_eq!(resumes, [false, true]);
    }

    #[test]
    fn an_id_tells_whether_its_producer_is_new() {
        let now_ms = 1_800_000_000_000;
        let id = ProducerId::new(now_ms - 10, 1, u16::MAX);
        assert!(id.0 > 0 && id != ProducerId::new(now_ms - 10, 2, u16::MAX));
        assert_eq!([11, 10].map(|ago_ms| id.is_newer_than(now_ms - ago_ms, now_ms)), [true, false]);
        assert!(!ProducerId(id.0 ^ ProducerId::HAS_TIME).is_newer_than(0, now_ms), "a random id");
        assert!(!id.is_newer_than(now_ms - 1000, now_ms - 11), "issued in the future");
    }
}
