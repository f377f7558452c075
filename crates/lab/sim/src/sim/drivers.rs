//! Drives the tasks of `synod-transaction`. They run in the process of a store, and end with it.

use super::{Checked, Sim, Waiting};
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::plan::Plan;
use crate::schedule::Event;
use crate::transaction_history::Requester;
use std::collections::BTreeMap;
use synod_consensus::{GroupId, Instant};
use synod_group::{Input, Proposal};
use synod_transaction::{
    Answer, Config, Effect, IntentResolution, Lost, Machine, Outcome, Pause, Rejection, Request,
    Response as TaskResponse, SWEEP_INTERVAL, Snapshots, Sweeper, Tag, Task,
};

/// Client index of the requests that tasks send.
const DRIVER: usize = usize::MAX;

/// A task, and what it is for.
pub(super) enum Work {
    /// Commits the request with this index, or asks for the outcome of its id.
    Commit(Task<Outcome>, usize),
    /// Carries out the read with this index, as the first step of a plan.
    Read(Task<Snapshots>, usize, Plan),
    /// Resolves an intent, which this operation of a client may have met.
    Resolve(Task<IntentResolution>, Option<usize>),
    /// Removes what transactions have left.
    Sweep(Task<()>),
    /// Ends a change of rights.
    Drain(Task<IntentResolution>),
    /// Begins a backup.
    Pause(Task<Pause>),
    /// Ends a backup.
    Resume(Task<Vec<GroupId>>),
    /// Works for a procedure of tables, and tells it the outcome itself.
    Awaited(Box<dyn super::tables::Awaited>, Requester),
}

/// The outcome of a [`Work`] of the same name; `None` if it died without one.
enum Ended {
    Commit(Option<Outcome>, usize),
    Read(Option<Snapshots>, usize, Plan),
    Resolve(Option<IntentResolution>, Option<usize>),
    Sweep,
    Awaited,
    Drain(Option<IntentResolution>),
    Pause(Option<Pause>),
    Resume(Option<Vec<GroupId>>),
}

impl Work {
    fn machine(&mut self) -> &mut dyn Machine {
        match self {
            Self::Commit(task, _) => task,
            Self::Read(task, ..) => task,
            Self::Resolve(task, _) | Self::Drain(task) => task,
            Self::Sweep(task) => task,
            Self::Pause(task) => task,
            Self::Resume(task) => task,
            Self::Awaited(task, _) => task.machine(),
        }
    }

    /// Commits and reads have their outcome before they have cleaned up.
    fn has_outcome(&mut self) -> bool {
        match self {
            Self::Commit(task, _) => task.outcome().is_some(),
            Self::Read(task, ..) => task.outcome().is_some(),
            Self::Awaited(task, _) => task.report(),
            _ => self.machine().is_done(),
        }
    }

    fn ended(&self) -> Ended {
        match self {
            Self::Commit(task, commit) => Ended::Commit(task.outcome().copied(), *commit),
            Self::Read(task, read, plan) => {
                Ended::Read(task.outcome().cloned(), *read, plan.clone())
            }
            Self::Resolve(task, operation) => Ended::Resolve(task.outcome().copied(), *operation),
            Self::Sweep(_) => Ended::Sweep,
            Self::Awaited(..) => Ended::Awaited,
            Self::Drain(task) => Ended::Drain(task.outcome().copied()),
            Self::Pause(task) => Ended::Pause(task.outcome().cloned()),
            Self::Resume(task) => Ended::Resume(task.outcome().cloned()),
        }
    }

    fn requester(&self) -> Requester {
        match self {
            Self::Commit(_, commit) => Requester::Commit(*commit),
            Self::Read(_, read, _) => Requester::Read(*read),
            Self::Awaited(_, requester) => *requester,
            _ => Requester::Node,
        }
    }
}

/// A running task.
pub(super) struct Driver {
    work: Work,
    /// The transactor that waits for the outcome.
    pub(super) client: Option<usize>,
    has_reported: bool,
    /// When the task must be ticked, by the clock of tasks.
    due: Instant,
    /// The task does nothing before this time, by the clock of its store.
    pub(super) paused_until: Instant,
}

impl Driver {
    /// When the task must be ticked, by the clock of its store.
    fn next_timeout(&self, skipped: u64) -> Instant {
        Instant(self.due.0.saturating_sub(skipped)).max(self.paused_until)
    }
}

/// What a process does about transactions.
#[derive(Default)]
pub(crate) struct Tasks {
    pub(super) drivers: BTreeMap<u64, Driver>,
    /// One for each group that the store leads.
    sweepers: BTreeMap<GroupId, Sweeper>,
    /// Number of effects that are held back.
    pub(super) delayed: usize,
}

impl Tasks {
    /// When to tick next, by the clock of the store. That of tasks is ahead by `skipped`.
    pub(super) fn next_timeout(&self, skipped: u64) -> Option<Instant> {
        self.drivers.values().map(|driver| driver.next_timeout(skipped)).min()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.drivers.is_empty() && self.delayed == 0
    }
}

