//! The record about a group, and what follows from it for one store. `docs/format/groups.md` has the bytes.

use bytes::Bytes;
use std::collections::BTreeSet;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::{Ballot, GroupId, LogIndex, MEMBERS_MAX, Membership, SnapshotMeta, StoreId};
use synod_mvcc::KeyRange;

/// The prefix of a record's key.
const PREFIX: &str = "group/";

/// The format version of a [`GroupRecord`]. Later releases may append fields.
const RECORD_VERSION: u8 = 1;

/// A group that was created while the cluster ran.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupRecord {
    /// Where it is in its life.
    pub state: GroupState,
    /// The first voters.
    pub founders: BTreeSet<StoreId>,
    /// The stores that should have a replica; `None` for every member.
    pub hosts: Option<BTreeSet<StoreId>>,
    /// An index of the group's log that was committed when its members were exactly these hosts; 0 as long as they are not.
    pub settled: LogIndex,
    /// Who should lead, so that the members share the work.
    pub leader: Option<StoreId>,
    /// Whether its only founder is filling it from a backup. The group has no name and no clients until then.
    pub is_restoring: bool,
}

/// The life of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// Its founders are writing its first record.
    Founding {
        /// Those that have it.
        confirmed: BTreeSet<StoreId>,
    },
    /// It serves clients.
    Running,
    /// It was deleted, or given up before it ran.
    Deleted,
}

/// What a store's log has of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Holding {
    /// Nothing at all.
    Nothing,
    /// A replica.
    Replica,
    /// What it has promised before it left.
    Left,
    /// The same, of a group that was deleted. After a restart, group 0 may say for a while that the group still runs.
    LeftForGood,
}

/// What a store has to do about a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Duty {
    /// Nothing for now.
    Nothing,
    /// Write the first record and run the replica. What the store has promised before stays.
    Begin,
    /// Report that the first record is durable.
    Confirm,
    /// Give up the replica. If the group still exists, it had removed the store when this index was committed. The replica
    /// stays if its log has a later membership with this store: then the group counts on it again.
    Leave(Option<LogIndex>),
    /// Stop: the log has lost what this store has confirmed.
    Stop,
}

impl GroupRecord {
    /// A group to be founded.
    pub(crate) fn founding(founders: BTreeSet<StoreId>, hosts: Option<BTreeSet<StoreId>>) -> Self {
        let state = GroupState::Founding { confirmed: BTreeSet::new() };
        Self { state, founders, hosts, settled: LogIndex::ZERO, leader: None, is_restoring: false }
    }

    /// The record with other hosts. The leader stays, if it is one of them.
    #[must_use]
    pub fn with_hosts(&self, hosts: BTreeSet<StoreId>) -> Self {
        let leader = self.leader.filter(|leader| hosts.contains(leader));
        Self { hosts: Some(hosts), settled: LogIndex::ZERO, leader, ..self.clone() }
    }

