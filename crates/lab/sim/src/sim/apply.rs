//! The state machines of simulated stores: committed entries are applied one by one, and then
//! published to readers. Each group of a store has its own delays, some of them long. Periodically,
//! the engine is flushed and garbage-collected, and log segments are reclaimed.

use super::{
    APPLY_BYTES, APPLY_QUEUE_MAX, Checked, GARBAGE_COLLECTION_EVENTS, REQUEST_TIMEOUT, Sim, Waiting,
};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::scenario::{Scenario, SetupFault};
use crate::schedule::Event;
use crate::violation::Violation;
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_group::{Consensus, Input, Proposal};
use synod_mvcc::{Command, Fatal, Put};
use synod_storage::Engine;

impl Sim {
    pub(super) fn take_committed(
        &mut self,
        place: StoreIndex,
        group: GroupId,
    ) -> Result<bool, Violation> {
        let (now, store) = (self.now, self.stores[place].id);
        let Some(member) = self.member(place, group) else { return Ok(false) };
        if member.queue.len() >= APPLY_QUEUE_MAX {
            return Ok(false);
        }
        let committed = member.take_committed(APPLY_BYTES);
        let took = !committed.is_empty();
        let under = member.group().replica().soft_state().ballot;
        let entries: Vec<_> = committed.iter().map(|it| it.entry.clone()).collect();
        member.queue.extend(committed);
        entries.iter().for_each(|entry| self.copies.emitted(place, &entry.payload));
        let reference_log =
            self.reference_logs.get_mut(&group).expect("every group has a reference log");
        for entry in entries {
            reference_log.hand_out(store, &entry, under, now)?;
        }
        self.apply_later(place, group);
        Ok(took)
    }

    pub(super) fn apply_later(&mut self, place: StoreIndex, group: GroupId) {
        let delay = self.random.between(1, self.scenario.apply_max);
        if self.member(place, group).is_none_or(|it| it.applying || it.queue.is_empty()) {
            return;
        }
        let long_delay = self.draw_long_apply();
        let member = self.member(place, group).expect("it has entries");
        (member.applying, member.is_applying_long) = (true, long_delay.is_some());
        let at = self.now.plus(long_delay.unwrap_or(delay));
        self.schedule.add(at, Event::Apply(place, self.stores[place].incarnation, group));
    }

    /// Returns how long the next entry takes to apply, in microseconds, if it is a long one. It ends with the fault phase.
    fn draw_long_apply(&mut self) -> Option<u64> {
        let Scenario { long_apply_odds, long_apply: (min, max), fault_phase, .. } = self.scenario;
        let left = fault_phase.saturating_sub(self.now.0);
        let is_long = long_apply_odds > 0 && left > 0 && self.random.one_in(long_apply_odds);
        is_long.then(|| self.random.between(min, max).min(left))
    }

    fn has_long_apply(&self, place: StoreIndex) -> bool {
        let process = self.stores[place].process.as_ref();
        process.is_some_and(|process| process.members.values().any(|it| it.is_applying_long))
    }

