//! What stores do about groups that are created during the run. As on a node, the records in group 0 say what a
//! store has to do, and `synod-catalog` decides.

use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::random::Random;
use crate::reference_log::ReferenceLog;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::store::Change;
use crate::time::{MILLISECOND, Micros};
use crate::violation::Violation;
use crate::workload::RequestGenerator;
use std::collections::{BTreeMap, BTreeSet};
use synod_catalog::{
    Absences, Duty, GroupRecord, GroupRecords, GroupState, Holding, LeftGroup, first_record,
    new_log,
};
use synod_consensus::{GroupId, LogIndex, SnapshotMeta};
use synod_group::{Consensus, Input, Outcome, Proposal, UnknownReason};
use synod_mvcc::Command;
use synod_storage::Record;
use synod_transaction::Hosts;

/// Longest time between two looks of a store at the records, in microseconds.
const FOLLOW_EVERY: u64 = 300 * MILLISECOND;

/// What is known about groups that were created.
#[derive(Debug, Default)]
pub(crate) struct CreatedGroups {
    /// Those that any store has left, because they were deleted.
    pub(super) disbanding: BTreeSet<GroupId>,
    /// When each group was first seen that was being founded.
    pub(super) founding_since: BTreeMap<GroupId, Micros>,
    /// The hosts that a client may still ask, and its requests so far, which all ask for the same.
    pub(super) asking: BTreeMap<usize, (Hosts, Vec<usize>)>,
    /// Requests that were sent more than once.
    pub(super) repeated: Vec<Vec<usize>>,
    /// How long the log of each running group was when a store last began to host it.
    pub(super) begun_at: BTreeMap<(GroupId, StoreIndex), LogIndex>,
    /// The newest records that were seen.
    pub(super) newest: GroupRecords,
    /// What each store of group 0 knows of silent ones, if it leads.
    pub(super) absences: BTreeMap<StoreIndex, Absences>,
}

impl Sim {
    pub(super) fn follow_groups_later(&mut self, place: StoreIndex, within: u64) {
        let at = self.now.plus(self.operator.between(1, within));
        self.schedule.add(at, Event::FollowGroups(place, self.stores[place].incarnation));
    }

    /// Does what the records ask of a store, and prepares the next step of the groups that it leads.
    pub(super) fn follow_groups(&mut self, place: StoreIndex) -> Checked {
        self.follow_groups_later(place, FOLLOW_EVERY);
        let records = self.group_records(place)?.with_forgotten(self.hosted(place));
        for (group, record) in records.iter() {
            self.follow_record(place, &records, (group, record))?;
        }
        let led = self.hosted(place).into_iter().filter(|group| *group >= GroupId::FIRST_CREATED);
        let led: Vec<GroupId> = led.filter(|group| self.leads(place, *group)).collect();
        for group in led {
            let request = self.number();
            let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
            self.waiting.insert((place, request), Waiting::GroupLeader { group });
            self.input(place, GroupId::META, Input::Read { request, deadline })?;
        }
        Ok(())
    }

    /// Returns the records as a store knows them.
    pub(super) fn group_records(&mut self, place: StoreIndex) -> Result<GroupRecords, Violation> {
        let Some(meta) = self.member(place, GroupId::META) else {
            return Ok(GroupRecords::default());
        };
        GroupRecords::read(&meta.published).map_err(|it| self.broken(it.to_string()))
    }

    fn follow_record(
        &mut self,
        place: StoreIndex,
        records: &GroupRecords,
        (group, record): (GroupId, &GroupRecord),
    ) -> Checked {
        let store = self.stores[place].id;
        let Some(holding) = self.holding(place, group) else { return Ok(()) };
        match record.duty(store, holding) {
            Duty::Nothing => Ok(()),
            Duty::Begin => {
                self.note_created(group, record.first());
                // Clients wait for the founders, who need no data.
                if record.state == GroupState::Running {
                    let length = self.reference_logs[&group].last();
                    self.created.begun_at.insert((group, place), length);
                }
                let process = self.stores[place].process.as_ref();
                let left = process.and_then(|process| process.left.get(&group).copied());
                self.counters.moved_back += u64::from(left.is_some());
                let log = new_log(record.first(), left);
                let records = vec![first_record(group, &log)];
                let returns = left.map_or(0, |left| left.departures);
                self.change_group(place, group, Change::Host(log, returns), records);
                Ok(())
            }
            Duty::Confirm => match record.confirmed_by(store) {
                Some(confirmed) => self.change_records(place, &records.replace(group, &confirmed)),
                None => Ok(()),
            },
            Duty::Leave(removed) => self.leave_group(place, group, removed),
            Duty::Stop => {
                let detail = format!("the log of store {} has lost {group:?}", place + 1);
                Err(self.broken(detail))
            }
        }
    }

