//! The log of a simulated store. Writes that arrive during a sync are synced together with the next
//! one. A sync takes simulated time.

use super::{Checked, Sim};
use crate::network::StoreIndex;
use crate::schedule::Event;
use crate::violation::{Property, Violation};
use std::collections::BTreeSet;
use synod_consensus::{GroupId, LogRead};
use synod_group::{Input, RequestId};

/// One log read in this many is refused.
const LOG_READS_PER_FAILURE: u64 = 8;

impl Sim {
    pub(super) fn start_sync(&mut self, place: StoreIndex) {
        let now = self.stores[place].now(self.now);
        let Some(process) = &mut self.stores[place].process else { return };
        if process.begin_sync(now) {
            self.counters.syncs += 1;
            let took = self.random.between(20, self.scenario.sync_max) * self.slowness(place);
            let incarnation = self.stores[place].incarnation;
            self.schedule.add(self.now.plus(took), Event::Synced(place, incarnation));
        }
    }

    pub(super) fn synced(&mut self, place: StoreIndex) -> Checked {
        let stalled_until = self.stores[place].disk_state.stalled_until;
        if stalled_until > self.now {
            let incarnation = self.stores[place].incarnation;
            self.schedule.add(stalled_until, Event::Synced(place, incarnation));
            return Ok(());
        }
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        let Some(batch) = process.syncing.take() else { return Ok(()) };
        let sync = || process.log.sync().err().map(|error| error.to_string());
        if let Some(why) = batch.failed.or_else(sync) {
            return self.log_failed(place, &why);
        }
        let synced = process.log.stats().position;
        let disk_state = &mut self.stores[place].disk_state;
        if synced > disk_state.synced {
            // The batch that ends there names the end of the previous sync.
            disk_state.confirmed = std::mem::replace(&mut disk_state.synced, synced);
        }
        let store = self.stores[place].id;
        for (group, index, origin) in batch.entries {
            let reference_log = self.reference_logs.get_mut(&group).expect("every group has one");
            reference_log.note_held(store, index, origin);
        }
        for (group, ballot) in batch.promises {
            let reference_log = self.reference_logs.get_mut(&group).expect("every group has one");
            reference_log.note_promised(store, ballot);
        }
        for (group, outgoing) in batch.responses {
            self.send(place, group, &outgoing);
        }
        for (group, upto) in batch.upto {
            self.progressed(place, group, Input::Persisted(upto))?;
        }
        batch.changed.into_iter().try_for_each(|group| self.group_changed(place, group))?;
        self.start_sync(place);
        Ok(())
    }

    /// Schedules the end of a log read, which takes as long as a sync.
    pub(super) fn read_log_later(&mut self, place: StoreIndex, group: GroupId, read: LogRead) {
        self.counters.log_reads += 1;
        let took = self.random.between(20, self.scenario.sync_max) * self.slowness(place);
        let event = Event::LogRead(place, self.stores[place].incarnation, group, read);
        self.schedule.add(self.now.plus(took), event);
    }

    /// Ends a log read. Some are refused, as by a host that is overloaded.
    pub(super) fn log_read(&mut self, place: StoreIndex, group: GroupId, read: LogRead) -> Checked {
        let busy = self.random.one_in(LOG_READS_PER_FAILURE);
        let Some(process) = &self.stores[place].process else { return Ok(()) };
        if !process.members.contains_key(&group) {
            return Ok(());
        }
        match process.log.read(group, read.from, read.upto, read.bytes_max) {
            Ok(entries) => {
                let entries = entries.filter(|_| !busy);
                self.input(place, group, Input::LogRead { id: read.id, entries })
            }
            Err(error) => self.log_failed(place, &error.to_string()),
        }
    }

    /// Stops a node whose disk failed. An operator starts it again. Every pending request receives
    /// an outcome, as far as it is known.
    pub(super) fn log_failed(&mut self, place: StoreIndex, why: &str) -> Checked {
        if !self.may_fail(place) {
            return Err(self.broken(format!("store {} cannot write its log: {why}", place + 1)));
        }
        for group in self.hosted(place) {
            let now = self.stores[place].now(self.now);
            if let Some(member) = self.member(place, group) {
                member.handle(now, Input::PersistFailed);
                let effects = member.take_effects();
                for (request, outcome) in effects.outcomes {
                    self.outcome(place, group, request, outcome)?;
                }
                for (request, answer) in effects.answers {
                    self.answer(place, request, answer)?;
                }
            }
        }
        self.check_fates(place)?;
        self.crash(place)
    }

    /// Returns whether an injected fault may cause the store's disk to fail.
    fn may_fail(&self, place: StoreIndex) -> bool {
        let faults = self.scenario.faults;
        let store = &self.stores[place];
        faults.failed_sync
            || faults.full_disk
            || store.disk_state.is_damaged
            || store.disk.is_down()
    }

    /// Checks that a stopped node leaves no request without an outcome, except for committed
    /// entries that are not yet applied.
    fn check_fates(&self, place: StoreIndex) -> Checked {
        let Some(process) = &self.stores[place].process else { return Ok(()) };
        let queued: BTreeSet<RequestId> = process
            .members
            .values()
            .flat_map(|member| member.queue.iter().filter_map(|it| it.request))
            .collect();
        let waits =
            |(at, request): &&(StoreIndex, RequestId)| *at == place && !queued.contains(request);
        let Some(left) = self.waiting.keys().find(waits) else { return Ok(()) };
        let waiting = &self.waiting[left];
        let detail = format!("store {} has stopped without an outcome for {waiting:?}", place + 1);
        Err(Violation { property: Property::ProposalFate, at: self.now, detail })
    }
}
