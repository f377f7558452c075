//! Removes the oldest segments, after copying what is still needed of them to the head of the log.
//!
//! # Invariants
//!
//! A segment is removed only after a durable batch has recorded that it is not needed. That batch
//! follows the copies, so it is durable only if they are.

use super::contents::Contents;
use super::frame;
use super::item::{self, Item};
use super::scan::scan;
use super::{
    Log, LogError, LogFault, RECLAIM_BATCH_BYTES, RECLAIM_MULTIPLE, RECLAIM_SLACK_SEGMENTS,
    RECLAIM_STEP_BYTES,
};
use crate::Record;
use crate::record::entry_weight_bytes;
use synod_codec::Writer;
use synod_consensus::{Entry, GroupId, LogIndex};

/// The result of a call to [`Log::reclaim`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Reclaimed {
    /// The number of segments removed.
    pub segments: u64,
    /// Bytes of the log that were copied forward.
    pub copied_bytes: u64,
    /// Whether the log is still over its limit, so that another call would do more.
    pub more: bool,
}

impl Log {
    /// Removes the oldest segments if nothing in them is needed. If the log is over its limit
    /// ([`RECLAIM_MULTIPLE`]), first copies the needed part of one segment forward. A call reads
    /// and writes about one segment and syncs a few times at most, so that appends do not wait
    /// long. Repeat it while [`Reclaimed::more`] is true.
    pub fn reclaim(&mut self) -> Result<Reclaimed, LogError> {
        self.check_running()?;
        let mut reclaimed = Reclaimed::default();
        let mut first = self.skip_unneeded(self.first);
        if self.is_over_bound(first) && first < self.segments.newest().number {
            let before = self.segments.bytes_from(0);
            self.copy_forward(first)?;
            reclaimed.copied_bytes = self.segments.bytes_from(0) - before;
            first = self.skip_unneeded(first);
        }
        if self.injected_fault == Some(LogFault::ReclaimTooEarly) {
            first = (first + 1).min(self.segments.newest().number);
        }
        if first > self.first {
            reclaimed.segments = self.remove_before(first)?;
        }
        reclaimed.more = self.is_over_bound(self.first);
        Ok(reclaimed)
    }

    /// The same in small steps, for a log that is in use: a call reads and writes about [`RECLAIM_STEP_BYTES`], or one
    /// larger batch.
    pub fn reclaim_step(&mut self) -> Result<Reclaimed, LogError> {
        self.check_running()?;
        let first = self.skip_unneeded(self.first);
        let must_copy = self.is_over_bound(first) && first < self.segments.newest().number;
        let Some((group, from, upto)) = must_copy.then(|| self.next_to_copy(first)).flatten()
        else {
            return self.reclaim();
        };
        let before = self.segments.bytes_from(0);
        let read = self.read(group, from, upto, RECLAIM_STEP_BYTES);
        let entries = self.stop_on_error(read)?.expect("the index has the first of them");
        let mut batch = Batch::default();
        self.copy(&mut batch, Item::Record(Record::Entries(group, entries)))?;
        self.write_copies(&mut batch)?;
        self.copied = (first, group, from);
        let copied_bytes = self.segments.bytes_from(0) - before;
        let segments = if first > self.first { self.remove_before(first)? } else { 0 };
        Ok(Reclaimed { segments, copied_bytes, more: true })
    }

    /// Returns whether the log is twice as long as it should be, so that reclaiming must not wait for anything.
    #[must_use]
    pub fn is_far_over_bound(&self) -> bool {
        self.segments.bytes_from(self.first) > 2 * self.bound_bytes()
    }

