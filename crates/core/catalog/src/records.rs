//! The records of all groups as of one state of group 0, and the commands that change them.

mod forget;

use crate::place::{REPLICAS, better_hosts};
use crate::{GroupRecord, GroupState, NoPlan, Places};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, Fatal, KeyRange, KeyValue, Put,
    Range, ReadError, Reader, Revision, Txn, TxnOperation,
};

/// The maximum number of groups that were created while the cluster ran. Each costs every host memory, and heartbeats
/// while it is idle.
pub const GROUPS_MAX: usize = 1 << 10;

/// Which members have a replica of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Replicas {
    /// All of them.
    Everywhere,
    /// As many as the cluster has [copies](crate::Copies), on the members with the fewest groups.
    Few,
}

/// Why there is no new group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoNewGroup {
    /// There are [`GROUPS_MAX`].
    TooMany,
    /// Too few members can be reached: it could lose what it acknowledges with one disk.
    MembersAway,
    /// Too few of them may have replicas.
    NoPlace(NoPlan),
}

impl fmt::Display for NoNewGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany => write!(f, "there are {GROUPS_MAX} groups already: delete one"),
            Self::MembersAway => write!(f, "too few members can be reached: try again"),
            Self::NoPlace(reason) => reason.fmt(f),
        }
    }
}

/// A group to be founded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewGroup {
    /// Its id.
    pub group: GroupId,
    /// Writes its record to group 0, unless a record was written since this was decided.
    pub change: PutIfUnchanged,
}

/// A change of records in group 0 that has no effect if others were written since it was decided.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PutIfUnchanged {
    seen: Vec<(KeyRange, Revision)>,
    /// Keys that must have exactly this revision: a key that was deleted since counts as changed.
    kept: Vec<(Bytes, Revision)>,
    puts: Vec<(Bytes, Bytes)>,
    deletes: Vec<KeyRange>,
}

impl PutIfUnchanged {
    /// Without effect if anything in a range was written after a revision.
    #[must_use]
    pub fn only_if_unchanged(mut self, range: KeyRange, seen: Revision) -> Self {
        self.seen.push((range, seen));
        self
    }

    /// Without effect if a key was written again, or deleted, after the revision that wrote it.
    pub(crate) fn only_if_kept(mut self, key: Bytes, written: Revision) -> Self {
        self.kept.push((key, written));
        self
    }

    /// Writes this record, too.
    #[must_use]
    pub fn and_put(mut self, key: Bytes, value: Bytes) -> Self {
        self.puts.push((key, value));
        self
    }

    /// Deletes this record, too.
    #[must_use]
    pub fn and_delete(self, key: Bytes) -> Self {
        self.and_delete_all(KeyRange::single(key))
    }

    /// Deletes the records in a range, too.
    #[must_use]
    pub fn and_delete_all(mut self, range: KeyRange) -> Self {
        self.deletes.push(range);
        self
    }

    /// The command to group 0. Its condition holds if the change takes effect.
    #[must_use]
    pub fn command(self) -> Command {
        let unchanged = |(range, seen): (KeyRange, Revision)| Compare {
            range,
            operator: CompareOperator::Less,
            target: CompareTarget::Mod(seen.next()),
        };
        let put = |(key, value)| TxnOperation::Put(Put { key, value, ..Put::default() });
        let kept = |(key, written)| Compare {
            range: KeyRange::single(key),
            operator: CompareOperator::Equal,
            target: CompareTarget::Mod(written),
        };
        let delete = |range| TxnOperation::Delete(Delete { range, want_previous: false });
        let (kept, deletes) =
            (self.kept.into_iter().map(kept), self.deletes.into_iter().map(delete));
        Command::Txn(Txn {
            compares: self.seen.into_iter().map(unchanged).chain(kept).collect(),
            success: self.puts.into_iter().map(put).chain(deletes).collect(),
            failure: Vec::new(),
        })
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupRecords {
    groups: BTreeMap<GroupId, (GroupRecord, Revision)>,
    /// Groups with lower ids that have no record were deleted.
    forgotten_below: GroupId,
    places: Places,
}

impl GroupRecords {
    /// The records as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Self, ReadError> {
        let found = meta.range(&Range::of(GroupRecord::all()))?.keys;
        let read = |found: KeyValue| {
            let group = GroupRecord::group_of_key(&found.key);
            let group = group.ok_or_else(|| damaged(&found, &"no group id"))?;
            Ok((group, (decode(&found)?, found.mod_revision)))
        };
        let groups = found.into_iter().map(read).collect::<Result<_, ReadError>>()?;
        Ok(Self { groups, forgotten_below: forget::read_bound(meta)?, places: Places::read(meta)? })
    }

    /// What is known of the members.
    #[must_use]
    pub fn places(&self) -> &Places {
        &self.places
    }

    /// The revision of the last change of a record about a group.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.groups.values().map(|(_, written)| *written).max().unwrap_or(Revision(0))
    }

