//! Stores that lose power, and start again.

use super::{Checked, Sim, Waiting};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::store::{StartError, Store};
use synod_group::Consensus;
use synod_storage::{CrashPolicy, MemoryEngine};

impl Sim {
    /// Cuts the power of a store. Unsynced data is lost, torn or kept, as the seed decides.
    ///
    /// # Errors
    /// Returns the first property that is violated as a result.
    pub fn crash(&mut self, place: StoreIndex) -> Checked {
        let Some(mut process) = self.stores[place].process.take() else { return Ok(()) };
        self.counters.crashes += 1;
        let id = self.stores[place].id;
        self.counted_in.retain(|(at, _), _| *at != place);
        let now = self.stores[place].now(self.now);
        for (group, member) in &mut process.members {
            // The checks below compare what is on the disk, not what the group knows of it.
            member.report_progress(now);
            let replica = member.group().replica();
            self.stores[place].disk_state.durable.insert(*group, replica.durable());
            let durable = member.group().replica().promised_on_disk();
            self.reference_logs.get_mut(group).expect("every group has one").went_down(id, durable);
            self.reached = self.reached.and(member.coverage_marks());
            self.recordings.extend(member.take_recording());
        }
        let policies = [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random];
        let policy = *self.random.pick(&policies);
        let store = &mut self.stores[place];
        store.disk.crash(policy);
        store.engines().for_each(MemoryEngine::crash);
        store.timer_at = None;
        self.written.retain(|(at, _), _| *at != place);
        self.disconnect_clients(place)?;
        self.tasks_died(place, &process.tasks)?;
        if self.scenario.setup_fault == SetupFault::WipeFirstDisk && place == 0 {
            self.wipe(place);
        }
        let down = self.random.between(10_000, 800_000);
        self.schedule.add(self.now.plus(down), Event::Restart(place));
        Ok(())
    }

    /// Disconnects all clients and watchers of a store.
    pub(super) fn disconnect_clients(&mut self, place: StoreIndex) -> Checked {
        let gone: Vec<_> = self.waiting.keys().filter(|(at, _)| *at == place).copied().collect();
        for key in gone {
            match self.waiting.remove(&key) {
                Some(Waiting::Client { operation }) => {
                    self.history.end(operation, Response::ConnectionLost, self.now);
                    if !self.asks_another_host(operation, &Response::ConnectionLost)? {
                        self.client_later(operation);
                    }
                }
                Some(
                    Waiting::Transactor { operation }
                    | Waiting::Driver { operation, .. }
                    | Waiting::Streams(_, Some(operation)),
                ) => {
                    self.history.end(operation, Response::ConnectionLost, self.now);
                }
                Some(Waiting::LockClient { operation, lock_client, turn }) => {
                    self.history.end(operation, Response::ConnectionLost, self.now);
                    self.on_lock_client_response(
                        lock_client,
                        turn,
                        operation,
                        &Response::ConnectionLost,
                    )?;
                }
                Some(Waiting::User { user, began }) => {
                    self.on_user_response(place, (user, began), &Response::ConnectionLost)?;
                }
                Some(Waiting::Administrator(step)) => {
                    self.on_administrator_response(place, step, &Response::ConnectionLost)?;
                }
                Some(Waiting::RightsRequired) => self.on_rights_required(&Response::ConnectionLost),
                _ => {}
            }
        }
        for watcher in &mut self.watchers {
            if watcher.place() == Some(place) {
                watcher.disconnect();
            }
        }
        self.disconnect_lock_clients(place);
        Ok(())
    }

    /// Erases the disk of a store that is down: a fault in the test setup.
    pub(crate) fn wipe(&mut self, place: StoreIndex) {
        let store = &mut self.stores[place];
        let (id, clock, incarnation) = (store.id, store.clock, store.incarnation);
        *store = Store::new(id, self.scenario.seed, clock);
        store.incarnation = incarnation;
    }

    /// Schedules another start of a store whose disk lost power or was full during the start.
    fn start_failed(&mut self, place: StoreIndex, why: &str) -> Checked {
        let (down, full) = {
            let disk = &self.stores[place].disk;
            (disk.is_down(), disk.capacity_bytes().is_some())
        };
        if !down && !full {
            return Err(self.broken(format!("store {} cannot start: {why}", place + 1)));
        }
        self.stores[place].disk.crash(CrashPolicy::Random);
        self.schedule.add(self.now.plus(if full { 50_000 } else { 1_000 }), Event::Restart(place));
        Ok(())
    }

    /// Checks that everything that was durable when a store went down is still there.
    fn check_kept(&self, place: StoreIndex) -> Checked {
        let store = &self.stores[place];
        let Some(process) = &store.process else { return Ok(()) };
        for (group, durable) in &store.disk_state.durable {
            let Some(member) = process.members.get(group) else {
                return Err(self.broken(format!("store {} has lost {group:?}", place + 1)));
            };
            let last = member.group().replica().last_index();
            if last < *durable {
                let detail = format!(
                    "store {} had durably stored {durable} of group {}, and starts with {last}",
                    place + 1,
                    group.0
                );
                return Err(self.broken(detail));
            }
        }
        Ok(())
    }

    pub(super) fn restart(&mut self, place: StoreIndex) -> Checked {
        if self.is_up(place) || self.stores[place].is_lost {
            return Ok(());
        }
        if let Some((at, operation)) = self.scenario.crash_at
            && at == place
        {
            self.stores[place].disk.crash_at_operation(operation);
            self.scenario.crash_at = None;
        }
        match self.stores[place].start(&self.scenario, self.now) {
            Ok(()) => {}
            Err(StartError::Disk(why)) => return self.start_failed(place, &why),
            Err(StartError::Refused(_)) if self.stores[place].disk_state.is_damaged => {
                self.counters.refused += 1;
                self.stores[place].is_lost = true;
                return Ok(());
            }
            Err(StartError::Refused(why) | StartError::Wrong(why)) => {
                return Err(self.broken(format!("store {} cannot start: {why}", place + 1)));
            }
        }
        self.stores[place].disk_state.is_damaged = false;
        self.check_kept(place)?;
        self.maintain_later(place);
        if self.scenario.has_transactions() {
            self.sweep_later(place);
        }
        if self.scenario.created_groups > 0 {
            self.follow_groups_later(place, 1);
        }
        for group in self.hosted(place) {
            let applied = self.stores[place].process.as_ref().map(|it| it.applied(group));
            let committed = self.reference_logs[&group].last();
            if applied > Some(committed) {
                return Err(self.broken(format!("a store restarts with {applied:?} applied")));
            }
            self.check_partitions(place, group)?;
            self.pump(place, group)?;
        }
        Ok(())
    }
}
