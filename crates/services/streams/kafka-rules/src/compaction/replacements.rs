//! Finds the parts of a step that have to be written, so that a few removed records do not rewrite their neighbours.

use std::collections::VecDeque;
use std::ops::Range;
use synod_mvcc::DatedBatch;

/// Unchanged batches of less than this size are written again with those around them. That is cheaper than a further command.
const SKIPPED_BYTES_MIN: usize = 16 << 10;

/// The batches that take the place of a range of offsets.
#[derive(Clone, Debug)]
pub(super) struct Replacement {
    pub(super) offsets: Range<i64>,
    pub(super) batches: Vec<DatedBatch>,
}

/// Returns what makes `new` of `old`, ascending. `old` has the batches from `start` on, and is clean below `clean_end`.
pub(super) fn between(
    old: &[DatedBatch],
    new: Vec<DatedBatch>,
    start: i64,
    clean_end: i64,
) -> VecDeque<Replacement> {
    let mut replacements = Replacements::default();
    let mut open = Replacement { offsets: start..start, batches: Vec::new() };
    // The first old batch that is neither replaced nor kept yet.
    let mut next = 0;
    for batch in new {
        let position = old.binary_search_by_key(&batch.first_offset, |old| old.first_offset).ok();
        let kept = position.filter(|position| batch.end() <= clean_end && old[*position] == batch);
        let Some(position) = kept else {
            open.batches.push(batch);
            continue;
        };
        let following = Replacement { offsets: batch.end()..batch.end(), batches: Vec::new() };
        let before = std::mem::replace(&mut open, following);
        if position > next {
            replacements.replace(before, batch.first_offset);
        }
        replacements.keep(batch);
        next = position + 1;
    }
    if let Some(last) = old[next..].last() {
        replacements.replace(open, last.end());
    }
    replacements.all
}

#[derive(Default)]
struct Replacements {
    all: VecDeque<Replacement>,
    /// The unchanged batches since the last replacement, and their size.
    kept: Vec<DatedBatch>,
    kept_bytes: usize,
}

impl Replacements {
    fn keep(&mut self, batch: DatedBatch) {
        self.kept_bytes += batch.batch.bytes().len();
        self.kept.push(batch);
    }

    fn replace(&mut self, mut next: Replacement, end: i64) {
        next.offsets.end = end;
        let kept = std::mem::take(&mut self.kept);
        let is_near = std::mem::take(&mut self.kept_bytes) < SKIPPED_BYTES_MIN;
        match self.all.back_mut() {
            Some(last) if is_near => {
                last.batches.extend(kept.into_iter().chain(next.batches));
                last.offsets.end = end;
            }
            _ => self.all.push_back(next),
        }
    }
}