    /// The record of a group.
    #[must_use]
    pub fn get(&self, group: GroupId) -> Option<&GroupRecord> {
        self.groups.get(&group).map(|(record, _)| record)
    }

    /// Whether a group may still count on `store`. One that moves does so on its old hosts, of which there is no record.
    #[must_use]
    pub fn has_host(&self, store: StoreId) -> bool {
        let mut on_few = self.on_few();
        on_few.any(|(record, hosts)| record.is_moving() || hosts.contains(&store))
    }

    /// All records.
    pub fn iter(&self) -> impl Iterator<Item = (GroupId, &GroupRecord)> {
        self.groups.iter().map(|(group, (record, _))| (*group, record))
    }

    /// Decides on a new group. `voting` counts the members that vote, and `reachable` are those of them that can be
    /// reached.
    ///
    /// # Errors
    /// See [`NoNewGroup`].
    pub fn create(
        &self,
        replicas: Replicas,
        voting: usize,
        reachable: &BTreeSet<StoreId>,
    ) -> Result<NewGroup, NoNewGroup> {
        Ok(self.add(&self.new_record(replicas, voting, reachable)?))
    }

    /// Decides on a group that `founder` fills from a backup. It then moves to its hosts like any other group.
    pub(crate) fn create_restoring(
        &self,
        founder: StoreId,
        voting: usize,
        reachable: &BTreeSet<StoreId>,
    ) -> Result<NewGroup, NoNewGroup> {
        let placed = self.new_record(Replicas::Few, voting, reachable)?;
        Ok(self.add(&GroupRecord { founders: [founder].into(), is_restoring: true, ..placed }))
    }

    fn new_record(
        &self,
        replicas: Replicas,
        voting: usize,
        reachable: &BTreeSet<StoreId>,
    ) -> Result<GroupRecord, NoNewGroup> {
        self.check_count()?;
        let needed = match replicas {
            Replicas::Everywhere => voting / 2 + 1,
            // Also with five copies, so that two members may be down. The group grows when they return.
            Replicas::Few => voting.min(REPLICAS),
        };
        if reachable.len() < needed {
            return Err(NoNewGroup::MembersAway);
        }
        Ok(match replicas {
            Replicas::Everywhere => GroupRecord::founding(reachable.clone(), None),
            Replicas::Few => {
                let hosts = better_hosts(&BTreeSet::new(), reachable, reachable, self);
                if hosts.len() < needed {
                    let open = hosts.len();
                    return Err(NoNewGroup::NoPlace(NoPlan::TooFewMembers { needed, open }));
                }
                let leader = self.least_leading(&hosts);
                let record = GroupRecord::founding(hosts.clone(), Some(hosts));
                GroupRecord { leader, ..record }
            }
        })
    }

    pub(crate) fn check_count(&self) -> Result<(), NoNewGroup> {
        let existing = self.iter().filter(|(_, record)| record.state != GroupState::Deleted);
        if existing.count() >= GROUPS_MAX { Err(NoNewGroup::TooMany) } else { Ok(()) }
    }

    /// Adds a record to this copy only, so that one change can create several groups. Returns the group's id.
    pub(crate) fn assume(&mut self, record: GroupRecord) -> GroupId {
        let group = self.next_id();
        self.groups.insert(group, (record, Revision(0)));
        group
    }

    fn next_id(&self) -> GroupId {
        let last = self.groups.last_key_value().map_or(0, |(group, _)| group.0);
        GroupId(last + 1).max(GroupId::FIRST_CREATED)
    }

    fn add(&self, record: &GroupRecord) -> NewGroup {
        let group = self.next_id();
        let change = PutIfUnchanged::default()
            .only_if_unchanged(GroupRecord::all(), self.revision())
            .and_put(GroupRecord::key(group), record.encode());
        NewGroup { group, change }
    }

    /// The command that replaces the record of a group, unless it was written since.
    ///
    /// # Panics
    /// If there is no record of the group.
    #[must_use]
    pub fn replace(&self, group: GroupId, record: &GroupRecord) -> Command {
        self.replacement(group, record).command()
    }

    pub(crate) fn replacement(&self, group: GroupId, record: &GroupRecord) -> PutIfUnchanged {
        let (_, written) = self.groups[&group];
        let key = GroupRecord::key(group);
        PutIfUnchanged::default().only_if_kept(key.clone(), written).and_put(key, record.encode())
    }