/// An effect, and the task that waits for its answer.
#[derive(Clone, Debug)]
pub struct TaskEffect {
    pub(super) driver: u64,
    pub(super) requester: Requester,
    pub(super) effect: Effect,
}

impl Sim {
    /// Returns the time that the tasks of a store see.
    fn task_time(&self, place: StoreIndex) -> Instant {
        Instant(self.stores[place].now(self.now).0 + self.step_faults.skipped)
    }

    pub(super) fn tasks(&mut self, place: StoreIndex) -> Option<&mut Tasks> {
        self.stores[place].process.as_mut().map(|process| &mut process.tasks)
    }

    pub(super) fn driver(&mut self, place: StoreIndex, id: u64) -> Option<&mut Driver> {
        self.tasks(place)?.drivers.get_mut(&id)
    }

    /// Returns a store for a task; `None` if the one that was drawn is down.
    pub(super) fn place_for_task(&mut self) -> Option<StoreIndex> {
        let place = self.choices.below(self.stores.len() as u64) as StoreIndex;
        self.is_up(place).then_some(place)
    }

    /// Starts a task on a running store. `start` gets the settings, a seed and the time.
    pub(super) fn begin_task(
        &mut self,
        place: StoreIndex,
        client: Option<usize>,
        start: impl FnOnce(Config, u64, Instant) -> Work,
    ) -> Checked {
        let (seed, now) = (self.choices.next(), self.task_time(place));
        let work = start(self.scenario.transaction_config(), seed, now);
        self.add_driver(place, client, work)
    }

    fn add_driver(&mut self, place: StoreIndex, client: Option<usize>, work: Work) -> Checked {
        self.next_driver += 1;
        let (id, due, paused_until) = (self.next_driver, Instant::NEVER, Instant(0));
        let Some(tasks) = self.tasks(place) else { return Ok(()) };
        tasks.drivers.insert(id, Driver { work, client, has_reported: false, due, paused_until });
        self.drive(place, id)
    }

    pub(super) fn sweep_later(&mut self, place: StoreIndex) {
        let store = &self.stores[place];
        let at = store.clock.when(store.now(self.now).after(SWEEP_INTERVAL));
        self.schedule.add(at, Event::Sweep(place, store.incarnation));
    }

    /// Lets a store look for what transactions have left in the groups that it leads.
    pub(super) fn sweep(&mut self, place: StoreIndex) -> Checked {
        self.sweep_later(place);
        self.scenario.key_groups().try_for_each(|group| self.sweep_group(place, group))
    }

    fn sweep_group(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        let sweeps = self.leads(place, group) && !self.knows_deleted(place, group);
        let (config, now) = (self.scenario.transaction_config(), self.task_time(place));
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        if !sweeps {
            process.tasks.sweepers.remove(&group);
            return Ok(());
        }
        let reader = process.member(group).published.clone();
        let sweeper = process.tasks.sweepers.entry(group).or_default();
        match sweeper.look(config, || self.choices.next(), now, (group, &reader)) {
            Ok(Some(task)) => self.add_driver(place, None, Work::Sweep(task)),
            Ok(None) => Ok(()),
            Err(fatal) => Err(self.broken(fatal.to_string())),
        }
    }

    /// Passes an answer to a task, once that is not paused.
    pub(super) fn answered(&mut self, place: StoreIndex, id: u64, answer: Answer) -> Checked {
        let (now, clock) = (self.task_time(place), self.stores[place].clock);
        let Some(driver) = self.driver(place, id) else { return Ok(()) };
        let resumes = clock.when(driver.paused_until);
        if resumes > self.now {
            let incarnation = self.stores[place].incarnation;
            self.schedule.add(resumes, Event::Answered { place, incarnation, driver: id, answer });
            return Ok(());
        }
        self.driver(place, id).expect("it was just there").work.machine().handle(now, answer);
        self.drive(place, id)
    }

    /// Ticks all tasks of a store that are due.
    pub(super) fn tick_drivers(&mut self, place: StoreIndex) -> Checked {
        let (now, skipped) = (self.stores[place].now(self.now), self.step_faults.skipped);
        let time = self.task_time(place);
        let Some(tasks) = self.tasks(place) else { return Ok(()) };
        let mut due = Vec::new();
        for (id, driver) in &mut tasks.drivers {
            if driver.next_timeout(skipped) <= now {
                driver.work.machine().tick(time);
                due.push(*id);
            }
        }
        due.into_iter().try_for_each(|id| self.drive(place, id))
    }

