//! Turns records of the tree into fields of the protocol.

use crate::wire::{Acl, ErrorCode, Stat};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::SHA1_FOR_LEGACY_USE_ONLY;
use synod_znodes::{AclEntry, Refusal, Znode};

pub(crate) fn stat(znode: &Znode) -> Stat {
    Stat {
        created_zxid: znode.created,
        modified_zxid: znode.modified,
        created_ms: znode.created_ms,
        modified_ms: znode.modified_ms,
        version: znode.version,
        children_version: znode.children_version(),
        acl_version: znode.acl_version,
        ephemeral_owner: znode.owner,
        data_length: znode.data_length.map_or(0, u32::cast_signed),
        children: znode.children,
        children_zxid: znode.children_changed,
    }
}

pub(crate) fn error(refusal: Refusal) -> ErrorCode {
    match refusal {
        Refusal::BadArguments => ErrorCode::BadArguments,
        Refusal::NoNode => ErrorCode::NoNode,
        Refusal::NoAuth => ErrorCode::NoAuth,
        Refusal::BadVersion => ErrorCode::BadVersion,
        Refusal::NoChildrenForEphemerals => ErrorCode::NoChildrenForEphemerals,
        Refusal::NodeExists => ErrorCode::NodeExists,
        Refusal::NotEmpty => ErrorCode::NotEmpty,
        Refusal::InvalidAcl => ErrorCode::InvalidAcl,
    }
}

/// An access list as clients see it. Only those who may write it see the hashes of passwords.
pub(crate) fn acl(entries: &[AclEntry], shows_hashes: bool) -> Vec<Acl> {
    let shown = |entry: &AclEntry| {
        let user = entry.id.split_once(':').filter(|_| entry.scheme == "digest" && !shows_hashes);
        let id = user.map_or_else(|| entry.id.clone(), |(user, _)| format!("{user}:x"));
        Acl {
            permissions: entry.permissions,
            scheme: entry.scheme.as_str().into(),
            id: id.as_str().into(),
        }
    };
    entries.iter().map(shown).collect()
}

/// An access list of a client. What is no text matches nobody.
pub(crate) fn entries(acl: &[Acl]) -> Vec<AclEntry> {
    let text = |text: &crate::wire::Text| String::from_utf8_lossy(&text.0).into_owned();
    acl.iter()
        .map(|entry| AclEntry {
            permissions: entry.permissions,
            scheme: text(&entry.scheme),
            id: text(&entry.id),
        })
        .collect()
}

/// The name and the hash of `user:password`, as access lists have them.
#[must_use]
pub fn digest(login: &[u8]) -> String {
    let text = String::from_utf8_lossy(login);
    let user = text.split(':').next().unwrap_or_default();
    let hash = STANDARD.encode(ring::digest::digest(&SHA1_FOR_LEGACY_USE_ONLY, login));
    format!("{user}:{hash}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example in ZooKeeper's documentation of access lists.
    #[test]
    fn a_digest_is_that_of_zookeeper() {
        assert_eq!(digest(b"super:admin"), "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=");
    }
}