    /// Whether the group is on its way to its hosts.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.state == GroupState::Running && self.hosts.is_some() && self.settled == LogIndex::ZERO
    }

    /// The keys of all records.
    pub(crate) fn all() -> KeyRange {
        KeyRange::prefix(PREFIX)
    }

    /// The key of the record about `group`.
    #[must_use]
    pub fn key(group: GroupId) -> Bytes {
        Bytes::from(format!("{PREFIX}{:016x}", group.0))
    }

    /// The group that a record is about.
    pub(crate) fn group_of_key(key: &[u8]) -> Option<GroupId> {
        let digits = std::str::from_utf8(key.strip_prefix(PREFIX.as_bytes())?).ok()?;
        u64::from_str_radix(digits, 16).ok().map(GroupId)
    }

    /// The snapshot with which every replica begins. Only founders vote in it.
    #[must_use]
    pub fn first(&self) -> SnapshotMeta {
        let membership = Membership::of_voters(self.founders.iter().copied());
        SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership }
    }

    /// What `store` has to do. The record may be an old one: group 0 is behind on some nodes.
    #[must_use]
    pub fn duty(&self, store: StoreId, holding: Holding) -> Duty {
        let is_founder = self.founders.contains(&store);
        let is_wanted = self.hosts.as_ref().is_none_or(|hosts| hosts.contains(&store));
        let has_moved = self.hosts.is_some() && self.settled > LogIndex::ZERO;
        match (&self.state, holding) {
            // The restore begins the replica once it has the state: an empty one must never run.
            (GroupState::Founding { .. }, Holding::Nothing) if self.is_restoring => Duty::Nothing,
            (GroupState::Running, Holding::Left) if self.hosts.is_some() && is_wanted => {
                Duty::Begin
            }
            (_, Holding::Left | Holding::LeftForGood) | (GroupState::Deleted, Holding::Nothing) => {
                Duty::Nothing
            }
            (GroupState::Deleted, Holding::Replica) => Duty::Leave(None),
            (GroupState::Running, Holding::Replica) if has_moved && !is_wanted => {
                Duty::Leave(Some(self.settled))
            }
            (GroupState::Founding { confirmed }, _) if is_founder => {
                match (confirmed.contains(&store), holding) {
                    (false, Holding::Nothing) => Duty::Begin,
                    (false, _) => Duty::Confirm,
                    (true, Holding::Nothing) => Duty::Stop,
                    (true, _) => Duty::Nothing,
                }
            }
            // With its first record, a founder has lost its votes.
            (GroupState::Running, Holding::Nothing) if is_founder => Duty::Stop,
            (GroupState::Running, Holding::Nothing) if is_wanted => Duty::Begin,
            (GroupState::Founding { .. } | GroupState::Running, _) => Duty::Nothing,
        }
    }

    /// The record once `founder` has confirmed; `None` if that changes nothing.
    #[must_use]
    pub fn confirmed_by(&self, founder: StoreId) -> Option<Self> {
        let GroupState::Founding { confirmed } = &self.state else { return None };
        let mut confirmed = confirmed.clone();
        if !self.founders.contains(&founder) || !confirmed.insert(founder) {
            return None;
        }
        let state = if confirmed == self.founders {
            GroupState::Running
        } else {
            GroupState::Founding { confirmed }
        };
        Some(Self { state, ..self.clone() })
    }

    /// The record's bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION);
        match &self.state {
            GroupState::Founding { confirmed } => write_stores(out.u8(0), confirmed),
            GroupState::Running => {
                out.u8(1);
            }
            GroupState::Deleted => {
                out.u8(2);
            }
        }
        write_stores(&mut out, &self.founders);
        out.bool(self.hosts.is_some());
        if let Some(hosts) = &self.hosts {
            write_stores(&mut out, hosts);
        }
        out.varint(self.settled.0).u64(self.leader.map_or(0, |leader| leader.0));
        if self.is_restoring {
            out.bool(true);
        }
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            RECORD_VERSION => {}
            other => return Err(DecodeError::UnknownTag("group record version", other.into())),
        }
        let state = match fields.u8()? {
            0 => GroupState::Founding { confirmed: read_stores(&mut fields)? },
            1 => GroupState::Running,
            2 => GroupState::Deleted,
            other => return Err(DecodeError::UnknownTag("group state", other.into())),
        };
        let founders = read_stores(&mut fields)?;
        if founders.is_empty() {
            return Err(DecodeError::Invalid("a group without founders"));
        }
        let hosts = if fields.bool()? { Some(read_stores(&mut fields)?) } else { None };
        let settled = if fields.remaining() > 0 { fields.varint()? } else { 0 };
        let leader = if fields.remaining() > 0 { fields.u64()? } else { 0 };
        let leader = Some(StoreId(leader)).filter(|leader| *leader != StoreId::NONE);
        let is_restoring = fields.remaining() > 0 && fields.bool()?;
        Ok(Self { state, founders, hosts, settled: LogIndex(settled), leader, is_restoring })
    }
}

pub(crate) fn write_stores(out: &mut Writer, stores: &BTreeSet<StoreId>) {
    out.varint(stores.len() as u64);
    stores.iter().for_each(|store| {
        out.u64(store.0);
    });
}

