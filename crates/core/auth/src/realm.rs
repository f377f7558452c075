//! Whose users, roles and rights are meant.

use bytes::Bytes;
use synod_consensus::GroupId;

/// A set of users, roles and rights. Group 0 has the records of all sets, each under its own prefix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Realm {
    /// Those of the cluster.
    #[default]
    Cluster,
    /// Those of the key space that this group stores.
    KeySpace(GroupId),
}

impl Realm {
    /// The prefix of all records of the set.
    #[must_use]
    pub fn prefix(self) -> String {
        match self {
            Self::Cluster => String::new(),
            Self::KeySpace(group) => format!("realm/{:016x}/", group.0),
        }
    }

    /// The key in group 0 of a record.
    #[must_use]
    pub fn key(self, record: &[u8]) -> Bytes {
        [self.prefix().as_bytes(), record].concat().into()
    }

    /// The record's key within the set; `None` if the key belongs to another one.
    #[must_use]
    pub fn record(self, key: &Bytes) -> Option<Bytes> {
        key.starts_with(self.prefix().as_bytes()).then(|| key.slice(self.prefix().len()..))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_realm_has_records_of_its_own() {
        let one = Realm::KeySpace(GroupId(0xa1));
        let key = one.key(b"auth/settings");
        assert_eq!(key, "realm/00000000000000a1/auth/settings");
        assert_eq!(one.record(&key).unwrap(), "auth/settings");
        assert_eq!(Realm::KeySpace(GroupId(2)).record(&key), None);
        assert_eq!(Realm::Cluster.key(b"auth/settings"), "auth/settings");
    }
}
