//! The znodes that every tree has.

use crate::{AclEntry, Draft, Permission, Totals, Znode, Zxid};
use bytes::Bytes;

/// Their paths, what everybody may do with them, and the number of their children.
const BUILT_IN: [(&str, i32, i32); 4] = [
    ("/", crate::ALL_PERMISSIONS, 1),
    ("/zookeeper", crate::ALL_PERMISSIONS, 2),
    // Only the operator may write it.
    ("/zookeeper/config", Permission::Read as i32, 0),
    ("/zookeeper/quota", crate::ALL_PERMISSIONS, 0),
];

/// Whether a znode cannot be deleted.
pub(crate) fn is_built_in(path: &str) -> bool {
    BUILT_IN.iter().any(|(built_in, ..)| *built_in == path)
}

impl Draft {
    /// Creates a tree. Nobody watches it yet.
    #[must_use]
    pub fn found(zxid: Zxid, time_ms: i64) -> Self {
        let mut draft = Self::default();
        for (path, permissions, children) in BUILT_IN {
            let znode = Znode {
                created: zxid,
                modified: zxid,
                children_changed: zxid,
                created_ms: time_ms,
                modified_ms: time_ms,
                // These children do not count: the first sequential znode has the number 0.
                children_ever: 0,
                children,
                data_length: Some(0),
                acl: vec![AclEntry { permissions, ..AclEntry::anyone() }].into(),
                ..Znode::default()
            };
            draft.grow(Totals::of(path, &znode));
            draft.set(path.to_owned(), Some(znode), None).data = Some(Bytes::new());
        }
        draft
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_are_counted_as_in_zookeeper() {
        let effects = Draft::found(2, 1).finish().effects;
        let versions = effects.iter().map(|it| it.znode.as_ref().unwrap().children_version());
        assert_eq!(versions.collect::<Vec<_>>(), [-1, -2, 0, 0]);
        assert!(is_built_in("/zookeeper/quota") && !is_built_in("/a"));
    }
}
