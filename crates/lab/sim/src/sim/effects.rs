//! Carries out what a simulated store's groups ask for, checks each step, and sets the store's timer.

use super::{Checked, Sim, index_of};
use crate::member::Member;
use crate::network::StoreIndex;
use crate::schedule::Event;
use synod_consensus::{GroupId, Role};
use synod_group::{Consensus, GroupEffects, LogWrite, Outgoing, encode_message};
use synod_storage::Record;

impl Sim {
    /// Carries out the effects of a group until there are none left.
    pub(crate) fn pump(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        loop {
            self.propose_for_keeper(place, group)?;
            let now = self.stores[place].now(self.now);
            let Some(member) = self.member(place, group) else { return Ok(()) };
            if member.awaits_progress() {
                member.report_progress(now);
            }
            let mut effects = member.take_effects();
            // If the queue is full, the entries are taken when the next one was applied.
            let waits = std::mem::take(&mut effects.committed);
            let committed = waits && self.take_committed(place, group)?;
            if effects.is_empty() && !committed {
                // The group may have started to wait just now.
                let awaits = |member: &mut Member| member.awaits_progress();
                if self.member(place, group).is_some_and(awaits) {
                    continue;
                }
                break;
            }
            self.carry_out(place, group, effects)?;
            if !self.is_up(place) {
                return Ok(());
            }
        }
        self.observe(place, group)?;
        self.start_sync(place);
        self.set_timer(place);
        Ok(())
    }

    /// Reports the progress of a group's members to them, because the checks compare what their
    /// disks hold.
    fn report_progress(&mut self, group: GroupId) {
        for place in 0..self.stores.len() {
            let now = self.stores[place].now(self.now);
            if let Some(member) = self.member(place, group) {
                member.report_progress(now);
            }
        }
    }

    fn observe(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        self.report_progress(group);
        let Some(process) = &self.stores[place].process else { return Ok(()) };
        let Some(member) = process.members.get(&group) else { return Ok(()) };
        let ballot = member.group().replica().soft_state().ballot;
        let leads = member.group().replica().soft_state().role == Role::Leader;
        let reference_log =
            self.reference_logs.get_mut(&group).expect("every group has a reference log");
        let begins = leads && reference_log.led_since(ballot).is_none();
        let observed = reference_log.observe(member.group(), self.now);
        self.unless_muted(observed)?;
        if leads {
            let elected = if begins { self.check_election(place, group) } else { Ok(()) };
            self.unless_muted(elected)?;
            let durable = self.check_commits(place, group);
            self.unless_muted(durable)?;
        }
        Ok(())
    }

    fn carry_out(&mut self, place: StoreIndex, group: GroupId, effects: GroupEffects) -> Checked {
        if let Some(soft_state) = effects.soft_state {
            let leads = soft_state.role == Role::Leader;
            if group != GroupId::META
                && let Some(member) = self.member(place, group)
            {
                member.keeper.leadership(leads.then_some(soft_state.ballot));
                self.counters.leaders += u64::from(leads && group == GroupId::DEFAULT);
                if leads {
                    self.crash_leader_later(place);
                }
            }
        }
        self.copies.emitted_effects(place, &effects);
        for outgoing in effects.messages {
            self.send(place, group, &outgoing);
        }
        for write in effects.writes {
            self.count_write(place, group, &write);
            if let Some(process) = &mut self.stores[place].process {
                process.log_queue.push((group, write));
            }
        }
        for read in effects.log_reads {
            self.read_log_later(place, group, read);
        }
        for (request, outcome) in effects.outcomes {
            self.outcome(place, group, request, outcome)?;
        }
        for (request, answer) in effects.answers {
            self.answer(place, request, answer)?;
        }
        for effect in effects.snapshots {
            self.snapshot_effect(place, group, effect)?;
        }
        for evaluate in effects.evaluate {
            self.evaluate(place, group, evaluate);
        }
        Ok(())
    }

    fn count_write(&mut self, place: StoreIndex, group: GroupId, write: &LogWrite) {
        let last = self.written.entry((place, group)).or_default();
        for record in &write.records {
            match record {
                Record::Truncate(_, from) => {
                    self.counters.cuts += 1;
                    *last = from.previous();
                }
                Record::Install(_, meta, _) => *last = meta.index,
                Record::Entries(_, entries) => {
                    let reference_log =
                        self.reference_logs.get_mut(&group).expect("every group has one");
                    entries
                        .iter()
                        .for_each(|entry| reference_log.membership_tracker.written(entry));
                    self.counters.overwrites += u64::from(entries[0].index <= *last);
                    *last = entries[entries.len() - 1].index.max(*last);
                }
                Record::HardState(..) | Record::Compact(..) | Record::RemovedBefore(..) => {}
            }
        }
    }

    pub(super) fn send(&mut self, place: StoreIndex, group: GroupId, outgoing: &Outgoing) {
        let to = index_of(outgoing.to);
        self.counters.sent += 1;
        let bytes = encode_message(&outgoing.message);
        self.counters.sent_bytes += bytes.len() as u64;
        self.extend_trace(&bytes);
        if self.is_down(group) {
            return;
        }
        for at in self.network.arrivals(self.now, place, to) {
            let bytes = bytes.clone();
            self.schedule.add(at, Event::Deliver { to, from: place, group, bytes });
        }
    }

    pub(super) fn set_timer(&mut self, place: StoreIndex) {
        let store = &mut self.stores[place];
        let Some(process) = &store.process else { return };
        let timers = process
            .members
            .values()
            .map(|member| member.group().next_timeout().min(member.keeper.next_timeout()));
        let tasks = process.tasks.next_timeout(self.step_faults.skipped);
        let Some(due) = timers.chain(tasks).min() else { return };
        let at = store.clock.when(due).max(self.now.plus(1));
        if store.timer_at.is_none_or(|known| at < known || known <= self.now) {
            store.timer_at = Some(at);
            self.schedule.add(at, Event::Timer(place));
        }
    }
}
