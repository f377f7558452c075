//! The members that the operator wants, from the bootstrap record and the records in group 0.

mod keys;
pub(crate) mod member_record;
pub(crate) mod node_record;
pub(crate) mod settled;

pub(crate) use keys::{read_urls, store_key, store_of_key, write_urls};
pub(crate) use member_record::{MemberRecord, MemberState};
pub use node_record::NodeRecord;

use crate::bootstrap::{BootstrapRecord, LastStart};
use crate::cluster_version::{SUPPORT_PREFIX, Support};
use bytes::Bytes;
use settled::is_settled;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::Member;
use synod_catalog::WantedMember;
use synod_codec::DecodeError;
use synod_consensus::StoreId;
use synod_mvcc::{Fatal, KeyRange, Range, ReadError, Reader, Revision};

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Roster {
    pub(crate) members: BTreeMap<StoreId, RosterMember>,
    /// The stores that were removed for good, with what is known of their nodes.
    pub(crate) removed: BTreeMap<StoreId, NodeRecord>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RosterMember {
    /// What the node has published about itself, or else what others know of it.
    pub(crate) node: NodeRecord,
    pub(crate) learner: bool,
    /// Never [`MemberState::Removed`].
    pub(crate) state: MemberState,
}

/// The state of a member that founded the cluster: no node draws 0.
const FOUNDER: MemberState = MemberState::Joined { draw: 0 };

impl RosterMember {
    /// Whether there is a node with this id.
    pub(crate) fn has_joined(&self) -> bool {
        self.state != MemberState::Expected
    }
}

impl Roster {
    /// The roster as of `meta`, the state of group 0.
    pub(crate) fn read(record: &BootstrapRecord, meta: &Reader) -> Result<Self, ReadError> {
        let changes = read_all(meta, member_record::PREFIX, MemberRecord::decode)?;
        let nodes = read_all(meta, node_record::PREFIX, NodeRecord::decode)?;
        let changes = if is_settled(record, meta)? { changes } else { BTreeMap::new() };
        Ok(Self::of(record, &changes, nodes))
    }

    fn of(
        record: &BootstrapRecord,
        changes: &BTreeMap<StoreId, MemberRecord>,
        mut nodes: BTreeMap<StoreId, NodeRecord>,
    ) -> Self {
        let mut roster = Self::default();
        for founder in &record.members {
            let node = NodeRecord {
                name: founder.name.clone(),
                peer_urls: vec![founder.peer_url.clone()],
                ..NodeRecord::default()
            };
            let member = RosterMember { node, learner: false, state: FOUNDER };
            roster.members.insert(founder.store, member);
        }
        for (store, change) in changes {
            let node = NodeRecord {
                name: change.name.clone(),
                peer_urls: change.peer_urls.clone(),
                ..NodeRecord::default()
            };
            if change.state == MemberState::Removed {
                roster.members.remove(store);
                roster.removed.insert(*store, nodes.remove(store).unwrap_or(node));
                continue;
            }
            let member = RosterMember { node, learner: change.learner, state: change.state };
            roster.members.insert(*store, member);
        }
        for (store, member) in &mut roster.members {
            if let Some(published) = nodes.remove(store) {
                member.node = published;
            }
        }
        roster
    }

    /// How each member should take part in a group that all of them should have.
    pub(crate) fn wanted(&self) -> BTreeMap<StoreId, WantedMember> {
        let wanted = |member: &RosterMember| WantedMember {
            is_learner: member.learner,
            has_joined: member.has_joined(),
        };
        self.members.iter().map(|(store, member)| (*store, wanted(member))).collect()
    }

    /// The members with a name, which they get when their nodes first start.
    pub(crate) fn started(&self) -> BTreeSet<StoreId> {
        let started = self.members.iter().filter(|(_, member)| !member.node.name.is_empty());
        started.map(|(store, _)| *store).collect()
    }

    /// The store of the member called `name`.
    pub(crate) fn named(&self, name: &str) -> Option<StoreId> {
        let is_it = |(_, member): &(&StoreId, &RosterMember)| member.node.name == name;
        self.members.iter().find(is_it).map(|(store, _)| *store)
    }

    /// The members for clients, sorted by name.
    pub(crate) fn list(&self) -> Vec<Member> {
        let member = |(store, member): (&StoreId, &RosterMember)| Member {
            id: store.0,
            name: member.node.name.clone(),
            peer_urls: member.node.peer_urls.clone(),
            client_urls: member.node.client_urls.clone(),
            learner: member.learner,
            release: member.node.release.clone(),
        };
        let mut list: Vec<Member> = self.members.iter().map(member).collect();
        list.sort_by(|one, other| (&one.name, one.id).cmp(&(&other.name, other.id)));
        list
    }
}

/// The revision of the last change of a member, for the condition of the next one.
pub(crate) fn last_change(meta: &Reader) -> Result<Revision, ReadError> {
    let found = meta.range(&Range::of(KeyRange::prefix(member_record::PREFIX)))?.keys;
    Ok(found.iter().map(|found| found.mod_revision).max().unwrap_or(Revision(0)))
}

/// The last start that each store has published.
pub(crate) fn published_starts(meta: &Reader) -> Result<BTreeMap<StoreId, LastStart>, ReadError> {
    let supports = read_all(meta, SUPPORT_PREFIX, Support::decode)?;
    Ok(supports.into_iter().map(|(store, support)| (store, start_of(support))).collect())
}

/// The start that a write to group 0 publishes, if it does.
pub(crate) fn published_start(key: &[u8], value: Bytes) -> Option<(StoreId, LastStart)> {
    let store = store_of_key(SUPPORT_PREFIX, key)?;
    Some((store, start_of(Support::decode(value).ok()?)))
}

fn start_of(support: Support) -> LastStart {
    LastStart { incarnation: support.incarnation, draw: support.draw }
}

fn read_all<T>(
    meta: &Reader,
    prefix: &'static str,
    decode: fn(Bytes) -> Result<T, DecodeError>,
) -> Result<BTreeMap<StoreId, T>, ReadError> {
    let found = meta.range(&Range::of(KeyRange::prefix(prefix)))?.keys;
    let read = |found: synod_mvcc::KeyValue| {
        let damaged = |why: &dyn std::fmt::Display| {
            let key = found.key.escape_ascii();
            ReadError::Fatal(Fatal::Corrupt(format!("the record {key} in group 0: {why}")))
        };
        let store = store_of_key(prefix, &found.key).ok_or_else(|| damaged(&"no store id"))?;
        Ok((store, decode(found.value.clone()).map_err(|error| damaged(&error))?))
    };
    found.into_iter().map(read).collect()
}

/// The `host:port` of a URL.
pub(crate) fn host_port(url: &str) -> String {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::BootstrapMember;
    use crate::cluster_version::ClusterVersion;
    use synod_consensus::Protocol;
    use synod_transport::ClusterId;

    fn founded() -> BootstrapRecord {
        let member = |(name, store): (&str, u64)| BootstrapMember {
            name: name.into(),
            store: StoreId(store),
            peer_url: format!("http://{name}:1"),
        };
        BootstrapRecord {
            cluster: ClusterId(1),
            consensus: Protocol::Raft,
            members: [("a", 7), ("b", 2)].map(member).to_vec(),
            cluster_version: ClusterVersion::V2,
            continues: ClusterId::NONE,
            absent: Vec::new(),
            restored_from: None,
            kind: synod_access::ClusterKind::Upgraded,
        }
    }

    fn change(state: MemberState, name: &str) -> MemberRecord {
        let peer_urls = vec!["http://new:1".to_owned()];
        MemberRecord { state, learner: true, name: name.into(), peer_urls }
    }

    #[test]
    fn changes_and_published_records_override_what_the_founders_knew() {
        let changes = BTreeMap::from([
            (StoreId(2), change(MemberState::Removed, "b")),
            (StoreId(3), change(MemberState::Joined { draw: 1 }, "b")),
            (StoreId(4), change(MemberState::Expected, "")),
        ]);
        let moved = NodeRecord {
            name: "a".into(),
            peer_urls: vec!["http://moved:1".into()],
            ..NodeRecord::default()
        };
        let nodes = BTreeMap::from([(StoreId(7), moved), (StoreId(2), NodeRecord::default())]);
        let roster = Roster::of(&founded(), &changes, nodes);
        let list: Vec<_> =
            roster.list().into_iter().map(|it| (it.id, it.name, it.learner)).collect();
        let expected = [(4, "", true), (7, "a", false), (3, "b", true)];
        assert_eq!(list, expected.map(|(id, name, learner)| (id, name.to_owned(), learner)));
        assert_eq!(roster.members[&StoreId(7)].node.peer_urls, ["http://moved:1"]);
        assert_eq!(roster.removed.keys().collect::<Vec<_>>(), [&StoreId(2)]);
        assert_eq!(roster.named("b"), Some(StoreId(3)));
        assert!(!roster.members[&StoreId(4)].has_joined());
    }
}
