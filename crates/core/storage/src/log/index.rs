//! Index of the log: which batch of which segment holds each record that is still needed.
//!
//! # Invariants
//!
//! - Each item is assigned to the segment with the last record that set it. The log from some
//!   segment on is therefore complete exactly if no item is assigned to an earlier segment.
//! - `live` holds the total size of the items assigned to each segment.
//! - Like `Contents`, the index can be built by a replay that starts anywhere in the log.

use super::{LogPosition, SECTOR_BYTES};
use crate::record::entry_weight_bytes;
use crate::{Generation, Record};
use std::collections::BTreeMap;
use synod_consensus::{Entry, GroupId, HardState, LogIndex, SnapshotMeta};

/// The size assumed for a hard state, and for the index of a removal, in bytes: about the former's encoded length.
const SMALL_WEIGHT_BYTES: u32 = 32;

/// The size assumed for snapshot metadata, in bytes: about its encoded length with five voters.
const BASE_WEIGHT_BYTES: u32 = 96;

/// The location of an item in the log, and its size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Place {
    pub(super) segment: u64,
    /// The start of its batch in the segment, in sectors.
    sector: u32,
    bytes: u32,
}

impl Place {
    fn new(at: LogPosition, bytes: u32) -> Self {
        let sector = u32::try_from(at.offset / SECTOR_BYTES).expect("a segment is below 2 TiB");
        Self { segment: at.segment, sector, bytes }
    }

    /// Returns the start of its batch.
    pub(super) fn position(self) -> LogPosition {
        LogPosition { segment: self.segment, offset: u64::from(self.sector) * SECTOR_BYTES }
    }
}

/// A small value that is kept in memory, with its location in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Placed<T> {
    pub(super) value: T,
    pub(super) place: Place,
}

/// The index of one group.
#[derive(Clone, Default, Debug)]
pub(super) struct GroupIndex {
    /// The snapshot after which the log starts; `None` only during a replay that has not reached
    /// it.
    pub(super) base: Option<Placed<SnapshotMeta>>,
    pub(super) generation: Option<Placed<Generation>>,
    pub(super) hard_state: Option<Placed<HardState>>,
    pub(super) removed_before: Option<Placed<LogIndex>>,
    pub(super) entries: BTreeMap<LogIndex, Place>,
}

impl GroupIndex {
    fn base_index(&self) -> LogIndex {
        self.base.as_ref().map_or(LogIndex::ZERO, |base| base.value.index)
    }

    /// Returns the last index of the group's log.
    fn last(&self) -> LogIndex {
        self.entries.keys().next_back().copied().unwrap_or_default().max(self.base_index())
    }
}

/// The size of the needed items in each segment, in bytes.
#[derive(Clone, Default, Debug)]
struct Live {
    by_segment: BTreeMap<u64, u64>,
    total: u64,
}

impl Live {
    fn add(&mut self, place: Place) {
        *self.by_segment.entry(place.segment).or_insert(0) += u64::from(place.bytes);
        self.total += u64::from(place.bytes);
    }

    fn remove(&mut self, place: Place) {
        let bytes = self.by_segment.get_mut(&place.segment).expect("what is placed was added");
        *bytes -= u64::from(place.bytes);
        self.total -= u64::from(place.bytes);
        if *bytes == 0 {
            self.by_segment.remove(&place.segment);
        }
    }

    fn remove_all<'a>(&mut self, places: impl Iterator<Item = &'a Place>) {
        places.for_each(|place| self.remove(*place));
    }
}

/// Index of everything in the log that is still needed.
#[derive(Clone, Default, Debug)]
pub(super) struct Index {
    groups: BTreeMap<GroupId, GroupIndex>,
    live: Live,
}

impl Index {
    pub(super) fn groups(&self) -> impl Iterator<Item = (GroupId, &GroupIndex)> {
        self.groups.iter().map(|(group, index)| (*group, index))
    }

    /// Returns the total size of the needed items, in bytes.
    pub(super) fn retained_bytes(&self) -> u64 {
        self.live.total
    }

    /// Returns whether `segment` holds an item that is still needed.
    pub(super) fn needs(&self, segment: u64) -> bool {
        self.live.by_segment.contains_key(&segment)
    }

    /// Returns the location of an entry, if the log has it.
    pub(super) fn entry_place(&self, group: GroupId, index: LogIndex) -> Option<Place> {
        self.groups.get(&group)?.entries.get(&index).copied()
    }

