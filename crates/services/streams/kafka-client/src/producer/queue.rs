//! The batches of one partition that are not acknowledged.

use std::collections::VecDeque;

use bytes::Bytes;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::produce::PartitionProduceResponse;
use synod_kafka_wire::records::{Sequence, set_sequence};
use tokio::time::Instant;

use super::Waiter;
use crate::Error;

struct Pending {
    /// Its place among the batches of all partitions.
    number: u64,
    bytes: Bytes,
    count: i32,
    is_stamped: bool,
    /// Attempts that were sent and not refused.
    open_attempts: u32,
    waiter: Waiter,
}

pub(super) struct Queue {
    batches: VecDeque<Pending>,
    /// How many of them this round has sent.
    sent: usize,
    /// For the next batch without a sequence; `None` until the partition has a producer id.
    pub(super) next: Option<Sequence>,
    /// Whether the broker knows the producer id. Until then only one batch is in flight: Kafka
    /// lets an unknown producer begin at any sequence, so the second could overtake the first.
    is_known: bool,
    /// Since when the first batch has been first.
    since: Instant,
}

impl Queue {
    pub(super) fn new() -> Self {
        Self {
            batches: VecDeque::new(),
            sent: 0,
            next: None,
            is_known: false,
            since: Instant::now(),
        }
    }

    pub(super) fn push(&mut self, number: u64, bytes: Bytes, count: i32, waiter: Waiter) {
        if self.batches.is_empty() {
            self.since = Instant::now();
        }
        let pending = Pending { number, bytes, count, is_stamped: false, open_attempts: 0, waiter };
        self.batches.push_back(pending);
    }

    /// Since when the partition has made no progress; `None` if it has no batch.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        (!self.batches.is_empty()).then_some(self.since)
    }

    /// The number and the length of the batch that may be sent next.
    pub(super) fn sendable(&self) -> Option<(u64, usize)> {
        let batch = self.batches.get(self.sent).filter(|_| self.is_known || self.sent == 0)?;
        Some((batch.number, batch.bytes.len()))
    }

    /// Returns the [`Self::sendable`] batch, with its sequence.
    pub(super) fn send(&mut self) -> Bytes {
        let batch = &mut self.batches[self.sent];
        if !batch.is_stamped {
            let next = self.next.as_mut().expect("the task has fetched a producer id");
            let mut bytes = Vec::from(std::mem::take(&mut batch.bytes));
            set_sequence(&mut bytes, *next);
            (batch.bytes, batch.is_stamped) = (bytes.into(), true);
            next.first = next.first.wrapping_add(batch.count) & i32::MAX;
        }
        batch.open_attempts += 1;
        self.sent += 1;
        batch.bytes.clone()
    }

    /// Handles the result of a batch. An error ends the round.
    pub(super) fn settle(
        &mut self,
        number: u64,
        result: &PartitionProduceResponse,
    ) -> Result<(), Error> {
        // After a failure, the results of later batches mean nothing: the next round repeats them.
        let Some(first) = self.batches.front_mut().filter(|first| first.number == number) else {
            return Ok(());
        };
        if result.error_code == ErrorCode::UNKNOWN_PRODUCER_ID {
            // The broker forgot an idle producer, so it has none of these batches.
            (self.next, self.is_known) = (None, false);
            for batch in &mut self.batches {
                batch.is_stamped = false;
            }
            return Err(Error::Unavailable("the broker does not know the producer".into()));
        }
        if let Err(error) = Error::check(result.error_code, result.error_message.as_deref()) {
            let is_refused = matches!(error, Error::Refused(_))
                && result.error_code != ErrorCode::UNKNOWN_SERVER_ERROR;
            // A quota or a full disk refuses before the append.
            if is_refused || result.error_code == ErrorCode::KAFKA_STORAGE_ERROR {
                first.open_attempts -= 1;
            }
            return Err(error);
        }
        if let Some(written) = self.batches.pop_front() {
            drop(written.waiter.outcome.send(Ok(result.base_offset)));
        }
        (self.sent, self.is_known, self.since) = (self.sent - 1, true, Instant::now());
        Ok(())
    }

    /// Begins a round: every batch is sent again.
    pub(super) fn rewind(&mut self) {
        self.sent = 0;
    }

    pub(super) fn fail(self, error: &Error) {
        // The broker accepts a batch only after the one before it.
        let mut may_be_written = true;
        for batch in self.batches {
            may_be_written &= batch.open_attempts > 0;
            let error =
                if may_be_written { Error::Unknown(error.to_string()) } else { error.clone() };
            drop(batch.waiter.outcome.send(Err(error)));
        }
    }
}
