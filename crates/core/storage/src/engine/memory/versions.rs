//! An ordered map with multiple versions per key, for as long as a reader may need them.
//!
//! # Invariants
//!
//! - The versions of a key ascend by sequence number.
//! - `bytes` is their total size.
//! - Each version that supersedes another queues its key for garbage collection once.

use super::super::{KeyBounds, is_empty_range};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

/// The number of a batch of one engine, from 1.
pub(super) type Sequence = u64;

#[derive(Clone, Debug)]
struct Version {
    sequence: Sequence,
    /// `None` if the key was removed.
    value: Option<Bytes>,
}

#[derive(Default)]
pub(super) struct Versions {
    keys: BTreeMap<Bytes, Vec<Version>>,
    /// Keys with versions to collect, and the sequence number from which on that is possible,
    /// ascending.
    superseded: VecDeque<(Sequence, Bytes)>,
    bytes: u64,
}

/// The items of one chunk of a scan, and the bounds that remain to be read.
type Chunk = (Vec<(Bytes, Option<Bytes>)>, Option<KeyBounds>);

impl Versions {
    pub(super) fn put(&mut self, key: Bytes, sequence: Sequence, value: Option<Bytes>) {
        let versions = self.keys.entry(key.clone()).or_default();
        if versions.last().is_some_and(|last| last.sequence == sequence) {
            // The same batch changed the key before: the later change wins.
            let replaced = versions.pop().expect("there is a last version");
            self.bytes -= weight(&key, &replaced);
        }
        let shadows = !versions.is_empty() || value.is_none();
        let version = Version { sequence, value };
        self.bytes += weight(&key, &version);
        versions.push(version);
        if shadows {
            self.superseded.push_back((sequence, key));
        }
    }

    pub(super) fn get(&self, key: &[u8], at: Sequence) -> Option<Bytes> {
        visible(self.keys.get(key)?, at)?.value.clone()
    }

    /// Reads at most `limit` keys, including removed ones, so that the work of one chunk is
    /// bounded.
    pub(super) fn chunk(&self, bounds: KeyBounds, at: Sequence, limit: usize) -> Chunk {
        if is_empty_range(&bounds) {
            return (Vec::new(), None);
        }
        let end = bounds.1.clone();
        let (items, last) = collect(self.keys.range(bounds), at, limit);
        (items, last.map(|last| (Bound::Excluded(last), end)))
    }

    /// Like [`Versions::chunk`], from the end.
    pub(super) fn chunk_back(&self, bounds: KeyBounds, at: Sequence, limit: usize) -> Chunk {
        if is_empty_range(&bounds) {
            return (Vec::new(), None);
        }
        let start = bounds.0.clone();
        let (items, last) = collect(self.keys.range(bounds).rev(), at, limit);
        (items, last.map(|last| (start, Bound::Excluded(last))))
    }

    /// Drops all versions that no reader at `horizon` or later can see.
    pub(super) fn collect_garbage(&mut self, horizon: Sequence) {
        while self.superseded.front().is_some_and(|(since, _)| *since <= horizon) {
            let (_, key) = self.superseded.pop_front().expect("there is a front");
            self.collect_key(&key, horizon);
        }
    }

    fn collect_key(&mut self, key: &Bytes, horizon: Sequence) {
        let Some(versions) = self.keys.get_mut(key) else { return };
        let shadowed = versions.partition_point(|version| version.sequence <= horizon);
        // A reader at the horizon sees the newest version at or before it.
        for version in versions.drain(..shadowed.saturating_sub(1)) {
            self.bytes -= weight(key, &version);
        }
        let only_removed = versions.len() == 1 && versions[0].value.is_none();
        if only_removed && versions[0].sequence <= horizon {
            self.bytes -= weight(key, &versions[0]);
            self.keys.remove(key);
        }
    }

    /// Drops every version after `flushed`, none of which was durable.
    pub(super) fn forget_after(&mut self, flushed: Sequence) {
        let mut bytes = 0;
        self.keys.retain(|key, versions| {
            versions.retain(|version| version.sequence <= flushed);
            bytes += versions.iter().map(|version| weight(key, version)).sum::<u64>();
            !versions.is_empty()
        });
        self.bytes = bytes;
        self.superseded.retain(|(since, _)| *since <= flushed);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.keys.values().map(Vec::len).sum()
    }
}

fn weight(key: &Bytes, version: &Version) -> u64 {
    (key.len() + version.value.as_ref().map_or(0, Bytes::len)) as u64
}

fn visible(versions: &[Version], at: Sequence) -> Option<&Version> {
    let upto = versions.partition_point(|version| version.sequence <= at);
    versions[..upto].last()
}

/// Returns the items visible among the first `limit` keys, and the last key read if there may be
/// more.
fn collect<'a>(
    keys: impl Iterator<Item = (&'a Bytes, &'a Vec<Version>)>,
    at: Sequence,
    limit: usize,
) -> (Vec<(Bytes, Option<Bytes>)>, Option<Bytes>) {
    let mut items = Vec::new();
    let mut last = None;
    let mut looked_at = 0;
    for (key, versions) in keys.take(limit) {
        looked_at += 1;
        last = Some(key.clone());
        items.extend(visible(versions, at).map(|version| (key.clone(), version.value.clone())));
    }
    (items, last.filter(|_| looked_at == limit))
}
