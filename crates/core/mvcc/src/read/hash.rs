//! Hashes by which replicas are compared.
//!
//! # Invariants
//! Equal visible states have equal hashes, however much garbage each replica has removed.

use super::{ReadError, Reader};
use crate::layout::{Kind, Layout, VersionRecord};
use crate::partitions;
use crate::{Fatal, Revision, leases, transactions, znodes};
use bytes::Bytes;
use synod_codec::{checksum, extend_checksum};
use synod_storage::KeyBounds;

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

impl Reader {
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
        let first_event = self.layout().event(self.compact_revision(), 0);
        let events = (std::ops::Bound::Included(first_event), self.layout().all_of(Kind::Event).1);
        hash = self.hash_records(hash, events)?;
        for kind in [leases::KINDS, transactions::KINDS, znodes::KINDS, partitions::KINDS].concat()
        {
            hash = self.hash_records(hash, self.layout().all_of(kind))?;
        }
        for records in partitions::live_ranges(self.view(), self.layout())? {
            hash = self.hash_records(hash, records)?;
        }
        Ok(hash)
    }

    fn hash_versions(&self, oldest: Revision, revision: Revision) -> Result<u32, Fatal> {
        let mut hash = checksum(&[]);
        // The last key with a version at or before `oldest`. Of those versions only the
        // newest is visible, and only if it is not a tombstone.
        let mut settled = Bytes::new();
        for found in self.view().scan(self.layout().all_of(Kind::Version)) {
            let (key, value) = found?;
            let (stem, written) = Layout::split_version(&key)?;
            if written > revision || stem == settled {
                continue;
            }
            if written <= oldest {
                settled = stem;
                if VersionRecord::new(value.clone())?.is_tombstone() {
                    continue;
                }
            }
            hash = extend_record(hash, &key, &value);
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

/// Lengths are included, so that no two different sequences of records hash the same bytes. The
/// prefix is not, since replicas keep different generations of the same state.
fn extend_record(hash: u32, key: &[u8], value: &[u8]) -> u32 {
    let key = &key[crate::layout::PREFIX_BYTES..];
    let hash = extend_checksum(hash, &(key.len() as u64).to_le_bytes());
    let hash = extend_checksum(hash, key);
    let hash = extend_checksum(hash, &(value.len() as u64).to_le_bytes());
    extend_checksum(hash, value)
}