    /// Returns the next consecutive entries that are needed of a segment, as far as their batches are close together.
    fn next_to_copy(&self, segment: u64) -> Option<(GroupId, LogIndex, LogIndex)> {
        // An old segment gains no entries, so the search goes on where it ended.
        let begun = (self.copied.0 == segment).then_some((self.copied.1, self.copied.2));
        let (last_group, last_index) = begun.unwrap_or((GroupId(0), LogIndex::ZERO));
        self.index.groups().filter(|(group, _)| *group >= last_group).find_map(|(group, index)| {
            let start = if group == last_group { last_index } else { LogIndex::ZERO };
            let mut places = index.entries.range(start..);
            let (from, first) = places.find(|(_, place)| place.segment == segment)?;
            let near = first.position().offset..first.position().offset + RECLAIM_STEP_BYTES as u64;
            let following = places.take_while(|(_, it)| {
                it.segment == segment && near.contains(&it.position().offset)
            });
            Some((group, *from, following.last().map_or(*from, |(upto, _)| *upto)))
        })
    }

    /// Returns the oldest segment, from `first` on, that is needed; otherwise the newest.
    fn skip_unneeded(&self, mut first: u64) -> u64 {
        while first < self.segments.newest().number && !self.index.needs(first) {
            first += 1;
        }
        first
    }

    /// Returns whether the log from `first` on is too long for what it retains.
    fn is_over_bound(&self, first: u64) -> bool {
        self.segments.bytes_from(first) > self.bound_bytes()
    }

    fn bound_bytes(&self) -> u64 {
        let slack_bytes = RECLAIM_SLACK_SEGMENTS * self.segments.segment_bytes();
        let bytes = RECLAIM_MULTIPLE * self.index.retained_bytes() + slack_bytes;
        if self.is_low_on_space { bytes / 2 } else { bytes }
    }

    /// Halves the length that reclaiming allows, while the disk is nearly full. Reclaiming then copies more.
    pub fn set_low_on_space(&mut self, is_low: bool) {
        self.is_low_on_space = is_low;
    }

    /// Records durably that the log begins at `first`, and then removes earlier segments.
    fn remove_before(&mut self, first: u64) -> Result<u64, LogError> {
        let marker = frame::begin();
        self.make_space(&marker)?;
        self.first = first;
        self.write_frame(marker, 0)?;
        self.sync()?;
        let removed = self.segments.remove_before(first);
        self.stop_on_error(removed)
    }

    /// Copies what is needed of `segment` to the head of the log. Afterwards nothing in it is
    /// needed.
    fn copy_forward(&mut self, segment: u64) -> Result<(), LogError> {
        let has_entries = self.next_to_copy(segment).is_some();
        let read = if has_entries { self.read_back(segment) } else { Ok(Contents::default()) };
        let contents = self.stop_on_error(read)?;
        let mut batch = Batch::default();
        for item in self.small_items(segment) {
            self.copy(&mut batch, item)?;
        }
        for (group, entries) in contents.groups {
            let needed = |index: &LogIndex| {
                self.index.entry_place(group, *index).is_some_and(|at| at.segment == segment)
            };
            let entries = entries.into_iter().filter(|(index, _)| needed(index));
            let entries: Vec<Entry> = entries.map(|(_, entry)| entry).collect();
            for run in runs(group, entries) {
                self.copy(&mut batch, Item::Record(run))?;
            }
        }
        self.write_copies(&mut batch)?;
        assert!(!self.index.needs(segment), "everything needed was copied");
        Ok(())
    }

    /// Reads a segment, verifies it, and returns its entries.
    fn read_back(&self, segment: u64) -> Result<Contents, LogError> {
        let corrupt = |offset| LogError::Corrupt { path: self.segments.path(segment), offset };
        let (header, bytes) = self.segments.read(segment)?;
        let found = scan(&bytes, &header);
        if found.end != self.segments.length(segment) {
            return Err(corrupt(found.end));
        }
        let mut contents = Contents::default();
        for frame in &found.frames {
            let items = item::decode_all(frame).map_err(|_| corrupt(frame.offset))?;
            items.into_iter().for_each(|item| contents.apply(item));
        }
        Ok(contents)
    }

