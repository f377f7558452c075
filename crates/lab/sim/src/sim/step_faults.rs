//! Faults that happen between two steps of a commit or a read: to its task, to its next request, or
//! to the key space that gets this request.

use super::drivers::TaskEffect;
use super::{Checked, Sim};
use crate::network::StoreIndex;
use crate::scenario::Scenario;
use crate::schedule::Event;
use crate::time::{MILLISECOND, Micros, SECOND};
use crate::transaction_history::Requester;
use std::collections::BTreeMap;
use synod_consensus::GroupId;

/// How long the replicas of a key space cannot reach each other in an outage, in microseconds.
pub const OUTAGE: u64 = 4 * SECOND;
/// How much more time passes for tasks during an outage. Groups would send too many heartbeats.
const DAY: u64 = 24 * 3_600 * SECOND;
/// Stores learn of a deletion after up to twice this time. Until then they use the key space.
const DELETION_LAG: u64 = 30 * MILLISECOND;
/// The lengths of pauses and delays: about a commit, a lease, and a decision's retention.
const DELAYS_MAX: [u64; 4] = [20 * MILLISECOND, 300 * MILLISECOND, 2 * SECOND, 8 * SECOND];

/// What happens instead of, or before, the next request of a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepFault {
    /// The task ends.
    Death,
    /// Its store loses power.
    PowerLoss,
    /// The task does nothing for so many microseconds, and then goes on.
    Pause(u64),
    /// The request arrives so many microseconds late, while the task goes on.
    Delay(u64),
    /// The key space is down for a day: see [`OUTAGE`].
    Outage,
    /// The key space is deleted. In place of the default one, it is another.
    Deletion,
}

/// A fault for the coordinators of commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FaultAtStep {
    /// Number of requests that they send before.
    pub after_steps: u64,
    /// The fault.
    pub fault: StepFault,
}

/// The lasting effects of step faults.
#[derive(Debug, Default)]
pub(crate) struct StepFaults {
    /// The end of each group's last outage.
    pub(super) down_until: BTreeMap<GroupId, Micros>,
    /// How far the clocks of tasks are ahead of those of their stores, in microseconds.
    pub(super) skipped: u64,
}

impl Sim {
    /// Schedules the outage and the deletions of a run, in the second half of its fault phase.
    pub(super) fn plan_step_faults(&mut self) {
        let (kinds, phase) = (self.scenario.transaction_kinds, self.scenario.fault_phase);
        let deletions = std::iter::repeat_n(StepFault::Deletion, kinds.deletions);
        for fault in deletions.chain(kinds.outage.then_some(StepFault::Outage)) {
            let at = Micros(self.choices.between(phase / 2, phase * 3 / 4));
            let after_steps = self.choices.below(10);
            self.schedule.add(at, Event::PlanStepFault(FaultAtStep { after_steps, fault }));
        }
    }

    /// Carries out the effect of a task, unless a fault prevents or delays that.
    pub(super) fn take_step(&mut self, place: StoreIndex, effect: TaskEffect) -> Checked {
        if self.driver(place, effect.driver).is_none() {
            return Ok(());
        }
        let fault = self.draw_step_fault(effect.requester);
        if let Some(fault) = fault {
            self.counters.step_faults += 1;
            self.inject(place, &effect, fault)?;
        }
        let clock = self.stores[place].clock;
        let Some(driver) = self.driver(place, effect.driver) else { return Ok(()) };
        let resumes = clock.when(driver.paused_until);
        let at = match fault {
            Some(StepFault::Delay(micros)) => self.now.plus(micros).max(resumes),
            _ => resumes,
        };
        if at <= self.now {
            return self.carry_effect(place, effect);
        }
        self.tasks(place).expect("it has a driver").delayed += 1;
        self.schedule.add(at, Event::Delayed(place, self.stores[place].incarnation, effect));
        Ok(())
    }

