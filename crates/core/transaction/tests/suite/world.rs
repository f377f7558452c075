//! Test host: key spaces as groups, and the tasks under test. Requests are carried out in any order; answers are
//! delivered in any order or lost; a proposal may be carried out long after its task has stopped waiting. Nothing is
//! carried out twice.

pub(crate) mod checks;
pub(crate) mod choose;
mod groups;
mod specs;

pub(crate) use groups::{DEFAULT, Groups, LEFT, RIGHT, THIRD, kind};
pub(crate) use specs::*;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::time::Duration;
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{RightsCheck, TransactionId};
use synod_transaction::{
    Answer, Config, DECISION_RETENTION, Effect, IntentResolution, Lost, Machine, Outcome,
    PAUSE_LEASE, Request, Response, SWEEP_INTERVAL, Snapshots, Spec, Sweeper, Task, Wanted,
};

/// More steps than any run of these tests needs: a task that is not done by then never ends.
const RUN_STEPS_MAX: usize = 20_000;

/// A task in the world. It keeps what the task has reported when that is stopped.
pub(crate) struct Handle<T> {
    pub(crate) actor: usize,
    task: Rc<RefCell<Task<T>>>,
}

impl<T: Clone> Handle<T> {
    /// What its client was told so far.
    pub(crate) fn told(&self) -> Option<T> {
        self.task.borrow().outcome().cloned()
    }

    #[track_caller]
    pub(crate) fn outcome(&self) -> T {
        self.told().expect("it has an outcome")
    }
}

struct Actor {
    /// `None` once it is done or stopped.
    machine: Option<Rc<RefCell<dyn Machine>>>,
    effects: usize,
    /// Each answer, with its time and the number of effects before it.
    inputs: Vec<(Answer, Instant, usize)>,
}

