//! An idempotent producer for one partition. It has several batches in flight, and sends each again until it has its offset.

use crate::network::StoreIndex;
use crate::time::Micros;
use synod_consensus::GroupId;
use synod_partitions::PartitionId;

/// As many batches as a partition remembers of a producer.
const IN_FLIGHT_MAX: usize = 5;

/// A batch of a producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Batch {
    pub partition: PartitionId,
    pub producer_id: i64,
    pub first_sequence: i32,
    pub count: i32,
}

#[derive(Debug)]
pub(crate) struct Producer {
    pub id: i64,
    pub group: GroupId,
    partition: PartitionId,
    /// Above 0 if it has written before, and the partition has forgotten that.
    pub first_sequence: i32,
    /// The batches from the oldest one without an offset on, and whether each has one.
    window: Vec<(Batch, bool)>,
    /// How many of them it has sent since it last began again.
    sent: usize,
    next_sequence: i32,
    /// The store that it takes for the leader.
    pub leader: Option<StoreIndex>,
    /// When it last received an offset, or began again.
    pub progressed: Micros,
}

impl Producer {
    pub(crate) fn new(
        id: i64,
        (group, partition): (GroupId, PartitionId),
        first_sequence: i32,
        now: Micros,
    ) -> Self {
        let (window, sent, leader) = Default::default();
        Self {
            id,
            group,
            partition,
            first_sequence,
            window,
            sent,
            next_sequence: first_sequence,
            leader,
            progressed: now,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.window.is_empty()
    }

    /// Takes `count` more messages as one batch, if there is room for it.
    pub(crate) fn add(&mut self, count: i32) {
        if self.window.len() < IN_FLIGHT_MAX {
            let (partition, first_sequence) = (self.partition, self.next_sequence);
            self.window
                .push((Batch { partition, producer_id: self.id, first_sequence, count }, false));
            self.next_sequence += count;
        }
    }

    pub(crate) fn take_unsent(&mut self) -> Vec<Batch> {
        let sent = std::mem::replace(&mut self.sent, self.window.len());
        self.window[sent..].iter().filter(|it| !it.1).map(|it| it.0).collect()
    }

    /// Whether it has no retry left to send.
    pub(crate) fn has_sent_all(&self) -> bool {
        self.sent == self.window.len()
    }

    pub(crate) fn begin_again(&mut self, leader: Option<StoreIndex>, now: Micros) {
        (self.sent, self.leader, self.progressed) = (0, leader, now);
    }

    /// Returns whether the batch had no offset before.
    pub(crate) fn acknowledge(&mut self, batch: Batch, now: Micros) -> bool {
        let Some(at) = self.window.iter().position(|it| *it == (batch, false)) else {
            return false;
        };
        (self.window[at].1, self.progressed) = (true, now);
        let done = self.window.iter().take_while(|it| it.1).count();
        self.window.drain(..done);
        self.sent = self.sent.saturating_sub(done);
        true
    }
}