    /// Reports the outcome of a task, carries out its effects, and removes it if it is done.
    fn drive(&mut self, place: StoreIndex, id: u64) -> Checked {
        let Some(driver) = self.driver(place, id) else { return Ok(()) };
        let (requester, machine) = (driver.work.requester(), driver.work.machine());
        let (effects, is_done) = (machine.take_effects(), machine.is_done());
        driver.due = machine.next_timeout();
        if !driver.has_reported && driver.work.has_outcome() {
            driver.has_reported = true;
            let (ended, client) = (driver.work.ended(), driver.client.take());
            self.task_ended(place, client, ended)?;
        }
        for effect in effects {
            self.take_step(place, TaskEffect { driver: id, requester, effect })?;
        }
        if is_done {
            self.stop_driver(place, id)?;
        }
        self.set_timer(place);
        Ok(())
    }

    /// Removes a task, done or not.
    pub(super) fn stop_driver(&mut self, place: StoreIndex, id: u64) -> Checked {
        let driver = self.tasks(place).and_then(|tasks| tasks.drivers.remove(&id));
        driver.map_or(Ok(()), |driver| self.driver_stopped(place, &driver))
    }

    /// Tells those who waited for the tasks of a store that it went down.
    pub(super) fn tasks_died(&mut self, place: StoreIndex, tasks: &Tasks) -> Checked {
        self.readers_disconnected(place);
        tasks.drivers.values().try_for_each(|driver| self.driver_stopped(place, driver))
    }

    fn driver_stopped(&mut self, place: StoreIndex, driver: &Driver) -> Checked {
        if driver.has_reported {
            return Ok(());
        }
        self.task_ended(place, driver.client, driver.work.ended())
    }

    fn task_ended(&mut self, place: StoreIndex, client: Option<usize>, ended: Ended) -> Checked {
        match ended {
            Ended::Read(Some(Ok(snapshots)), read, plan) => {
                return self.snapshot_ended(client, place, read, snapshots, plan);
            }
            Ended::Resolve(Some(_), Some(operation)) => {
                return self.repeat_request(place, operation);
            }
            Ended::Resolve(None, Some(operation)) => self.client_later(operation),
            Ended::Commit(outcome, commit) => self.commit_ended(commit, outcome),
            Ended::Drain(resolution) => self.drained(resolution),
            Ended::Pause(pause) => self.paused(pause),
            Ended::Resume(lasted) => self.resumed(lasted.unwrap_or_default()),
            Ended::Read(..) | Ended::Resolve(_, None) | Ended::Sweep | Ended::Awaited => {}
        }
        self.transactor_later(client);
        Ok(())
    }

    /// Carries out an effect on a running store.
    pub(super) fn carry_effect(&mut self, place: StoreIndex, effect: TaskEffect) -> Checked {
        let TaskEffect { driver, requester, effect: Effect { tag, group, request } } = effect;
        if let Some(response) = self.local_response(place, group, &request)? {
            self.answer_driver(place, driver, tag, response);
            return Ok(());
        }
        let (client_request, payload) = match request {
            Request::Propose(command, check) => {
                let payload = command.encode_checked(check);
                (ClientRequest::Command { command, origin: None }, Some(payload))
            }
            Request::Query(query) => (ClientRequest::Query(query), None),
        };
        let operation = self.history.invoke(DRIVER, group, client_request, self.now);
        self.transaction_history.note(requester, operation);
        let (request, timeout) = (self.number(), self.scenario.transactions.answer_timeout);
        let deadline = self.stores[place].now(self.now).after(timeout);
        self.waiting.insert((place, request), Waiting::Driver { driver, tag, operation });
        match payload {
            Some(payload) => {
                self.propose(place, group, Proposal::new(request, payload, deadline), operation)
            }
            None => self.input(place, group, Input::Read { request, deadline }),
        }
    }

    /// Returns the response to a request that a store does not pass on to the group.
    fn local_response(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        request: &Request,
    ) -> Result<Option<TaskResponse>, crate::Violation> {
        if self.knows_deleted(place, group) {
            return Ok(Some(TaskResponse::Lost(Lost::Rejected(Rejection::NoSuchGroup))));
        }
        match (request, self.member(place, group)) {
            (Request::Query(query), Some(member)) if !query.needs_confirmation() => {
                let response = query.answer(&member.published);
                response.map(Some).map_err(|fatal| self.broken(fatal.to_string()))
            }
            _ => Ok(None),
        }
    }

    /// Schedules the answer to a request of a task.
    pub(super) fn answer_driver(
        &mut self,
        place: StoreIndex,
        driver: u64,
        tag: Tag,
        response: TaskResponse,
    ) {
        let (incarnation, answer) = (self.stores[place].incarnation, Answer { tag, response });
        self.schedule.add(self.now, Event::Answered { place, incarnation, driver, answer });
    }
}

/// Returns what a task learns of the response to its request.
pub(super) fn task_response(response: Response) -> TaskResponse {
    match response {
        Response::Applied { applied, .. } => TaskResponse::Applied(applied),
        Response::Queried { response, .. } => response,
        Response::Ended(synod_group::Outcome::Refused(_)) => TaskResponse::Lost(Lost::Refused),
        _ => TaskResponse::Lost(Lost::Unknown),
    }
}
