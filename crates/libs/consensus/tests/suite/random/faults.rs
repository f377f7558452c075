//! Fault injection: network partitions, crashes, pauses, stalled disks; at any time, or just after
//! a critical event.

use super::{Checked, World};
use std::collections::BTreeSet;
use synod_consensus::{Membership, StoreId};

/// A pause of a process or a disk: up to four election timeouts.
const PAUSE_MICROS: u64 = 2_000_000;
/// A delayed fault happens within this many steps after the event that caused it: some hundred
/// milliseconds.
const SCHEDULED_FAULT_STEPS_MAX: u64 = 40;
/// In one of so many steps with requests, a store that is down starts again.
const RESTARTS_ONE_IN: u64 = 8;
/// One of so many changes of the network restores all links.
const MENDS_ONE_IN: u64 = 4;

/// A fault that happens after some steps.
pub(crate) struct ScheduledFault {
    steps: u64,
    /// The store that it affects.
    store: u64,
}

fn bits<'a>(stores: impl IntoIterator<Item = &'a StoreId>) -> u64 {
    stores.into_iter().fold(0, |bits, store| bits | 1 << store.0)
}

impl World {
    /// Injects a fault, or repairs one, or does nothing.
    pub(crate) fn inject_fault(&mut self) -> Checked {
        let store = self.anyone();
        if self.store(store).replica.is_none() && self.rng.one_in(RESTARTS_ONE_IN) {
            self.start(store)?;
        }
        // A quarter of all steps have requests and faults: one percent of those is one every two
        // seconds.
        let (at, plan) = (self.rng.below(100), &self.plan);
        let (cuts, crashes) = (plan.cuts, plan.crashes);
        let (pauses, stalls) = (plan.pauses, plan.stalls);
        let until_micros = self.now_micros + self.rng.below(PAUSE_MICROS);
        match at {
            _ if at < cuts => self.cut(),
            _ if at < cuts + crashes => {
                let leader = self.leader().filter(|_| self.rng.one_in(2));
                self.crash(leader.unwrap_or(store));
            }
            _ if at < cuts + crashes + pauses => {
                self.store(store).paused_until_micros = until_micros;
            }
            _ if at < cuts + crashes + pauses + stalls => {
                let leader = self.leader().filter(|_| self.rng.one_in(2));
                self.store(leader.unwrap_or(store)).stalled_until_micros = until_micros;
            }
            _ => {}
        }
        Ok(())
    }

    /// Changes which stores reach each other.
    fn cut(&mut self) {
        if self.plan.cuts_leaders {
            self.network.mend();
            let leader = self.leader().filter(|_| self.rng.one_in(2));
            let other = self.anyone();
            return match leader {
                Some(leader) if self.rng.one_in(3) => self.network.mute(leader),
                Some(leader) if self.rng.one_in(3) => self.network.sever(leader, other),
                Some(leader) => self.cut_off(leader),
                None => {}
            };
        }
        if self.rng.one_in(MENDS_ONE_IN) {
            return self.network.mend();
        }
        let some = self.rng.below(1 << 16);
        let one = 1 << self.anyone();
        match self.rng.below(8) {
            0 | 1 => self.network.part(some),
            2 => self.network.isolate(one),
            3 => self.network.deafen(one),
            4 => {
                self.network.part(some);
                self.network.bridge(one);
            }
            5 => {
                // One store stays behind while the others go on without it.
                self.network.mend();
                self.network.isolate(one);
            }
            _ => {
                if let Some(leader) = self.leader() {
                    self.cut_off(leader);
                }
            }
        }
    }

    /// Cuts a store, usually the leader, off from most of the voters.
    fn cut_off(&mut self, leader: u64) {
        let Some(replica) = &self.store(leader).replica else { return };
        let Membership { voters, outgoing, learners, .. } = replica.membership().clone();
        let new: BTreeSet<StoreId> = voters.difference(&outgoing).copied().collect();
        let old: BTreeSet<StoreId> = outgoing.difference(&voters).copied().collect();
        let other = self.anyone();
        let (itself, one) = (1 << leader, 1 << other);
        match self.rng.below(10) {
            0 => self.network.part(itself),
            6 | 7 => self.network.mute(leader),
            8 | 9 => self.network.sever(leader, other),
            1 => self.network.part(itself | one),
            2 => self.network.part(itself | bits(&learners)),
            3 => self.network.part(itself | bits(&new) | bits(&learners)),
            4 => self.network.part(itself | bits(&old)),
            _ => self.network.deafen(itself),
        }
    }

    /// Schedules a fault, because a critical event just happened.
    pub(crate) fn schedule_fault(&mut self, store: u64) {
        if self.scheduled_fault.is_none() && self.rng.one_in(self.plan.scheduled_faults_one_in) {
            let steps = 1 + self.rng.below(SCHEDULED_FAULT_STEPS_MAX);
            self.scheduled_fault = Some(ScheduledFault { steps, store });
        }
    }

    /// Injects the scheduled fault when it is due.
    pub(crate) fn inject_scheduled_fault(&mut self) -> Checked {
        let Some(scheduled_fault) = &mut self.scheduled_fault else { return Ok(()) };
        scheduled_fault.steps -= 1;
        if scheduled_fault.steps > 0 {
            return Ok(());
        }
        let store = scheduled_fault.store;
        self.scheduled_fault = None;
        let leader = self.leader().filter(|_| self.rng.one_in(2)).unwrap_or(store);
        let until_micros = self.now_micros + self.rng.below(PAUSE_MICROS);
        match self.rng.below(6) {
            0 | 1 => self.crash(leader),
            2 => self.store(leader).paused_until_micros = until_micros,
            _ => self.cut_off(leader),
        }
        Ok(())
    }

    /// Repairs everything and stops injecting faults.
    pub(crate) fn heal(&mut self) -> Checked {
        self.plan.heal();
        self.scheduled_fault = None;
        self.network.mend();
        for store in self.everyone() {
            let place = self.store(store);
            (place.paused_until_micros, place.stalled_until_micros) = (0, 0);
            if place.replica.is_none() {
                self.start(store)?;
            }
        }
        Ok(())
    }
}
