//! Hashes by which replicas are compared.
//!
//! # Invariants
//! Equal visible states have equal hashes, however much garbage each replica has removed.

use super::{ReadError, Reader};
use crate::layout::{Kind, Layout, PREFIX_BYTES, VersionRecord};
use crate::partitions;
use crate::{Fatal, Revision, leases, transactions, znodes};
use bytes::Bytes;
use std::ops::{Bound, ControlFlow};
use synod_codec::{checksum, extend_checksum};
use synod_storage::KeyBounds;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A hash of the keys up to a revision. Replicas with the same compact revision can compare it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateHash {
    /// CRC-32C over every visible version.
    pub hash: u32,
    /// The revision up to which versions are included.
    pub revision: Revision,
    /// The compact revision of the hashed state.
    pub compact_revision: Revision,
}

/// A hash of consecutive records of a state: see [`Reader::hash_slice`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SliceHash {
    /// XXH3 over the records.
    pub hash: u64,
    /// The size of the records.
    pub bytes: u64,
    /// Where the next slice starts; `None` after the last one.
    pub next: Option<Bytes>,
}

impl Reader {
    /// A hash of all entries since the first [checkpoint](crate::Command::Checkpoint); `None` before that.
    #[must_use]
    pub fn history_digest(&self) -> Option<u64> {
        self.state().history_digest
    }

    /// Hashes every version that can be read at `revision` (`None` is the newest), or between it
    /// and the compact revision. Reads all versions: for checks, not for every request.
    pub fn hash(&self, revision: Option<Revision>) -> Result<StateHash, ReadError> {
        self.hash_since(revision, |_| self.compact_revision())
    }

    /// Hashes the keys as they are at `revision` (`None` is the newest), with their values, revisions and leases, but
    /// without their history. So no compaction up to that revision changes the hash. Reads all versions.
    pub fn hash_keys(&self, revision: Option<Revision>) -> Result<StateHash, ReadError> {
        let state = self.hash_since(revision, |revision| revision)?;
        // A key that came and went has left nothing else.
        let hash = extend_checksum(state.hash, &state.revision.0.to_le_bytes());
        Ok(StateHash { hash, ..state })
    }

    /// Hashes the versions up to a revision that can be read from its `oldest` revision on.
    fn hash_since(
        &self,
        revision: Option<Revision>,
        oldest: impl FnOnce(Revision) -> Revision,
    ) -> Result<StateHash, ReadError> {
        self.check_all_shown()?;
        self.check_revision(revision)?;
        let revision = super::read_revision(self.state(), revision);
        let hash = self.hash_versions(oldest(revision), revision)?;
        Ok(StateHash { hash, revision, compact_revision: self.compact_revision() })
    }

    /// Hashes all replicated state: keys, events that watchers may still request, leases, lessor,
    /// intents and transactions, partitions, and the applied index. Reads everything.
    pub fn hash_everything(&self) -> Result<u32, Fatal> {
        let mut hash = self.hash_versions(self.compact_revision(), self.revision())?;
        hash = extend_checksum(hash, &self.state().encode());
        for records in self.ranges_without_garbage()? {
            hash = self.hash_records(hash, records)?;
        }
        Ok(hash)
    }

