//! Plans which members have the groups that are on a few members only, and carries a plan out, a few moves at a time.
//!
//! A plan is a record in group 0, so it goes on after any crash. `docs/format/groups.md` has its bytes.

mod leaders;

use crate::record::{read_stores, write_stores};
use crate::records::{PutIfUnchanged, damaged};
use crate::{GROUPS_MAX, GroupRecord, GroupRecords, GroupState};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_mvcc::{Command, KeyRange, Range, ReadError, Reader, Revision};
use synod_placement::{Node, NodeId, SlotTable, ZoneId};

/// The key of the plan that is being carried out.
const KEY: &str = "plan";

/// The format version of a [`Plan`]. Later releases may append fields.
const VERSION: u8 = 1;

/// How many groups move at a time. Each costs a disk that reads and one that writes, which their clients use, too.
pub const MOVES_MAX: usize = 2;

/// Where a group should be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Placement {
    /// Who should have a replica.
    pub hosts: BTreeSet<StoreId>,
    /// Which of them should lead.
    pub leader: StoreId,
}

/// Where groups should be that are elsewhere now.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan(pub BTreeMap<GroupId, Placement>);

/// The plan that is being carried out. Its steps have no effect once another one has replaced it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunningPlan {
    /// Where it takes the groups.
    pub plan: Plan,
    begun: Revision,
}

/// Why there is no plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoPlan {
    /// A group would lose a copy.
    TooFewMembers {
        /// How many members have to take groups.
        needed: usize,
        /// How many can.
        open: usize,
    },
}

impl fmt::Display for NoPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::TooFewMembers { needed, open } = self;
        write!(
            f,
            "a key space has {needed} copies, but only {open} members may have one: add a member, or keep one that drains"
        )
    }
}

impl GroupRecords {
    /// Plans what has to move so that every member has its share, in copies and in groups that it leads. `members` are those
    /// that vote.
    ///
    /// # Errors
    /// See [`NoPlan`].
    pub fn plan(&self, members: &BTreeSet<StoreId>) -> Result<Plan, NoPlan> {
        let groups = self.iter().filter(|(_, record)| record.state == GroupState::Running);
        let groups = groups.filter_map(|(group, record)| Some((group, record.hosts.as_ref()?)));
        let groups = groups.filter(|(_, hosts)| self.can_move(hosts, members));
        let groups: BTreeMap<GroupId, &BTreeSet<StoreId>> = groups.collect();
        let open: Vec<StoreId> =
            members.iter().copied().filter(|store| self.places().is_open(*store)).collect();
        let needed = self.places().copies().among(members.len());
        if open.len() < needed && !groups.is_empty() {
            return Err(NoPlan::TooFewMembers { needed, open: open.len() });
        }
        let node = |store: &StoreId| NodeId(store.0);
        let rows: Vec<Vec<NodeId>> =
            groups.values().map(|hosts| hosts.iter().map(node).collect()).collect();
        let nodes = self.nodes(&open);
        let table = synod_placement::plan(&SlotTable::from_rows(&rows), &nodes, needed);
        let hosts_of = |slot| table.nodes_of(slot).map(|node| StoreId(node.0)).collect();
        let hosts = groups.keys().enumerate().map(|(slot, group)| (*group, hosts_of(slot)));
        let hosts: BTreeMap<GroupId, BTreeSet<StoreId>> = hosts.collect();
        let leaders = leaders::balance(self, &hosts);
        let placements = hosts.into_iter().map(|(group, hosts)| {
            let leader = leaders[&group];
            (group, Placement { hosts, leader })
        });
        Ok(Plan(placements.filter(|(group, it)| !self.is_placed(*group, it)).collect()))
    }

    /// Whether a group on these hosts can change its members. One without a quorum waits until it is recovered, and must not
    /// keep the others from moving.
    pub(crate) fn can_move(&self, hosts: &BTreeSet<StoreId>, members: &BTreeSet<StoreId>) -> bool {
        let is_there = |it: &&StoreId| members.contains(it) && !self.places().is_away(**it);
        hosts.iter().filter(is_there).count() > hosts.len() / 2
    }