    /// Applies a record of the batch at `at`.
    pub(super) fn apply(&mut self, record: &Record, at: LogPosition) {
        let group = self.groups.entry(record.group()).or_default();
        match record {
            Record::Entries(_, entries) => {
                entries.iter().for_each(|entry| place_entry(group, &mut self.live, entry, at));
            }
            Record::HardState(_, state) => {
                let place = Place::new(at, SMALL_WEIGHT_BYTES);
                place_value(&mut group.hard_state, &mut self.live, *state, place);
            }
            Record::RemovedBefore(_, index) => {
                let place = Place::new(at, SMALL_WEIGHT_BYTES);
                place_value(&mut group.removed_before, &mut self.live, *index, place);
            }
            Record::Truncate(_, from) => {
                self.live.remove_all(group.entries.split_off(from).values());
            }
            Record::Install(_, meta, generation) => {
                self.live.remove_all(std::mem::take(&mut group.entries).values());
                place_base(group, &mut self.live, meta, at);
                place_generation(group, &mut self.live, *generation, at);
            }
            Record::Compact(_, meta) => {
                drop_prefix(group, &mut self.live, meta.index);
                place_base(group, &mut self.live, meta, at);
            }
        }
    }

    /// Applies a base item of the batch at `at`: the snapshot after which the group's log starts.
    pub(super) fn apply_base(
        &mut self,
        group: GroupId,
        meta: &SnapshotMeta,
        generation: Generation,
        at: LogPosition,
    ) {
        let group = self.groups.entry(group).or_default();
        drop_prefix(group, &mut self.live, meta.index);
        place_base(group, &mut self.live, meta, at);
        place_generation(group, &mut self.live, generation, at);
    }

    /// Checks a record against the log before anything is written.
    ///
    /// # Panics
    /// If the record does not fit the contents of the log. This is a bug of the caller, and must
    /// not reach the disk.
    pub(super) fn check(&self, record: &Record) {
        let group = record.group();
        if matches!(record, Record::Install(..)) {
            return;
        }
        let Some(index) = self.groups.get(&group) else {
            panic!("the first record of group {group} is not an Install: {record:?}");
        };
        let (base, last) = (index.base_index(), index.last());
        match record {
            Record::Entries(_, entries) => {
                let Some(first) = entries.first().map(|entry| entry.index) else { return };
                assert!(first > base, "group {group}: entry {first} is not after {base}");
                assert!(first <= last.next(), "group {group}: a gap before entry {first}");
            }
            Record::Truncate(_, from) => {
                assert!(*from > base, "group {group}: truncated at {from}, not after {base}");
            }
            Record::Compact(_, meta) => {
                let fits = (base..=last).contains(&meta.index);
                assert!(fits, "group {group}: compacted to {}, not {base}..={last}", meta.index);
            }
            Record::HardState(..) | Record::RemovedBefore(..) | Record::Install(..) => {}
        }
    }
}

fn place_value<T>(slot: &mut Option<Placed<T>>, live: &mut Live, value: T, place: Place) {
    live.add(place);
    if let Some(old) = slot.replace(Placed { value, place }) {
        live.remove(old.place);
    }
}

fn place_base(group: &mut GroupIndex, live: &mut Live, meta: &SnapshotMeta, at: LogPosition) {
    let place = Place::new(at, BASE_WEIGHT_BYTES);
    place_value(&mut group.base, live, meta.clone(), place);
}

fn place_generation(group: &mut GroupIndex, live: &mut Live, value: Generation, at: LogPosition) {
    let place = Place::new(at, BASE_WEIGHT_BYTES);
    place_value(&mut group.generation, live, value, place);
}

fn place_entry(group: &mut GroupIndex, live: &mut Live, entry: &Entry, at: LogPosition) {
    let bytes = u32::try_from(entry_weight_bytes(entry)).expect("BATCH_BYTES_MAX bounds an entry");
    let place = Place::new(at, bytes);
    live.add(place);
    if let Some(old) = group.entries.insert(entry.index, place) {
        live.remove(old);
    }
}

fn drop_prefix(group: &mut GroupIndex, live: &mut Live, upto: LogIndex) {
    let kept = group.entries.split_off(&upto.next());
    let dropped = std::mem::replace(&mut group.entries, kept);
    live.remove_all(dropped.values());
}
