//! Finds the ranges that contain a key, without looking at those of other prefixes.

use crate::{KeyRange, RangeEnd};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Ranges, each under an id.
#[derive(Debug)]
pub(super) struct RangeIndex<Id> {
    single_keys: BTreeMap<Bytes, BTreeSet<Id>>,
    /// The other ranges, by the prefix that all their keys have.
    by_prefix: BTreeMap<Bytes, BTreeMap<Id, KeyRange>>,
    /// The number of prefixes of each length.
    lengths: BTreeMap<usize, usize>,
}

impl<Id> Default for RangeIndex<Id> {
    fn default() -> Self {
        Self { single_keys: BTreeMap::new(), by_prefix: BTreeMap::new(), lengths: BTreeMap::new() }
    }
}

impl<Id: Copy + Ord> RangeIndex<Id> {
    pub(super) fn add(&mut self, id: Id, range: &KeyRange) {
        if range.end == RangeEnd::Single {
            self.single_keys.entry(range.start.clone()).or_default().insert(id);
            return;
        }
        let prefix = range.start.slice(..range.common_prefix().len());
        if !self.by_prefix.contains_key(&prefix) {
            *self.lengths.entry(prefix.len()).or_default() += 1;
        }
        self.by_prefix.entry(prefix).or_default().insert(id, range.clone());
    }

    /// `range` is the one that was added with the id, if any was.
    pub(super) fn remove(&mut self, id: Id, range: &KeyRange) {
        if range.end == RangeEnd::Single {
            let Some(ids) = self.single_keys.get_mut(&range.start) else { return };
            ids.remove(&id);
            if ids.is_empty() {
                self.single_keys.remove(&range.start);
            }
            return;
        }
        let prefix = range.common_prefix();
        let Some(ranges) = self.by_prefix.get_mut(prefix) else { return };
        ranges.remove(&id);
        if ranges.is_empty() {
            self.by_prefix.remove(prefix);
            let count = self.lengths.get_mut(&prefix.len()).expect("each prefix is counted");
            *count -= 1;
            if *count == 0 {
                self.lengths.remove(&prefix.len());
            }
        }
    }

    /// The ids of the ranges that contain a key.
    pub(super) fn containing<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = Id> + 'a {
        let prefixes = self.lengths.range(..=key.len()).map(|(length, _)| &key[..*length]);
        let ranges = prefixes.filter_map(|prefix| self.by_prefix.get(prefix)).flatten();
        let wider = ranges.filter(|(_, range)| range.contains(key)).map(|(id, _)| id);
        self.single_keys.get(key).into_iter().flatten().chain(wider).copied()
    }
}