    pub(super) fn apply_one(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        let clock_now = self.stores[place].now(self.now);
        let runs_older_release =
            self.scenario.setup_fault == SetupFault::NewerCommands && place == 0;
        let publishes_first = self.scenario.setup_fault == SetupFault::PublishBeforeApply;
        let Some(member) = self.member(place, group) else { return Ok(()) };
        (member.applying, member.is_applying_long) = (false, false);
        let Some(mut committed) = member.queue.pop_front() else { return Ok(()) };
        if runs_older_release {
            committed.entry.payload = as_older_release_reads(committed.entry.payload);
        }
        let too_early = publishes_first.then(|| member.keyspace.reader());
        let applied = match member.keyspace.apply(&committed.entry) {
            Ok(applied) => applied,
            Err(fatal) => return self.apply_failed(place, &fatal),
        };
        member.published = too_early.unwrap_or_else(|| member.keyspace.reader());
        self.counters.applied_beside_long += u64::from(self.has_long_apply(place));
        let index = committed.entry.index;
        if let Some(applied) = applied {
            if self.scenario.users > 0 && group == GroupId::DEFAULT {
                let judged = self.judge_user_write(&committed.entry, &applied);
                self.unless_muted(judged)?;
            }
            if self.scenario.tree_clients > 0 && group == GroupId::DEFAULT {
                self.on_tree_applied(place, &committed.entry, &applied)?;
            }
            let own = committed.request.is_some_and(|request| self.is_keepers(place, request));
            let member = self.member(place, group).expect("it has just applied");
            let kept = member.keeper.applied(clock_now, &applied, own, || member.keyspace.reader());
            kept.map_err(|fatal| self.broken(fatal.to_string()))?;
            if let Some(workload) = self.workloads.get_mut(&group) {
                workload.seen = workload.seen.max(applied.revision);
            }
            if let Some(request) = committed.request {
                self.end(place, request, Response::Applied { index, applied })?;
            }
        }
        if let Some(member) = self.member(place, group) {
            member.keeper.applied_through(clock_now, index);
        }
        self.note_caught_up(place);
        self.apply_later(place, group);
        self.progressed(place, group, Input::Applied(index))?;
        self.poll_watchers(place)?;
        if group == GroupId::DEFAULT { self.notify_lock_clients(place) } else { Ok(()) }
    }

    /// Stops a node that cannot apply an entry. An operator starts it again.
    fn apply_failed(&mut self, place: StoreIndex, fatal: &Fatal) -> Checked {
        self.unless_muted(Err(self.broken(fatal.to_string())))?;
        self.crash(place)
    }

    pub(super) fn maintain(&mut self, place: StoreIndex) -> Checked {
        let store = &mut self.stores[place];
        let flushed = store.engines().try_for_each(Engine::flush);
        flushed.map_err(|error| self.broken(error.to_string()))?;
        for group in self.hosted(place) {
            let Some(member) = self.member(place, group) else { return Ok(()) };
            let collected = member.keyspace.collect_garbage(GARBAGE_COLLECTION_EVENTS);
            let counted = member.keyspace.count_keys(GARBAGE_COLLECTION_EVENTS);
            member.published = member.keyspace.reader();
            let applied = member.keyspace.applied();
            collected.map_err(|fatal| self.broken(fatal.to_string()))?;
            counted.map_err(|fatal| self.broken(fatal.to_string()))?;
            self.input(place, group, Input::Flushed(applied))?;
        }
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        match process.log.reclaim() {
            Ok(reclaimed) => self.counters.segments_reclaimed += reclaimed.segments,
            Err(error) => return self.log_failed(place, &error.to_string()),
        }
        self.maintain_later(place);
        if self.random.one_in(8) { self.write_meta(place) } else { Ok(()) }
    }

    /// Writes to the meta group, as nodes do. That group is idle otherwise, so its entries keep old
    /// log segments from being reclaimed.
    pub(super) fn write_meta(&mut self, place: StoreIndex) -> Checked {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        let key = Bytes::from(format!("node/{place}"));
        let value = Bytes::from(format!("{:?}", self.now));
        let put = Put { key, value, ..Put::default() };
        let payload = Command::Put(put).encode();
        self.waiting.insert((place, request), Waiting::Nobody);
        self.input(
            place,
            GroupId::META,
            Input::Propose(vec![Proposal::new(request, payload, deadline)]),
        )
    }

    pub(super) fn maintain_later(&mut self, place: StoreIndex) {
        let every = self.scenario.flush_every;
        let at = self.now.plus(self.random.between(every / 2, every * 3 / 2));
        let incarnation = self.stores[place].incarnation;
        self.schedule.add(at, Event::Maintain(place, incarnation));
    }
}

/// Returns a command as an older release reads it. That release knows everything but transactions,
/// whose first byte is a later version.
fn as_older_release_reads(payload: Bytes) -> Bytes {
    match Command::decode(payload.clone()) {
        Ok(Command::Txn(_)) => {
            let mut payload = payload.to_vec();
            payload[0] += 1;
            payload.into()
        }
        _ => payload,
    }
}