    /// Returns the items of `segment` that are also in memory: hard states, removals and snapshot metadata.
    fn small_items(&self, segment: u64) -> Vec<Item> {
        let mut items = Vec::new();
        for (group, index) in self.index.groups() {
            let base = index.base.as_ref().expect("the first record of a group is an Install");
            let generation = index.generation.as_ref().expect("an Install has a generation");
            if base.place.segment == segment || generation.place.segment == segment {
                items.push(Item::Base(group, base.value.clone(), generation.value));
            }
            let state = index.hard_state.as_ref().filter(|state| state.place.segment == segment);
            items.extend(state.map(|state| Item::Record(Record::HardState(group, state.value))));
            let removed = index.removed_before.as_ref().filter(|it| it.place.segment == segment);
            items.extend(removed.map(|it| Item::Record(Record::RemovedBefore(group, it.value))));
        }
        items
    }

    /// Adds an item to the batch of copies, and writes the batch when it is large enough.
    fn copy(&mut self, batch: &mut Batch, item: Item) -> Result<(), LogError> {
        item.encode(batch.out.get_or_insert_with(frame::begin));
        batch.items.push(item);
        if batch.bytes() >= RECLAIM_BATCH_BYTES {
            self.write_copies(batch)?;
        }
        Ok(())
    }

    fn write_copies(&mut self, batch: &mut Batch) -> Result<(), LogError> {
        let Batch { out, items } = std::mem::take(batch);
        let Some(out) = out else { return Ok(()) };
        let at = self.make_space(&out)?;
        for item in &items {
            match item {
                Item::Record(record) => self.index.apply(record, at),
                Item::Base(group, meta, generation) => {
                    self.index.apply_base(*group, meta, *generation, at);
                }
            }
        }
        let count = u32::try_from(items.len()).expect("a batch's items are bounded in bytes");
        self.write_frame(out, count)?;
        Ok(())
    }
}

/// Items to copy, with their encoding.
#[derive(Default)]
struct Batch {
    out: Option<Writer>,
    items: Vec<Item>,
}

impl Batch {
    fn bytes(&self) -> usize {
        self.out.as_ref().map_or(0, Writer::len)
    }
}

/// Groups ascending entries into records of consecutive entries, each about the size of a batch at
/// most.
fn runs(group: GroupId, entries: Vec<Entry>) -> Vec<Record> {
    let mut runs: Vec<Vec<Entry>> = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        let weight = entry_weight_bytes(&entry);
        let follows = |last: &Entry| last.index.next() == entry.index;
        match runs.last_mut() {
            Some(run)
                if run.last().is_some_and(follows) && bytes + weight < RECLAIM_BATCH_BYTES =>
            {
                run.push(entry);
                bytes += weight;
            }
            _ => {
                runs.push(vec![entry]);
                bytes = weight;
            }
        }
    }
    runs.into_iter().map(|run| Record::Entries(group, run)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use synod_consensus::{Ballot, EntryKind, Origin};

    fn entry(index: u64, bytes: usize) -> Entry {
        let payload = Bytes::from(vec![1; bytes]);
        let (ballot, origin, kind) = (Ballot::ZERO, Origin::default(), EntryKind::Command);
        Entry { index: LogIndex(index), ballot, origin, kind, payload }
    }

    #[test]
    fn runs_break_at_gaps_and_at_the_batch_size() {
        let half = RECLAIM_BATCH_BYTES / 2;
        let entries = [entry(1, 1), entry(2, 1), entry(4, half), entry(5, half), entry(6, 1)];
        let lengths: Vec<usize> = runs(GroupId(1), entries.to_vec())
            .iter()
            .map(|record| match record {
                Record::Entries(_, entries) => entries.len(),
                _ => 0,
            })
            .collect();
        assert_eq!(lengths, [2, 1, 2]);
    }
}