pub(crate) struct World {
    pub(crate) now: Instant,
    /// For the tasks that start from now on.
    pub(crate) config: Config,
    pub(crate) groups: Groups,
    /// Groups whose requests vanish.
    pub(crate) down: BTreeSet<GroupId>,
    /// Requests that were not carried out yet, with the index of their actor.
    pub(crate) asked: Vec<(usize, Effect)>,
    /// Answers that were not delivered yet.
    pub(crate) answers: Vec<(usize, Answer)>,
    /// Proposals whose actor has stopped waiting; they may still be carried out.
    pub(crate) late: Vec<Effect>,
    actors: Vec<Actor>,
    sweepers: BTreeMap<GroupId, Sweeper>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::of(&[LEFT, RIGHT])
    }

    /// A world of the default key space and these groups.
    pub(crate) fn of(groups: &[GroupId]) -> Self {
        Self {
            now: Instant(60_000_000),
            config: Config::default(),
            groups: Groups::new(groups),
            down: BTreeSet::new(),
            asked: Vec::new(),
            answers: Vec::new(),
            late: Vec::new(),
            actors: Vec::new(),
            sweepers: BTreeMap::new(),
        }
    }

    /// Starts a task, with the configuration, a seed of its own, and the time.
    pub(crate) fn start<T: 'static>(
        &mut self,
        start: impl FnOnce(Config, u64, Instant) -> Task<T>,
    ) -> Handle<T> {
        let actor = self.actors.len();
        let task = Rc::new(RefCell::new(start(self.config, actor as u64, self.now)));
        self.actors.push(Actor { machine: Some(task.clone()), effects: 0, inputs: Vec::new() });
        self.collect(actor);
        Handle { actor, task }
    }

    pub(crate) fn commit(&mut self, mut spec: Spec) -> Handle<Outcome> {
        spec.author.time_ms += (self.now.0 / 1000) as i64;
        self.start(|config, seed, now| synod_transaction::commit(config, seed, now, spec))
    }

    pub(crate) fn settle_id(&mut self, id: &str) -> Handle<Outcome> {
        let (id, check) = (synod_transaction::CommitId::new(id, None), RightsCheck::BY_NODE);
        self.start(|config, seed, now| synod_transaction::settle_id(config, seed, now, id, check))
    }

    pub(crate) fn resolve(
        &mut self,
        group: GroupId,
        id: TransactionId,
    ) -> Handle<IntentResolution> {
        self.start(|config, seed, now| synod_transaction::resolve(config, seed, now, group, id))
    }

    pub(crate) fn drain(&mut self, group: GroupId) -> Handle<IntentResolution> {
        self.start(|config, seed, now| synod_transaction::drain(config, seed, now, group))
    }

    /// Reads the same keys in each group.
    pub(crate) fn read(&mut self, groups: &[GroupId], keys: &[&str]) -> Handle<Snapshots> {
        let keys: Vec<_> = keys.iter().map(|key| bytes(key)).collect();
        let wanted = Wanted { keys, check: RightsCheck::BY_NODE };
        let wanted = groups.iter().map(|group| (*group, wanted.clone())).collect();
        self.start(|config, seed, now| synod_transaction::read(config, seed, now, wanted))
    }

    /// Lets the sweeper of a group look at it.
    pub(crate) fn sweep(&mut self, group: GroupId) {
        let (reader, seed) = (self.groups.reader(group), self.actors.len() as u64);
        let sweeper = self.sweepers.entry(group).or_default();
        if let Some(task) = sweeper.look(self.config, || seed, self.now, (group, &reader)).unwrap()
        {
            self.start(|_, _, _| task);
        }
    }

    /// The same for a sweeper whose clock jumps, so that everything is due.
    pub(crate) fn sweep_hastily(&mut self, group: GroupId) {
        let long_ago = Instant(self.now.0 - DECISION_RETENTION.max(PAUSE_LEASE).as_micros() as u64);
        let (mut sweeper, reader) = (Sweeper::default(), self.groups.reader(group));
        sweeper.look(self.config, || 0, long_ago, (group, &reader)).unwrap();
        self.sweepers.insert(group, sweeper);
        self.sweep(group);
    }

    pub(crate) fn actors(&self) -> usize {
        self.actors.len()
    }

    pub(crate) fn is_running(&self, actor: usize) -> bool {
        self.actors[actor].machine.is_some()
    }

    /// Carries out a request and queues its answer.
    pub(crate) fn carry_out(&mut self, index: usize) {
        let (actor, Effect { tag, group, request }) = self.asked.remove(index);
        let response = self.groups.perform(group, &request);
        self.answers.push((actor, Answer { tag, response }));
    }

    pub(crate) fn deliver(&mut self, index: usize) {
        let (index, answer) = self.answers.remove(index);
        let actor = &mut self.actors[index];
        if let Some(machine) = &actor.machine {
            actor.inputs.push((answer.clone(), self.now, actor.effects));
            machine.borrow_mut().handle(self.now, answer);
        }
        self.collect(index);
    }

    /// Carries out a request and delivers its answer at once.
    pub(crate) fn exchange(&mut self, index: usize) {
        self.carry_out(index);
        self.deliver(self.answers.len() - 1);
    }

    /// Answers a request without carrying it out, and returns it.
    pub(crate) fn fail(&mut self, index: usize, lost: Lost) -> Effect {
        let (actor, effect) = self.asked.remove(index);
        self.answers.push((actor, Answer { tag: effect.tag, response: Response::Lost(lost) }));
        self.deliver(self.answers.len() - 1);
        effect
    }

    /// Loses a request, so that its outcome is unknown. A proposal may still be carried out later.
    pub(crate) fn lose(&mut self, index: usize) {
        let effect = self.fail(index, Lost::Unknown);
        self.late.extend(Some(effect).filter(is_proposal));
    }

    /// Loses the answer of a request that was carried out.
    pub(crate) fn lose_answer(&mut self, index: usize) {
        self.answers[index].1.response = Response::Lost(Lost::Unknown);
        self.deliver(index);
    }

    /// Stops an actor. Its proposals may still be carried out.
    pub(crate) fn stop(&mut self, actor: usize) {
        self.actors[actor].machine = None;
        let own = self.asked.extract_if(.., |(owner, _)| *owner == actor);
        self.late.extend(own.map(|(_, effect)| effect).filter(is_proposal));
    }

    /// Starts a commit whose coordinator dies before it sends a request of this kind.
    pub(crate) fn abandon(&mut self, spec: Spec, before: &str) -> Handle<Outcome> {
        let commit = self.commit(spec);
        self.run_to(before);
        self.asked.retain(|(actor, _)| *actor != commit.actor);
        self.stop(commit.actor);
        commit
    }

    pub(crate) fn carry_out_late(&mut self, index: usize) {
        let Effect { group, request, .. } = self.late.remove(index);
        self.groups.perform(group, &request);
    }

    pub(crate) fn pass(&mut self, time: Duration) {
        self.now = self.now.after(time);
        for actor in 0..self.actors.len() {
            if let Some(machine) = &self.actors[actor].machine {
                machine.borrow_mut().tick(self.now);
                self.collect(actor);
            }
        }
    }

    /// Returns when the next actor has something to do.
    pub(crate) fn next_timeout(&self) -> Instant {
        let machines = self.actors.iter().filter_map(|actor| actor.machine.as_ref());
        machines.map(|machine| machine.borrow().next_timeout()).min().unwrap_or(Instant::NEVER)
    }

    /// Advances the time until an actor has something to do. Returns false if none ever will.
    pub(crate) fn pass_to_next_timeout(&mut self) -> bool {
        let next = self.next_timeout();
        if next != Instant::NEVER {
            self.pass(next.since(self.now));
        }
        next != Instant::NEVER
    }

    /// Delivers the oldest answer, or else answers the oldest request, or else advances the time. Returns false if all
    /// actors are done.
    pub(crate) fn step(&mut self) -> bool {
        if !self.answers.is_empty() {
            self.deliver(0);
        } else if !self.asked.is_empty() {
            self.exchange(0);
        } else {
            return self.pass_to_next_timeout();
        }
        true
    }

    /// Carries out and answers everything at once, until all actors are done. Returns how long that took.
    pub(crate) fn run_until_done(&mut self) -> Duration {
        let began = self.now;
        assert!((0..RUN_STEPS_MAX).any(|_| !self.step()), "an actor is never done");
        self.now.since(began)
    }

    /// Carries out and answers everything until a request of this kind is the oldest.
    #[track_caller]
    pub(crate) fn run_to(&mut self, wanted: &str) {
        while self.asked.first().is_none_or(|(_, effect)| kind(&effect.request) != wanted) {
            assert!(self.step(), "nobody asks to {wanted}");
        }
    }

    /// Carries out and answers everything for a time.
    pub(crate) fn run_for(&mut self, time: Duration) {
        let until = self.now.after(time);
        while !self.asked.is_empty() || self.next_timeout() <= until {
            self.step();
        }
        self.pass(until.since(self.now));
    }

    /// The same, while the leaders of the groups sweep.
    pub(crate) fn sweep_for(&mut self, time: Duration) {
        for _ in 0..time.as_micros() / SWEEP_INTERVAL.as_micros() {
            for group in self.groups.living() {
                if !self.down.contains(&group) {
                    self.sweep(group);
                }
            }
            self.run_for(SWEEP_INTERVAL);
        }
    }

    /// Ends all tasks and late proposals, each followed by sweepers without a fault. Fails if anything is left.
    pub(crate) fn clean_up(&mut self) -> Result<(), String> {
        self.run_until_done();
        self.config = Config { lease: Duration::ZERO, ..Config::default() };
        loop {
            // One round ends the intents, and the next removes the records.
            for _ in 0..2 {
                for group in self.groups.living() {
                    self.sweep_hastily(group);
                    self.run_until_done();
                }
            }
            checks::nothing_is_left(&self.groups)?;
            if self.late.is_empty() {
                return Ok(());
            }
            self.carry_out_late(0);
        }
    }

    /// Equal for worlds with the same future. A task is known by its inputs, whose order counts only if it has acted
    /// between them.
    pub(crate) fn fingerprint(&self) -> u64 {
        fn unordered<T: std::fmt::Debug>(items: &[T]) -> u64 {
            items.iter().map(|item| hash_of(format!("{item:?}"))).fold(0, u64::wrapping_add)
        }
        let of_actor = |Actor { machine, effects, inputs }: &Actor| {
            Some((machine.as_ref()?.borrow().next_timeout().0, *effects, unordered(inputs)))
        };
        let actors: Vec<_> = self.actors.iter().map(of_actor).collect();
        let late: Vec<_> = self.late.iter().map(|it| (it.group, &it.request)).collect();
        let queues = [unordered(&self.asked), unordered(&self.answers), unordered(&late)];
        hash_of((self.now.0, self.groups.fingerprint(), actors, queues))
    }

    fn collect(&mut self, index: usize) {
        let actor = &mut self.actors[index];
        let Some(machine) = &actor.machine else { return };
        let effects = machine.borrow_mut().take_effects();
        actor.effects += effects.len();
        let arriving = effects.into_iter().filter(|effect| !self.down.contains(&effect.group));
        self.asked.extend(arriving.map(|effect| (index, effect)));
        actor.machine.take_if(|machine| machine.borrow().is_done());
    }
}

pub(crate) fn is_proposal(effect: &Effect) -> bool {
    matches!(effect.request, Request::Propose(..))
}

pub(crate) fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
