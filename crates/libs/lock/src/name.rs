//! A lock's name, and the keys of its claims.

use crate::{Claim, LeaseId, Mode, Revision};
use bytes::Bytes;
use std::ops::Range;

/// The name of a lock or an election: any bytes. All keys under `NAME/` are its claims, including
/// those of locks whose names begin with `NAME/`, as in etcd. So do not nest the names of
/// independent locks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LockName {
    /// The name, followed by a slash.
    prefix: Bytes,
}

impl LockName {
    /// The lock with this name. As in etcd the name may be empty; the claims' keys then begin with
    /// the slash.
    #[must_use]
    pub fn new(name: &[u8]) -> Self {
        Self { prefix: [name, b"/"].concat().into() }
    }

    /// The lock of which `key` is the claim that the session with this lease makes; `None` for any other key.
    #[must_use]
    pub fn of_claim(key: &[u8], lease: LeaseId) -> Option<Self> {
        let slashes = (0..key.len()).rev().filter(|at| key[*at] == b'/');
        // The end of a claim's key has at most three segments.
        let mut locks = slashes.take(3).map(|at| Self::new(&key[..at]));
        locks.find(|lock| lock.mode_of(key).is_some_and(|mode| lock.claim_key(lease, mode) == key))
    }

    /// The name.
    #[must_use]
    pub fn name(&self) -> &[u8] {
        &self.prefix[..self.prefix.len() - 1]
    }

    /// The prefix of every claim's key: the name and a slash.
    #[must_use]
    pub fn prefix(&self) -> &Bytes {
        &self.prefix
    }

    /// The range of all claims' keys.
    #[must_use]
    pub fn range(&self) -> Range<Bytes> {
        // The prefix ends with `/`, and `0` is the next byte.
        let end = [self.name(), b"0"].concat();
        self.prefix.clone()..end.into()
    }

    /// The key of the claim that the session with this lease makes.
    #[must_use]
    pub fn claim_key(&self, lease: LeaseId, mode: Mode) -> Bytes {
        [&self.prefix, mode.key_end(lease).as_bytes()].concat().into()
    }

    /// The mode of the claim with this key; `None` if the key is not of this lock.
    #[must_use]
    pub fn mode_of(&self, key: &[u8]) -> Option<Mode> {
        key.strip_prefix(self.prefix.as_ref()).map(Mode::of_key_end)
    }

    /// Turns a stored key into a claim; `None` if the key is not of this lock.
    #[must_use]
    pub fn claim_of(&self, key: &Bytes, created_at: Revision, lease: LeaseId) -> Option<Claim> {
        let mode = self.mode_of(key)?;
        Some(Claim { key: key.clone(), mode, generation: created_at, lease })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_names_its_lock() {
        let lease = LeaseId(0x2a);
        for mode in [Mode::Exclusive, Mode::Shared, Mode::permits(3).unwrap()] {
            for name in ["", "a", "a/b/2b"].map(|name| LockName::new(name.as_bytes())) {
                assert_eq!(LockName::of_claim(&name.claim_key(lease, mode), lease), Some(name));
            }
        }
        for key in ["2a", "a/2b", "a/2a/other", "web/10.0.0.1:80"] {
            assert_eq!(LockName::of_claim(key.as_bytes(), lease), None);
        }
    }
}