    pub(super) fn carry_delayed(&mut self, place: StoreIndex, effect: TaskEffect) -> Checked {
        self.tasks(place).expect("the store runs").delayed -= 1;
        self.carry_effect(place, effect)
    }

    fn draw_step_fault(&mut self, requester: Requester) -> Option<StepFault> {
        if let (Requester::Commit(_), Some(planned)) = (requester, &mut self.fault_at_step) {
            match planned.after_steps.checked_sub(1) {
                Some(left) => planned.after_steps = left,
                None => return self.fault_at_step.take().map(|planned| planned.fault),
            }
        }
        let is_exposed = self.faults_active && requester != Requester::Node;
        if !is_exposed || !self.choices.one_in(self.scenario.transaction_kinds.step_fault_odds) {
            return None;
        }
        let longest = *self.choices.pick(&DELAYS_MAX);
        let micros = self.choices.between(longest / 2, longest);
        Some(match self.choices.below(8) {
            0 if self.scenario.faults.crash => StepFault::PowerLoss,
            0 | 1 => StepFault::Death,
            2..6 => StepFault::Pause(micros),
            _ => StepFault::Delay(micros),
        })
    }

    fn inject(&mut self, place: StoreIndex, effect: &TaskEffect, fault: StepFault) -> Checked {
        let (driver, group) = (effect.driver, effect.effect.group);
        match fault {
            StepFault::Death => return self.stop_driver(place, driver),
            StepFault::PowerLoss => {
                // Not at once: the store may be carrying out the effects of a group.
                self.schedule
                    .add(self.now, Event::LosePower(place, self.stores[place].incarnation));
                return self.stop_driver(place, driver);
            }
            StepFault::Pause(micros) => self.pause_driver(place, driver, micros),
            StepFault::Delay(_) => {}
            StepFault::Outage => {
                self.counters.outages += 1;
                self.step_faults.down_until.insert(group, self.now.plus(OUTAGE));
                self.schedule.add(self.now.plus(OUTAGE / 4), Event::SkipDay);
            }
            StepFault::Deletion => self.delete_key_space(group),
        }
        Ok(())
    }

    /// Its client does not wait.
    fn pause_driver(&mut self, place: StoreIndex, id: u64, micros: u64) {
        let until = self.stores[place].now(self.now.plus(micros));
        let Some(driver) = self.driver(place, id) else { return };
        driver.paused_until = until;
        let client = driver.client.take();
        self.transactor_later(client);
    }

    /// Its replicas stay, so that their logs can be checked, but get no more requests.
    fn delete_key_space(&mut self, group: GroupId) {
        let group = if group == GroupId::DEFAULT { Scenario::SECOND_GROUP } else { group };
        if self.key_spaces().len() > 2 && !self.is_deleted(group) {
            self.counters.groups_deleted += 1;
            self.transaction_history.deleted.insert(group, self.now);
        }
    }

    pub(super) fn skip_day(&mut self) {
        self.step_faults.skipped += DAY;
        (0..self.stores.len()).for_each(|place| self.set_timer(place));
    }

    /// Returns whether the messages of a group are lost.
    pub(super) fn is_down(&self, group: GroupId) -> bool {
        self.step_faults.down_until.get(&group).is_some_and(|until| self.now < *until)
    }

    pub(super) fn is_deleted(&self, group: GroupId) -> bool {
        self.transaction_history.deleted.contains_key(&group)
    }

    pub(super) fn knows_deleted(&self, place: StoreIndex, group: GroupId) -> bool {
        let lag = (self.scenario.seed ^ place as u64) % 3 * DELETION_LAG;
        self.transaction_history.deleted.get(&group).is_some_and(|at| at.plus(lag) <= self.now)
    }

    /// Returns the scenario's groups with keys that were not deleted, the default one first.
    pub(crate) fn key_spaces(&self) -> Vec<GroupId> {
        self.scenario.key_groups().filter(|group| !self.is_deleted(*group)).collect()
    }
}