    /// The open members, as the planner sees them.
    pub(crate) fn nodes(&self, open: &[StoreId]) -> Vec<Node> {
        let zones: BTreeSet<String> =
            open.iter().map(|store| self.places().settings(*store).zone).collect();
        let zones: BTreeMap<String, u64> = zones.into_iter().zip(0..).collect();
        let node = |store: &StoreId| {
            let settings = self.places().settings(*store);
            let (id, zone) = (NodeId(store.0), ZoneId(zones[&settings.zone]));
            Node { id, zone, capacity: settings.capacity }
        };
        open.iter().map(node).collect()
    }

    fn is_placed(&self, group: GroupId, placement: &Placement) -> bool {
        self.get(group).is_some_and(|record| {
            record.hosts.as_ref() == Some(&placement.hosts)
                && record.leader == Some(placement.leader)
        })
    }
}

impl Plan {
    /// The command that begins to carry out this plan, and gives up another one. It has no effect if a group has changed since
    /// the plan was made.
    #[must_use]
    pub fn begin(&self, records: &GroupRecords) -> Command {
        let change = PutIfUnchanged::default()
            .only_if_unchanged(GroupRecord::all(), records.revision())
            .and_put(KEY.into(), self.encode());
        change.command()
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION).varint(self.0.len() as u64);
        for (group, Placement { hosts, leader }) in &self.0 {
            out.u64(group.0).u64(leader.0);
            write_stores(&mut out, hosts);
        }
        out.into_bytes()
    }

    fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            VERSION => {}
            other => return Err(DecodeError::UnknownTag("version of a plan", other.into())),
        }
        let count = fields.count_up_to("groups", GROUPS_MAX)?;
        let placements = (0..count).map(|_| {
            let (group, leader) = (GroupId(fields.u64()?), StoreId(fields.u64()?));
            Ok((group, Placement { hosts: read_stores(&mut fields)?, leader }))
        });
        placements.collect::<Result<_, _>>().map(Self)
    }
}

impl RunningPlan {
    /// The plan that is being carried out as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// The record is damaged, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Option<Self>, ReadError> {
        let found = meta.range(&Range::of(KeyRange::single(KEY.into())))?.keys;
        let Some(found) = found.first() else { return Ok(None) };
        let plan = Plan::decode(found.value.clone()).map_err(|error| damaged(found, &error))?;
        Ok(Some(Self { plan, begun: found.mod_revision }))
    }

    /// Its last step.
    #[must_use]
    pub fn end(&self) -> Command {
        self.unless_replaced(PutIfUnchanged::default().and_delete(KEY.into()))
    }

    /// The next step: another group begins to move, or the plan has been carried out. `None` while enough groups move. What
    /// has become impossible is left out: a member that should get a group is gone, away or draining, or the group would have
    /// the wrong number of copies by now.
    #[must_use]
    pub fn next_step(
        &self,
        records: &GroupRecords,
        members: &BTreeSet<StoreId>,
    ) -> Option<Command> {
        let moving = records.iter().filter(|(_, record)| record.is_moving()).count();
        if moving >= MOVES_MAX {
            return None;
        }
        let is_possible = |placement: &Placement| {
            let places = records.places();
            placement.hosts.len() == places.copies().among(members.len())
                && placement.hosts.iter().all(|it| members.contains(it) && places.is_open(*it))
        };
        let left = self.plan.0.iter().filter(|(group, placement)| {
            let runs = records.get(**group).is_some_and(|it| {
                it.state == GroupState::Running
                    && it.hosts.as_ref().is_some_and(|hosts| records.can_move(hosts, members))
            });
            runs && is_possible(placement) && !records.is_placed(**group, placement)
        });
        // A group whose last move goes on comes later.
        let mut left = left.peekable();
        if left.peek().is_none() {
            return (moving == 0).then(|| self.end());
        }
        let (group, placement) =
            left.find(|(group, _)| records.get(**group).is_some_and(|it| !it.is_moving()))?;
        let record = records.get(*group)?;
        let placed = GroupRecord {
            hosts: Some(placement.hosts.clone()),
            leader: Some(placement.leader),
            settled: LogIndex::ZERO,
            ..record.clone()
        };
        Some(self.unless_replaced(records.replacement(*group, &placed)))
    }

    /// An operator may begin another plan while a step is on its way. That plan does not count on the step.
    fn unless_replaced(&self, step: PutIfUnchanged) -> Command {
        step.only_if_kept(KEY.into(), self.begun).command()
    }
}

#[cfg(test)]
mod tests;
