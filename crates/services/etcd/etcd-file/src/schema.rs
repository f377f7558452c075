//! What etcd's storage has in its buckets.

use crate::FileError;
use bytes::Bytes;

/// The keys of all revisions.
pub(crate) const KEY: &str = "key";
/// The leases.
pub(crate) const LEASE: &str = "lease";
/// Single values.
pub(crate) const META: &str = "meta";
/// The alarms that are active.
pub(crate) const ALARM: &str = "alarm";
/// Single values about users and roles.
pub(crate) const AUTH: &str = "auth";

/// The users, by name.
pub(crate) const USERS: &str = "authUsers";
/// The roles, by name.
pub(crate) const ROLES: &str = "authRoles";

/// All buckets of etcd 3.5, in order. etcd's tools expect that each exists.
pub(crate) const BUCKETS: [&str; 10] =
    [ALARM, AUTH, ROLES, USERS, "cluster", KEY, LEASE, "members", "members_removed", META];

pub(crate) const AUTH_ENABLED: &str = "authEnabled";
pub(crate) const AUTH_REVISION: &str = "authRevision";
pub(crate) const CONSISTENT_INDEX: &str = "consistent_index";
pub(crate) const FINISHED_COMPACTION: &str = "finishedCompactRev";
pub(crate) const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
pub(crate) const TERM: &str = "term";

/// A lease, as etcd stores it.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Lease {
    /// The id.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The time to live that each renewal grants, in seconds.
    #[prost(int64, tag = "2")]
    pub ttl_seconds: i64,
    /// The time that was left at the last checkpoint, in seconds; 0 if there was none.
    #[prost(int64, tag = "3")]
    pub remaining_seconds: i64,
}

/// The place of a change in history: the key of its entry in the bucket [`KEY`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct RevisionKey {
    pub(crate) revision: i64,
    /// The number of the change within the revision, from 0.
    pub(crate) sub_revision: i64,
    /// Whether the change is a deletion.
    pub(crate) tombstone: bool,
}

const SEPARATOR: u8 = b'_';
const TOMBSTONE: u8 = b't';

impl RevisionKey {
    pub(crate) fn put(revision: i64, sub_revision: i64) -> Self {
        Self { revision, sub_revision, tombstone: false }
    }

    pub(crate) fn encode(self) -> Bytes {
        let mut key = Vec::with_capacity(18);
        key.extend_from_slice(&self.revision.to_be_bytes());
        key.push(SEPARATOR);
        key.extend_from_slice(&self.sub_revision.to_be_bytes());
        if self.tombstone {
            key.push(TOMBSTONE);
        }
        key.into()
    }

    pub(crate) fn decode(key: &[u8]) -> Result<Self, FileError> {
        let bad = || FileError::damaged("a revision has another form");
        let (revision, rest) = key.split_first_chunk().ok_or_else(bad)?;
        let rest = rest.strip_prefix(&[SEPARATOR]).ok_or_else(bad)?;
        let (sub_revision, rest) = rest.split_first_chunk().ok_or_else(bad)?;
        let tombstone = match rest {
            [] => false,
            [TOMBSTONE] => true,
            _ => return Err(bad()),
        };
        let (revision, sub_revision) =
            (i64::from_be_bytes(*revision), i64::from_be_bytes(*sub_revision));
        Ok(Self { revision, sub_revision, tombstone })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_survives_a_round_trip() {
        let put = RevisionKey::put(300, 2);
        let delete = RevisionKey { tombstone: true, ..put };
        assert_eq!(put.encode(), b"\0\0\0\0\0\0\x01\x2c_\0\0\0\0\0\0\0\x02".as_ref());
        assert_eq!(delete.encode().len(), 18);
        for key in [put, delete] {
            assert_eq!(RevisionKey::decode(&key.encode()).unwrap(), key);
        }
        for bad in [&b""[..], b"12345678", b"12345678_1234567", b"12345678_12345678x"] {
            assert!(RevisionKey::decode(bad).is_err());
        }
    }
}
