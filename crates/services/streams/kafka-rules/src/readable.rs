//! Finds the next message that every consumer gets. Not every offset has one:
//!
//! - The marker of a transaction takes an offset.
//! - `read_committed` consumers skip aborted messages, and wait before an open transaction.
//! - Compaction leaves gaps, also at the end.
//!
//! Many clients commit only the offset behind their last message. So a consumer that lags by such offsets has nothing to read.

use crate::limits::{READABLE_SEARCH_BATCHES_MAX, READABLE_SEARCH_BYTES_MAX};
use std::ops::Range;
use synod_mvcc::{Fatal, Reader};
use synod_partitions::{Partition, PartitionId, Place};

/// The first batch with a message for a consumer at `offset`. Does not read further than the limits: behind a longer run of
/// aborted messages, it looks only at the newest batches.
///
/// # Errors
/// The state cannot be read.
pub fn next_batch(state: &Reader, id: PartitionId, offset: i64) -> Result<Option<Place>, Fatal> {
    let partition = state.partition(id)?;
    let end = partition.stable_end();
    let search = Search { state, id, partition };
    let mut unsearched = offset.max(partition.start)..end;
    if let Some(place) = search.advance(&mut unsearched)? {
        return Ok(Some(place));
    }
    unsearched.start = unsearched.start.max(end - i64::from(READABLE_SEARCH_BATCHES_MAX));
    search.advance(&mut unsearched)
}

struct Search<'a> {
    state: &'a Reader,
    id: PartitionId,
    partition: Partition,
}

impl Search<'_> {
    /// Removes batches without messages from the start of `offsets`, up to the limits. Returns the first other one.
    fn advance(&self, offsets: &mut Range<i64>) -> Result<Option<Place>, Fatal> {
        let mut read_bytes = 0;
        for _ in 0..READABLE_SEARCH_BATCHES_MAX {
            if offsets.is_empty() || read_bytes >= READABLE_SEARCH_BYTES_MAX {
                break;
            }
            let place = self.state.place_from(self.id, offsets.start)?;
            let Some(place) = place.filter(|place| place.first_offset() < offsets.end) else {
                break;
            };
            if self.has_messages(&place, &mut read_bytes)? {
                return Ok(Some(place));
            }
            offsets.start = place.last_offset + 1;
        }
        Ok(None)
    }

    /// Reads the batch only if its place does not tell, and then adds its size to `read_bytes`.
    fn has_messages(&self, place: &Place, read_bytes: &mut usize) -> Result<bool, Fatal> {
        // Compaction keeps neither markers nor aborted messages.
        if place.last_offset < self.partition.clean.end {
            return Ok(true);
        }
        let offsets = place.last_offset..place.last_offset + 1;
        let aborted = self.state.aborted_transactions(self.id, offsets.clone())?;
        let may_be_marker = place.offsets == 1;
        if aborted.is_empty() && !may_be_marker {
            return Ok(true);
        }
        let Some(stored) = self.state.dated_batches(self.id, offsets, 0)?.pop() else {
            return Ok(false);
        };
        let batch = stored.batch;
        *read_bytes += batch.bytes().len();
        let sequence = batch.sequence().filter(|_| batch.is_transactional());
        let is_aborted = sequence.is_some_and(|sequence| {
            aborted.iter().any(|transaction| transaction.producer == sequence.producer)
        });
        Ok(!batch.is_marker() && !is_aborted)
    }
}