    /// Hashes a part of what [`Reader::hash_everything`] covers: the state record, and the records from `start` on.
    ///
    /// `start` is empty, or [`SliceHash::next`] of any state. Equal states give equal slices even for other bytes.
    /// `goes_on` gets the size so far, and decides where the slice ends. The versions of one key stay together.
    pub fn hash_slice(
        &self,
        start: &[u8],
        goes_on: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<SliceHash, Fatal> {
        let hash = xxh3_64_with_seed(&self.state().encode(), 0);
        let mut slice = SliceHash { hash, bytes: 0, next: None };
        let mut versions = VisibleVersions::between(self.compact_revision(), self.revision());
        let mut last_position = Bytes::new();
        for found in self.ranges_from(start)?.into_iter().flat_map(|range| self.view().scan(range))
        {
            let (key, value) = found?;
            let is_version = key[PREFIX_BYTES] == Kind::Version as u8;
            if is_version && !versions.includes(&key, &value)? {
                continue;
            }
            let stem = if is_version { Layout::split_version(&key)?.0 } else { key.clone() };
            let position = stem.slice(PREFIX_BYTES..);
            // Without the newer versions of a key, its older ones cannot be told from garbage.
            if position < start {
                continue;
            }
            if slice.bytes > 0 && position != last_position && goes_on(slice.bytes).is_break() {
                slice.next = Some(Bytes::copy_from_slice(&position));
                break;
            }
            last_position = position;
            for field in [&key[PREFIX_BYTES..], &value] {
                slice.hash = xxh3_64_with_seed(field, slice.hash);
                slice.bytes += field.len() as u64;
            }
        }
        Ok(slice)
    }

    /// The ranges of all records except the versions and the state record.
    fn ranges_without_garbage(&self) -> Result<Vec<KeyBounds>, Fatal> {
        let layout = self.layout();
        let first_event = layout.event(self.compact_revision(), 0);
        let mut ranges = vec![(Bound::Included(first_event), layout.all_of(Kind::Event).1)];
        let kinds = [leases::KINDS, transactions::KINDS, znodes::KINDS, partitions::KINDS].concat();
        ranges.extend(kinds.into_iter().map(|kind| layout.all_of(kind)));
        ranges.extend(partitions::live_ranges(self.view(), layout)?);
        Ok(ranges)
    }

    /// What a slice reads from `start` on, in the order of the keys without their prefixes.
    fn ranges_from(&self, start: &[u8]) -> Result<Vec<KeyBounds>, Fatal> {
        let mut ranges = self.ranges_without_garbage()?;
        ranges.push(self.layout().all_of(Kind::Version));
        ranges.retain(|(_, end)| without_prefix(end) > start);
        ranges.sort_by(|one, other| without_prefix(&one.0).cmp(without_prefix(&other.0)));
        for (first, _) in &mut ranges {
            if without_prefix(first) < start {
                *first = Bound::Included(self.layout().with_prefix(start));
            }
        }
        Ok(ranges)
    }

    fn hash_versions(&self, oldest: Revision, revision: Revision) -> Result<u32, Fatal> {
        let mut hash = checksum(&[]);
        let mut versions = VisibleVersions::between(oldest, revision);
        for found in self.view().scan(self.layout().all_of(Kind::Version)) {
            let (key, value) = found?;
            if versions.includes(&key, &value)? {
                hash = extend_record(hash, &key, &value);
            }
        }
        Ok(hash)
    }

    fn hash_records(&self, mut hash: u32, bounds: KeyBounds) -> Result<u32, Fatal> {
        for found in self.view().scan(bounds) {
            let (key, value) = found?;
            hash = extend_record(hash, &key, &value);
        }
        Ok(hash)
    }
}

/// Selects the versions that can be read between two revisions, from a scan in key order.
struct VisibleVersions {
    oldest: Revision,
    newest: Revision,
    /// The last key with a version at or before `oldest`. Of those versions only the newest is visible, and only if it is
    /// not a tombstone.
    settled: Bytes,
}

impl VisibleVersions {
    fn between(oldest: Revision, newest: Revision) -> Self {
        Self { oldest, newest, settled: Bytes::new() }
    }

    fn includes(&mut self, key: &Bytes, value: &Bytes) -> Result<bool, Fatal> {
        let (stem, written) = Layout::split_version(key)?;
        if written > self.newest || stem == self.settled {
            return Ok(false);
        }
        if written > self.oldest {
            return Ok(true);
        }
        self.settled = stem;
        Ok(!VersionRecord::new(value.clone())?.is_tombstone())
    }
}

fn without_prefix(bound: &Bound<Bytes>) -> &[u8] {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => &key[PREFIX_BYTES..],
        Bound::Unbounded => unreachable!("a range of a key space ends within its prefix"),
    }
}

/// Lengths are included, so that no two different sequences of records hash the same bytes. The
/// prefix is not, since replicas keep different generations of the same state.
fn extend_record(hash: u32, key: &[u8], value: &[u8]) -> u32 {
    let key = &key[PREFIX_BYTES..];
    let hash = extend_checksum(hash, &(key.len() as u64).to_le_bytes());
    let hash = extend_checksum(hash, key);
    let hash = extend_checksum(hash, &(value.len() as u64).to_le_bytes());
    extend_checksum(hash, value)
}
