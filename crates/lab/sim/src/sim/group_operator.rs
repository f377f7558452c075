//! Creates, deletes and moves groups during the fault phase, by what any store knows; and brings groups to the hosts
//! that their records name, as their leaders do.

use super::{Checked, Sim, index_of};
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::time::{MILLISECOND, SECOND};
use crate::violation::{Property, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_catalog::{
    Copies, GroupRecord, GroupRecords, GroupState, REPLICAS, Replicas, RunningPlan, Step,
    WantedMember, keeps_copies, next_step, set_away, set_draining,
};
use synod_consensus::{Change, GroupId, Membership, StoreId};
use synod_group::Consensus;
use synod_mvcc::{Command, Txn};

/// Longest time between two acts, in microseconds.
const MANAGE_EVERY: u64 = 600 * MILLISECOND;
/// Time after which a group is given up that is still being founded, in microseconds.
const FOUNDING_MAX: u64 = 4 * SECOND;
/// After so long, the replicas of a store that does not run are recreated elsewhere.
const REPAIR_AFTER: Duration = Duration::from_secs(3);
/// One group in this many has a replica on every store.
const EVERYWHERE_ODDS: u64 = 4;
/// In the runs that change the number of copies, one act in this many does.
const COPIES_ODDS: u64 = 10;

impl Sim {
    /// Performs an act, and schedules the next one.
    pub(super) fn manage_groups(&mut self) -> Checked {
        let next = self.now.plus(self.operator.between(1, MANAGE_EVERY));
        self.schedule.add(next, Event::ManageGroups);
        let members: Vec<StoreIndex> = self.members(GroupId::META).into_iter().collect();
        let place = *self.operator.pick(&members);
        if !self.is_up(place) {
            return Ok(());
        }
        let records = self.group_records(place)?;
        self.check_moves(&records)?;
        self.give_up_foundings(place, &records)?;
        if let Some((_, change)) = records.forget_one() {
            self.change_records(place, &change.command())?;
        }
        self.note_absences(place, &records)?;
        self.carry_out_plan(place, &records)?;
        self.change_copies(place, &records)?;
        if !self.faults_active {
            return self.end_draining(place, &records);
        }
        if self.operator.one_in(4) {
            return self.plan(place, &records);
        }
        let is_alive = |(_, record): &(GroupId, &GroupRecord)| record.state != GroupState::Deleted;
        let alive: Vec<GroupId> = records.iter().filter(is_alive).map(|(group, _)| group).collect();
        let creates = alive.len() < self.scenario.created_groups && self.operator.one_in(2);
        if creates || alive.is_empty() {
            return self.create_group(place, &records);
        }
        let group = *self.operator.pick(&alive);
        if self.operator.one_in(5) {
            let delete = records.delete(group).expect("it is not deleted");
            return self.change_records(place, &delete);
        }
        self.move_group(place, &records, group)
    }

    fn give_up_foundings(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        let founding = |record: &GroupRecord| matches!(record.state, GroupState::Founding { .. });
        let founding = records.iter().filter(|(_, record)| founding(record));
        for (group, _) in founding {
            let since = *self.created.founding_since.entry(group).or_insert(self.now);
            if self.now > since.plus(FOUNDING_MAX)
                && let Some(delete) = records.delete(group)
            {
                self.change_records(place, &delete)?;
            }
        }
        Ok(())
    }

    /// Returns the stores of the cluster that are not lost, and those of them that run.
    fn cluster(&self) -> (BTreeSet<StoreId>, BTreeSet<StoreId>) {
        let (members, lost) = (self.members(GroupId::META), self.lost());
        let members = members.into_iter().map(|place| self.stores[place].id);
        let members: BTreeSet<StoreId> = members.filter(|store| !lost.contains(store)).collect();
        let up = members.iter().copied().filter(|store| self.is_up(index_of(*store))).collect();
        (members, up)
    }

    fn create_group(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        let (members, up) = self.cluster();
        let everywhere = self.operator.one_in(EVERYWHERE_ODDS);
        let replicas = if everywhere { Replicas::Everywhere } else { Replicas::Few };
        let Ok(new) = records.create(replicas, members.len(), &up) else { return Ok(()) };
        let mut command = new.change.command();
        if self.scenario.setup_fault == SetupFault::CreateBlindly
            && let Command::Txn(Txn { compares, .. }) = &mut command
        {
            compares.clear();
        }
        self.change_records(place, &command)
    }

    /// Switches between three and five copies in a quarter of the runs, and lets the groups follow.
    fn change_copies(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        if self.scenario.seed % 4 == 2 && self.faults_active && self.operator.one_in(COPIES_ODDS) {
            let copies = *self.operator.pick(&[Copies::Three, Copies::Five, Copies::Five]);
            self.change_records(place, &copies.command())?;
        }
        let (members, up) = self.cluster();
        records.next_resize(&members, &up).map_or(Ok(()), |step| self.change_records(place, &step))
    }

    /// Notes who is away, if this store leads group 0.
    fn note_absences(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        if !self.leads(place, GroupId::META) {
            self.created.absences.remove(&place);
            return Ok(());
        }
        let ((members, up), now) = (self.cluster(), self.stores[place].now(self.now));
        let absences = self.created.absences.entry(place).or_default();
        let reached = |store| up.contains(&store);
        let seen = absences.see(now, &members, &reached, records.places(), REPAIR_AFTER);
        match seen {
            Some((store, is_away)) => self.change_records(place, &set_away(store, is_away)),
            None => Ok(()),
        }
    }

    /// Plans where groups should be, perhaps without some store.
    fn plan(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        let (members, _) = self.cluster();
        let store = *self.operator.pick(&members.iter().copied().collect::<Vec<_>>());
        let drains = records.places().is_draining(store);
        if drains || self.operator.one_in(3) {
            return self.change_records(place, &set_draining(store, !drains));
        }
        match records.plan(&members) {
            Ok(plan) => self.change_records(place, &plan.begin(records)),
            // Too many stores drain or are away.
            Err(_) => Ok(()),
        }
    }

    /// Lets the stores that drain have groups again: a group waits for as many hosts as it should have.
    fn end_draining(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        let (members, _) = self.cluster();
        match members.iter().find(|store| records.places().is_draining(**store)) {
            Some(store) => self.change_records(place, &set_draining(*store, false)),
            None => Ok(()),
        }
    }

    fn carry_out_plan(&mut self, place: StoreIndex, records: &GroupRecords) -> Checked {
        let Some(meta) = self.member(place, GroupId::META) else { return Ok(()) };
        let plan = RunningPlan::read(&meta.published).map_err(|it| self.broken(it.to_string()))?;
        let (members, _) = self.cluster();
        match plan.and_then(|plan| plan.next_step(records, &members)) {
            Some(step) => self.change_records(place, &step),
            None => Ok(()),
        }
    }

    /// Checks that no group has got other hosts while it was on its way, except for one that is gone or away.
    fn check_moves(&mut self, records: &GroupRecords) -> Checked {
        if records.revision() <= self.created.newest.revision() {
            return Ok(());
        }
        let (members, _) = self.cluster();
        let before = std::mem::replace(&mut self.created.newest, records.clone());
        let is_there = |host: &StoreId| members.contains(host) && !records.places().is_away(*host);
        let turned = before.iter().find(|(group, old)| {
            let hosts = old.hosts.iter().flatten();
            let new = records.get(*group).filter(|new| new.state == GroupState::Running);
            old.is_moving()
                && hosts.clone().count() >= REPLICAS
                && hosts.clone().all(is_there)
                && new.is_some_and(|new| new.is_moving() && new.hosts != old.hosts)
        });
        match turned {
            Some((group, old)) => {
                let detail =
                    format!("{group:?} was on its way to {:?}, and moves again", old.hosts);
                Err(Violation { property: Property::OneMove, at: self.now, detail })
            }
            None => Ok(()),
        }
    }

    /// Gives one of a group's replicas to another store.
    fn move_group(&mut self, place: StoreIndex, records: &GroupRecords, group: GroupId) -> Checked {
        let twice = self.scenario.setup_fault == SetupFault::MoveTwice;
        let record = records.get(group).filter(|record| twice || !record.is_moving());
        let Some(record) = record else { return Ok(()) };
        let Some(hosts) = record.hosts.as_ref().filter(|_| record.state == GroupState::Running)
        else {
            return Ok(());
        };
        let others: Vec<StoreId> = self.cluster().0.difference(hosts).copied().collect();
        if others.is_empty() || hosts.is_empty() {
            return Ok(());
        }
        let mut hosts: Vec<StoreId> = hosts.iter().copied().collect();
        let moved = self.operator.below(hosts.len() as u64) as usize;
        hosts[moved] = *self.operator.pick(&others);
        let moved = record.with_hosts(hosts.into_iter().collect());
        self.change_records(place, &records.replace(group, &moved))
    }

    /// Takes the next step of a group that a store leads. The store's copy of group 0 is current.
    pub(super) fn step_group(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        let records = self.group_records(place)?;
        let Some(record) = records.get(group).filter(|it| it.state == GroupState::Running) else {
            return Ok(());
        };
        if !self.leads(place, group) {
            return Ok(());
        }
        let Some(member) = self.member(place, group) else { return Ok(()) };
        let replica = member.group().replica();
        let (membership, settled_at) = (replica.membership().clone(), replica.settled_at());
        let (members, up) = self.cluster();
        let in_group = membership.stores().collect();
        if let Some(repair) = records.repair(group, &members, &up, &in_group) {
            return self.change_records(place, &repair);
        }
        let wanted = wanted(record, &members);
        let reachable = |store| up.contains(&store);
        let needed =
            |store| !keeps_copies(&members, wanted.len(), &membership.voters, store, &reachable);
        let mut step = next_step(&wanted, &membership, &reachable, &needed);
        let unwanted = membership.voters.iter().find(|it| !wanted.contains_key(it));
        if self.scenario.setup_fault == SetupFault::RemoveFirst
            && !membership.is_joint()
            && let Some(unwanted) = unwanted
        {
            step = Step::Change(Change::Remove(*unwanted));
        }
        match step {
            Step::Change(change) if self.prudent(group, &membership, change) => {
                self.check_copies(&membership, change, wanted.len(), (&members, &up))?;
                self.change_membership(place, group, change)
            }
            Step::Settled if record.is_moving() => match settled_at {
                Some(settled) => {
                    let moved = GroupRecord { settled, ..record.clone() };
                    self.change_records(place, &records.replace(group, &moved))
                }
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }
}

impl Sim {
    /// Checks that a store which works, and stays in the cluster, gives up its copy only if there are enough others.
    fn check_copies(
        &self,
        membership: &Membership,
        change: Change,
        hosts: usize,
        (members, up): (&BTreeSet<StoreId>, &BTreeSet<StoreId>),
    ) -> Checked {
        let Change::Remove(store) = change else { return Ok(()) };
        let voters = &membership.voters;
        let left = voters.iter().filter(|it| **it != store && up.contains(it)).count();
        let gives_up = voters.contains(&store) && members.contains(&store) && up.contains(&store);
        if !gives_up || left >= hosts.max(REPLICAS).min(members.len()) {
            return Ok(());
        }
        let detail = format!("{store:?} gives up its copy, and {left} of {membership:?} are left");
        Err(Violation { property: Property::Copies, at: self.now, detail })
    }
}

/// Returns the stores that should have a replica. `members` are those of the cluster.
pub(crate) fn wanted(
    record: &GroupRecord,
    members: &BTreeSet<StoreId>,
) -> BTreeMap<StoreId, WantedMember> {
    let is_host = |store: &&StoreId| record.hosts.as_ref().is_none_or(|it| it.contains(store));
    let member = WantedMember { is_learner: false, has_joined: true };
    members.iter().filter(is_host).map(|store| (*store, member)).collect()
}