    /// Returns what a store has of a group; `None` while that changes.
    fn holding(&self, place: StoreIndex, group: GroupId) -> Option<Holding> {
        let process = self.stores[place].process.as_ref()?;
        if process.changing.contains_key(&group) {
            return None;
        }
        if process.members.contains_key(&group) {
            return Some(Holding::Replica);
        }
        Some(process.left.get(&group).map_or(Holding::Nothing, LeftGroup::holding))
    }

    /// Prepares the checks of a group when its first store begins to host it.
    fn note_created(&mut self, group: GroupId, first: SnapshotMeta) {
        if self.reference_logs.contains_key(&group) {
            return;
        }
        self.reference_logs.insert(group, ReferenceLog::bootstrapped(first.membership));
        let random = Random::new(self.scenario.seed).split(&format!("workload of {}", group.0));
        self.workloads.insert(group, RequestGenerator::new(random, None));
    }

    /// Sends a command to group 0 that takes effect only if its condition holds.
    pub(super) fn change_records(&mut self, place: StoreIndex, command: &Command) -> Checked {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        self.waiting.insert((place, request), Waiting::Nobody);
        let proposal = Proposal::new(request, command.encode(), deadline);
        self.input(place, GroupId::META, Input::Propose(vec![proposal]))
    }

    /// Carries out a change once these records are durable.
    fn change_group(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        change: Change,
        records: Vec<Record>,
    ) {
        let Some(process) = &mut self.stores[place].process else { return };
        process.changing.insert(group, change);
        process.group_records.push((group, records));
        self.start_sync(place);
    }

    /// Hosts a group, or forgets it, now that the records of that are durable.
    pub(super) fn group_changed(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        let Some(change) = process.changing.remove(&group) else { return Ok(()) };
        let log = match change {
            Change::Host(log, returns) => (log, returns),
            Change::Leave(left) => {
                process.left.insert(group, left);
                self.stores[place].group_engines.remove(&group);
                return Ok(());
            }
        };
        process.left.remove(&group);
        let (scenario, now) = (&self.scenario, self.now);
        let opened = self.stores[place].open_member(scenario, group, log, now);
        let member = opened.map_err(|fatal| self.broken(fatal.to_string()))?;
        if let Some(process) = &mut self.stores[place].process {
            process.members.insert(group, member);
        }
        self.pump(place, group)
    }

    /// Gives up a replica, unless the group has added the store again after it was `removed`. Its requests end, and the log
    /// keeps its promises.
    fn leave_group(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        removed: Option<LogIndex>,
    ) -> Checked {
        let now = self.stores[place].now(self.now);
        let hastily = self.scenario.setup_fault == SetupFault::LeaveHastily;
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        let is_needed = |index| {
            let member = process.members.get(&group);
            !hastily && member.is_some_and(|it| it.group().replica().is_member_after(index))
        };
        if removed.is_some_and(is_needed) {
            return Ok(());
        }
        let Some(mut member) = process.members.remove(&group) else { return Ok(()) };
        member.handle(now, Input::PersistFailed);
        let effects = member.take_effects();
        let replica = member.group().replica();
        let end = SnapshotMeta {
            index: member.keyspace.applied(),
            ballot: replica.promised(),
            membership: replica.membership().clone(),
        };
        let left = LeftGroup {
            promised: replica.promised(),
            generation: member.generation,
            removed_before: member.group().removed_before(removed),
            departures: member.group().returns() + 1,
        };
        let reference_log = self.reference_logs.get_mut(&group).expect("it had a member");
        reference_log.went_down(self.stores[place].id, replica.promised_on_disk());
        self.reached = self.reached.and(member.coverage_marks());
        self.recordings.extend(member.take_recording());
        self.written.remove(&(place, group));
        self.counted_in.remove(&(place, group));
        self.stores[place].disk_state.durable.remove(&group);
        if removed.is_some() {
            self.counters.moved_out += 1;
        } else {
            self.counters.groups_deleted += u64::from(self.created.disbanding.insert(group));
        }
        self.change_group(place, group, Change::Leave(left), left.records(group, end));
        for (request, outcome) in effects.outcomes {
            self.outcome(place, group, request, outcome)?;
        }
        for (request, answer) in effects.answers {
            self.answer(place, request, answer)?;
        }
        let unanswered = member.queue.iter().filter_map(|committed| committed.request);
        let stopped = Response::Ended(Outcome::Unknown(UnknownReason::Stopped));
        unanswered
            .collect::<Vec<_>>()
            .into_iter()
            .try_for_each(|request| self.end(place, request, stopped.clone()))
    }

    /// Returns whether a group loses its members because it was deleted. Its quorums mean nothing any more.
    pub(super) fn is_disbanding(&self, group: GroupId) -> bool {
        self.created.disbanding.contains(&group)
    }
}
