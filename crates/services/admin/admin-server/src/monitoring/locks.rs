//! Finds the queues of locks in a key space. Most clients queue by themselves, with keys of their leases, so only the state shows them.

use bytes::Bytes;
use std::collections::BTreeMap;
use synod_mvcc::{
    KeyRange, KeyValue, LeaseId, LockName, Mode, Range, ReadError, Reader, TREE_PREFIX,
};

/// The digits that ZooKeeper appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

/// A lock that has waiters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Contention {
    pub(super) waiters: u64,
    /// The lease of the oldest claim.
    pub(super) holder: LeaseId,
}

/// Each lock that has waiters, by its name. Looks at no more than `budget` leases and keys, and reduces it.
pub(super) fn waiters(
    reader: &Reader,
    budget: &mut usize,
) -> Result<BTreeMap<Vec<u8>, Contention>, ReadError> {
    let mut queues = BTreeMap::<Vec<u8>, Queue>::new();
    // The other half is for their keys.
    let leases = reader.leases_from(LeaseId(i64::MIN), *budget / 2)?;
    *budget -= leases.len();
    for lease in leases {
        let (keys, looked_at) =
            reader.first_lease_keys(lease.lease, LEASE_KEYS_MAX.min(*budget))?;
        *budget = budget.saturating_sub(looked_at);
        for key in keys {
            let Some((name, mode)) = claim(&key, lease.lease) else { continue };
            let empty = || Queue { keys: Vec::new(), shared: 0, permits: 1 };
            queues.entry(name).or_insert_with(empty).add(key, mode);
        }
    }
    let mut waiters = BTreeMap::new();
    for (name, queue) in queues {
        if queue.waiters() > 0
            && let Some(oldest) = oldest_claim(reader, &queue)?
            && !is_candidate(&oldest)
        {
            waiters.insert(name, Contention { waiters: queue.waiters(), holder: oldest.lease });
        }
    }
    Ok(waiters)
}

/// The keys of one lease that are looked at. A session has one for each of its locks; a lease with more is for expiring data.
const LEASE_KEYS_MAX: usize = 100;

struct Queue {
    /// Those of its claims.
    keys: Vec<Bytes>,
    /// The claims that may hold together with each other.
    shared: u64,
    /// How many of the others may hold at once.
    permits: u64,
}

impl Queue {
    fn add(&mut self, key: Bytes, mode: Mode) {
        self.keys.push(key);
        match mode {
            Mode::Exclusive => {}
            Mode::Shared => self.shared += 1,
            Mode::Permits(permits) => self.permits = self.permits.max(permits.get().into()),
        }
    }

    /// At least so many wait, whatever their order.
    fn waiters(&self) -> u64 {
        (self.keys.len() as u64).saturating_sub(self.shared.max(self.permits))
    }
}

/// The name of the lock that `key` claims.
fn claim(key: &[u8], lease: LeaseId) -> Option<(Vec<u8>, Mode)> {
    if key.starts_with(TREE_PREFIX) {
        return znode_claim(key).map(|parent| (parent.to_vec(), Mode::Exclusive));
    }
    let lock = LockName::of_claim(key, lease)?;
    Some((lock.name().to_vec(), lock.mode_of(key)?))
}

/// The parent of a sequential znode with `lock` in its name, as the recipes of ZooKeeper, Curator and kazoo create them. kazoo's
/// readers hold together.
fn znode_claim(key: &[u8]) -> Option<&[u8]> {
    let (parent, name) = key.split_at(key.iter().rposition(|byte| *byte == b'/')?);
    let (stem, sequence) = name.split_at(name.len().checked_sub(SEQUENCE_DIGITS)?);
    let has = |word: &[u8]| stem.windows(word.len()).any(|part| part == word);
    (sequence.iter().all(u8::is_ascii_digit) && has(b"lock") && !has(b"rlock")).then_some(parent)
}

fn oldest_claim(reader: &Reader, queue: &Queue) -> Result<Option<KeyValue>, ReadError> {
    let mut claims = Vec::new();
    for key in &queue.keys {
        claims.extend(reader.range_stale(&Range::of(KeyRange::single(key.clone())))?.keys);
    }
    Ok(claims.into_iter().min_by_key(|claim| claim.create_revision))
}

/// The candidates of an election wait by design. Their claims have a value, which those of etcd's locks have not.
fn is_candidate(claim: &KeyValue) -> bool {
    !claim.key.starts_with(TREE_PREFIX) && !claim.value.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_claims_of_etcds_and_zookeepers_recipes_are_recognized() {
        let name = |key: &str| claim(key.as_bytes(), LeaseId(0x4d)).map(|(name, _)| name);
        assert_eq!(name("jobs/nightly/4d").unwrap(), b"jobs/nightly");
        assert_eq!(name("zk:/a/b/_c_1f-lock-0000000007").unwrap(), b"zk:/a/b");
        assert_eq!(name("zk:/a/1f__lock__0000000007").unwrap(), b"zk:/a");
        for other in ["jobs/4e", "zk:/locks/member-0000000007", "zk:/a/lock-owner-of-it", "zk:/a"] {
            assert_eq!(name(other), None, "{other}");
        }
    }

    #[test]
    fn claims_that_may_hold_together_do_not_wait() {
        let waiters = |modes: &[Mode]| {
            let mut queue = Queue { keys: Vec::new(), shared: 0, permits: 1 };
            modes.iter().for_each(|mode| queue.add(Bytes::new(), *mode));
            queue.waiters()
        };
        assert_eq!(waiters(&[Mode::Exclusive; 9]), 8);
        assert_eq!(waiters(&[Mode::Shared; 9]), 0);
        assert_eq!(waiters(&[Mode::Permits(7.try_into().unwrap()); 9]), 2);
    }
}