    /// The command that deletes a group, or gives up one that is being founded; `None` if there is no such group.
    #[must_use]
    pub fn delete(&self, group: GroupId) -> Option<Command> {
        self.deletion(group).map(PutIfUnchanged::command)
    }

    pub(crate) fn deletion(&self, group: GroupId) -> Option<PutIfUnchanged> {
        let record = self.get(group).filter(|record| record.state != GroupState::Deleted)?;
        let deleted = GroupRecord { state: GroupState::Deleted, ..record.clone() };
        Some(self.replacement(group, &deleted))
    }

    /// The command that gives a group the replicas that it lacks, and forgets hosts that are gone; `None` if nothing has
    /// to change. `members` are those of the cluster, `reachable` those of them that vote and can be reached, and `in_group`
    /// those of the group. A host that was removed from the cluster stays in the record until it has left the group.
    #[must_use]
    pub fn repair(
        &self,
        group: GroupId,
        members: &BTreeSet<StoreId>,
        reachable: &BTreeSet<StoreId>,
        in_group: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        let record = self.get(group)?;
        let hosts = record.hosts.as_ref().filter(|it| self.places.needs_repair(it, members))?;
        let leaving = hosts.difference(members).filter(|host| in_group.contains(host));
        let mut better = better_hosts(hosts, members, reachable, self);
        better.extend(leaving.copied());
        (better != *hosts).then(|| self.replace(group, &record.with_hosts(better)))
    }
}

impl GroupRecord {
    /// The record of one group as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// It is damaged, or the state cannot be read.
    pub fn read(meta: &Reader, group: GroupId) -> Result<Option<Self>, ReadError> {
        let found = meta.range(&Range::of(KeyRange::single(Self::key(group))))?.keys;
        found.first().map(decode).transpose()
    }
}

fn decode(found: &KeyValue) -> Result<GroupRecord, ReadError> {
    GroupRecord::decode(found.value.clone()).map_err(|error| damaged(found, &error))
}