pub(crate) fn read_stores(fields: &mut Fields) -> Result<BTreeSet<StoreId>, DecodeError> {
    let count = fields.count_up_to("stores", MEMBERS_MAX)?;
    (0..count).map(|_| fields.u64().map(StoreId)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn stores(ids: &[u64]) -> BTreeSet<StoreId> {
        ids.iter().copied().map(StoreId).collect()
    }

    /// The bytes of the format's description.
    #[test]
    fn a_record_keeps_its_format() {
        let founders = stores(&[1, 2]);
        let founding = GroupRecord::founding(founders, Some(stores(&[1, 2])));
        let confirmed = founding.confirmed_by(StoreId(2)).unwrap();
        let bytes = b"\x01\0\x01\x02\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\
                      \x01\x02\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\
                      \0\x02\0\0\0\0\0\0\0";
        let confirmed = GroupRecord { leader: Some(StoreId(2)), ..confirmed };
        assert_eq!(confirmed.encode(), bytes.as_slice());
        let restoring = GroupRecord { is_restoring: true, ..confirmed.clone() };
        assert_eq!(restoring.encode(), [bytes.as_slice(), b"\x01"].concat());
        let longer = [bytes.as_slice(), b"\0\x07"].concat();
        assert_eq!(GroupRecord::decode(Bytes::from(longer)), Ok(confirmed));
        assert_eq!(GroupRecord::key(GroupId(0xa1)), "group/00000000000000a1");
        assert_eq!(GroupRecord::group_of_key(b"group/00000000000000a1"), Some(GroupId(0xa1)));
    }

    #[test]
    fn a_group_runs_once_every_founder_has_confirmed() {
        let founding = GroupRecord::founding(stores(&[1, 2]), None);
        assert_eq!(founding.duty(StoreId(1), Holding::Nothing), Duty::Begin);
        assert_eq!(founding.duty(StoreId(3), Holding::Nothing), Duty::Nothing);
        assert_eq!(founding.duty(StoreId(1), Holding::Replica), Duty::Confirm);
        assert_eq!(founding.confirmed_by(StoreId(3)), None);
        let one = founding.confirmed_by(StoreId(1)).unwrap();
        assert_eq!(one.confirmed_by(StoreId(1)), None);
        let running = one.confirmed_by(StoreId(2)).unwrap();
        assert_eq!(running.state, GroupState::Running);
        assert_eq!(running.duty(StoreId(3), Holding::Nothing), Duty::Begin);
    }

    #[test]
    fn a_founder_never_writes_its_first_record_again() {
        let founding = GroupRecord::founding(stores(&[1, 2]), None);
        let one = founding.confirmed_by(StoreId(1)).unwrap();
        assert_eq!(one.duty(StoreId(1), Holding::Nothing), Duty::Stop);
        let running = one.confirmed_by(StoreId(2)).unwrap();
        assert_eq!(running.duty(StoreId(1), Holding::Nothing), Duty::Stop);
        assert_eq!(running.duty(StoreId(1), Holding::Left), Duty::Nothing);
    }

    #[test]
    fn a_group_that_is_being_restored_never_begins_empty() {
        let founding = GroupRecord::founding(stores(&[1]), Some(stores(&[1, 2])));
        let restoring = GroupRecord { is_restoring: true, ..founding };
        assert_eq!(restoring.duty(StoreId(1), Holding::Nothing), Duty::Nothing);
        assert_eq!(restoring.duty(StoreId(2), Holding::Nothing), Duty::Nothing);
        assert_eq!(restoring.duty(StoreId(1), Holding::Replica), Duty::Confirm);
        let running = restoring.confirmed_by(StoreId(1)).unwrap();
        assert_eq!(running.duty(StoreId(2), Holding::Nothing), Duty::Begin);
    }

    #[test]
    fn a_store_leaves_once_the_group_has_moved_and_may_return() {
        let founding = GroupRecord::founding(stores(&[1]), Some(stores(&[1])));
        let running = founding.confirmed_by(StoreId(1)).unwrap();
        let moving = running.with_hosts(stores(&[2]));
        assert!(moving.is_moving());
        assert_eq!(moving.duty(StoreId(2), Holding::Nothing), Duty::Begin);
        assert_eq!(moving.duty(StoreId(1), Holding::Replica), Duty::Nothing);
        let moved = GroupRecord { settled: LogIndex(7), ..moving };
        assert!(!moved.is_moving());
        assert_eq!(moved.duty(StoreId(1), Holding::Replica), Duty::Leave(Some(LogIndex(7))));
        assert_eq!(moved.duty(StoreId(1), Holding::Left), Duty::Nothing);
        assert_eq!(moved.duty(StoreId(2), Holding::Replica), Duty::Nothing);
        let back = moved.with_hosts(stores(&[1]));
        assert_eq!(back.duty(StoreId(1), Holding::Left), Duty::Begin);
    }

    prop_compose! {
        fn any_record()(
            founders in prop::collection::btree_set(1u64..9, 1..5),
            confirmed in prop::collection::btree_set(1u64..9, 0..5),
            hosts in prop::option::of(prop::collection::btree_set(1u64..9, 0..5)),
            state in 0..3,
            settled: u64,
            is_restoring: bool,
            leader in prop::option::of(1u64..9),
        ) -> GroupRecord {
            let set = |ids: BTreeSet<u64>| ids.into_iter().map(StoreId).collect();
            let state = match state {
                0 => GroupState::Founding { confirmed: set(confirmed) },
                1 => GroupState::Running,
                _ => GroupState::Deleted,
            };
            let settled = LogIndex(settled);
            let leader = leader.map(StoreId);
            GroupRecord { state, founders: set(founders), hosts: hosts.map(set), settled, leader, is_restoring }
        }
    }

    proptest! {
        #[test]
        fn a_record_survives_a_round_trip(record in any_record()) {
            prop_assert_eq!(GroupRecord::decode(record.encode()), Ok(record));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = GroupRecord::decode(Bytes::from(raw));
        }
    }
}