pub(crate) fn damaged(found: &KeyValue, why: &dyn fmt::Display) -> ReadError {
    let key = found.key.escape_ascii();
    ReadError::Fatal(Fatal::Corrupt(format!("the record {key} in group 0: {why}")))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::sync::Arc;
    use synod_consensus::{Ballot, Entry, EntryKind, LogIndex, Origin};
    use synod_mvcc::{KeySpace, Reply};
    use synod_storage::MemoryEngine;

    /// Group 0 without replication.
    pub(crate) struct Meta(KeySpace);

    impl Meta {
        pub(crate) fn new() -> Self {
            let engine = Arc::new(MemoryEngine::new());
            Self(KeySpace::open(engine, GroupId::META, 1).expect("an empty engine is readable"))
        }

        pub(crate) fn reader(&self) -> Reader {
            self.0.reader()
        }

        fn records(&self) -> GroupRecords {
            GroupRecords::read(&self.reader()).expect("the records are valid")
        }

        /// Applies a command, and returns whether its condition held.
        pub(crate) fn apply(&mut self, command: &Command) -> bool {
            let entry = Entry {
                index: self.0.applied().next(),
                ballot: Ballot::ZERO,
                origin: Origin::default(),
                kind: EntryKind::Command,
                payload: command.encode(),
            };
            let applied = self.0.apply(&entry).expect("the engine works").expect("it is a command");
            matches!(applied.result, Ok(Reply::Txn(reply)) if reply.succeeded)
        }
    }

    pub(crate) fn members(count: u64) -> BTreeSet<StoreId> {
        (1..=count).map(StoreId).collect()
    }

    #[test]
    fn an_id_is_never_used_twice() {
        let mut meta = Meta::new();
        let (one, same) = (
            meta.records().create(Replicas::Few, 3, &members(3)).unwrap(),
            meta.records().create(Replicas::Everywhere, 3, &members(3)).unwrap(),
        );
        assert_eq!((one.group, same.group), (GroupId::FIRST_CREATED, GroupId::FIRST_CREATED));
        assert!(meta.apply(&one.change.clone().command()));
        assert!(!meta.apply(&same.change.clone().command()), "another node was faster");
        assert!(meta.apply(&meta.records().delete(one.group).unwrap()));
        assert_eq!(meta.records().delete(one.group), None);
        let next = meta.records().create(Replicas::Few, 3, &members(3)).unwrap();
        assert_eq!(next.group, GroupId(17));
    }

    #[test]
    fn a_change_of_an_old_record_has_no_effect() {
        let mut meta = Meta::new();
        let new = meta.records().create(Replicas::Few, 2, &members(2)).unwrap();
        assert!(meta.apply(&new.change.clone().command()));
        let old = meta.records();
        let confirmed = |by| old.get(new.group).unwrap().confirmed_by(StoreId(by)).unwrap();
        assert!(meta.apply(&old.replace(new.group, &confirmed(1))));
        assert!(!meta.apply(&old.replace(new.group, &confirmed(2))), "it would lose the first");
    }

    #[test]
    fn a_group_gets_the_replicas_that_it_lacks() {
        let mut meta = Meta::new();
        let new = meta.records().create(Replicas::Few, 2, &members(2)).unwrap();
        assert!(meta.apply(&new.change.clone().command()));
        assert_eq!(meta.records().repair(new.group, &members(2), &members(2), &members(2)), None);
        let repair =
            meta.records().repair(new.group, &members(4), &members(4), &members(2)).unwrap();
        assert!(meta.apply(&repair));
        assert_eq!(meta.records().get(new.group).unwrap().hosts, Some(members(3)));
    }

    #[test]
    fn groups_are_spread_evenly_over_the_members() {
        let mut meta = Meta::new();
        for round in 0..60 {
            let new = meta.records().create(Replicas::Few, 5, &members(5)).unwrap();
            assert!(meta.apply(&new.change.clone().command()));
            if round % 6 == 0 {
                // A deleted group is no load for its hosts.
                assert!(meta.apply(&meta.records().delete(new.group).unwrap()));
            }
        }
        let records = meta.records();
        let left = records.iter().filter(|(_, record)| record.state != GroupState::Deleted);
        let left: Vec<&GroupRecord> = left.map(|(_, record)| record).collect();
        for member in members(5) {
            let held = left.iter().filter(|record| record.founders.contains(&member)).count();
            assert_eq!(held, 50 * 3 / 5);
        }
    }

    #[test]
    fn a_removed_member_stays_a_host_until_its_group_can_do_without_it() {
        let mut meta = Meta::new();
        let new = meta.records().create(Replicas::Few, 3, &members(3)).unwrap();
        assert!(meta.apply(&new.change.clone().command()));
        let without_one: BTreeSet<StoreId> = members(4).into_iter().skip(1).collect();
        let repair = |meta: &Meta, in_group: &BTreeSet<StoreId>| {
            meta.records().repair(new.group, &without_one, &without_one, in_group)
        };
        let replace = repair(&meta, &members(3)).unwrap();
        assert!(meta.apply(&replace));
        assert_eq!(meta.records().get(new.group).unwrap().hosts, Some(members(4)));
        assert!(meta.records().has_host(StoreId(1)));
        assert_eq!(repair(&meta, &members(4)), None);
        let forget = repair(&meta, &without_one).unwrap();
        assert!(meta.apply(&forget));
        let mut records = meta.records();
        let (record, _) = records.groups.get_mut(&new.group).unwrap();
        record.state = GroupState::Running;
        assert!(records.has_host(StoreId(1)), "it may still vote");
        records.groups.get_mut(&new.group).unwrap().0.settled = LogIndex(7);
        assert!(!records.has_host(StoreId(1)));
    }

    #[test]
    fn a_group_begins_with_enough_members() {
        let records = GroupRecords::default();
        let begins = |replicas, voting, reachable| {
            records.create(replicas, voting, &members(reachable)).is_ok()
        };
        assert!(begins(Replicas::Few, 1, 1) && begins(Replicas::Few, 5, 3));
        assert!(!begins(Replicas::Few, 5, 2) && !begins(Replicas::Few, 3, 2));
        assert!(begins(Replicas::Everywhere, 5, 3) && !begins(Replicas::Everywhere, 5, 2));
    }

    #[test]
    fn a_group_needs_members_that_may_have_it() {
        let mut meta = Meta::new();
        for store in members(3) {
            assert!(meta.apply(&crate::set_draining(store, true)));
            let open = 3 - store.0 as usize;
            let refused = NoNewGroup::NoPlace(NoPlan::TooFewMembers { needed: 3, open });
            let new = meta.records().create(Replicas::Few, 3, &members(3)).map(|new| new.group);
            assert_eq!(new, Err(refused));
        }
    }

    #[test]
    fn there_is_a_limit() {
        let mut meta = Meta::new();
        for _ in 0..GROUPS_MAX {
            let new = meta.records().create(Replicas::Few, 3, &members(3)).unwrap();
            assert!(meta.apply(&new.change.clone().command()));
        }
        let refused = meta.records().create(Replicas::Few, 3, &members(3));
        assert_eq!(refused, Err(NoNewGroup::TooMany));
    }
}
