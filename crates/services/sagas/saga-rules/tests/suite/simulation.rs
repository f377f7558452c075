//! One transaction under seeded faults: leaders crash, several run at once on old states, and calls and commands are lost,
//! delayed and repeated. Afterwards all its steps must be in effect, or none.

use crate::common::{Group, definition, step};
use std::collections::BTreeSet;
use synod_mvcc::{Command, Reader};
use synod_random::SplitMix64;
use synod_saga_rules::{
    Call, Definition, Kind, Outcome, Request, Schedule, Status, StepState, Task, Transaction, store,
};

const GID: &str = "g";
const SEEDS: u64 = 1500;
const STEPS: usize = 4;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Fault {
    None,
    /// Services do whatever they are asked.
    NoBarrier,
    /// A saga that aborts compensates only the steps that have a result.
    OnlyResultsAreUndone,
    /// Commands take effect even if the transaction has changed meanwhile.
    NoCompare,
}

/// The database of one step.
#[derive(Default)]
struct Service {
    barrier: BTreeSet<&'static str>,
    /// Actions and tries, less their compensations and cancellations.
    effect: i32,
    confirmations: i32,
}

enum Message {
    /// A leader's call, on its way to the service.
    Call(usize, Call),
    /// The client's try of a branch.
    Try(usize),
    /// The outcome of a leader's task, which it has yet to commit.
    Result(usize, Task, Option<(Call, Outcome)>),
    Command(Command),
}

struct World {
    random: SplitMix64,
    fault: Fault,
    is_calm: bool,
    now_ms: u64,
    group: Group,
    /// The last one is the newest.
    states: Vec<Reader>,
    leaders: [Schedule; 2],
    network: Vec<Message>,
    definition: Definition,
    services: [Service; STEPS],
    /// How many of its requests the client has seen succeed.
    acknowledged: usize,
    /// Whether the local transaction of a message has committed, once that is decided.
    local_commit: Option<bool>,
}

impl World {
    fn new(seed: u64, fault: Fault) -> Self {
        let mut random = SplitMix64::new(seed);
        let kind = Kind::ALL[random.below(4) as usize];
        let mut definition = definition(kind, if kind.registers_steps() { 0 } else { STEPS });
        definition.query_url = "http://client/".into();
        definition.options.timeout_seconds = random.below(60) as u32;
        definition.options.retry_limit = random.below(3) as u32;
        definition.options.is_concurrent = !kind.registers_steps() && random.below(2) == 0;
        if kind == Kind::Saga && definition.options.is_concurrent {
            for (index, step) in definition.steps.iter_mut().enumerate() {
                step.after = (0..index).filter(|_| random.below(3) == 0).collect();
            }
        }
        let group = Group::new();
        let (states, (leaders, network, services)) = (vec![group.state()], Default::default());
        let (is_calm, now_ms, acknowledged, local_commit) = Default::default();
        Self {
            random,
            fault,
            is_calm,
            now_ms,
            group,
            states,
            leaders,
            network,
            definition,
            services,
            acknowledged,
            local_commit,
        }
    }

    fn happens(&mut self, one_in: u64) -> bool {
        !self.is_calm && self.random.below(one_in) == 0
    }

    fn read(&mut self) -> Option<store::Stored> {
        let age = if self.happens(3) { self.random.below(self.states.len() as u64) } else { 0 };
        store::read(self.states.iter().nth_back(age as usize).unwrap(), GID).unwrap()
    }

    fn current(&self) -> Option<Transaction> {
        store::read(&self.group.state(), GID).unwrap().map(|it| it.transaction)
    }

    fn propose(&mut self, before: Option<&store::Stored>, mut after: Transaction) {
        if self.fault == Fault::OnlyResultsAreUndone {
            let without_result =
                after.progress.steps.iter_mut().filter(|it| it.forward == StepState::Pending);
            without_result.for_each(|step| step.backward = StepState::Unneeded);
        }
        let Some(Command::Txn(mut txn)) = store::write(GID, before, &after) else { return };
        txn.compares.retain(|_| self.fault != Fault::NoCompare);
        self.network.push(Message::Command(Command::Txn(txn)));
    }

    /// The client repeats each request until the current state shows it. It submits once all tries have succeeded.
    fn run_client(&mut self) {
        let (kind, first) = (self.definition.kind, self.definition.clone());
        let request = match (kind, self.acknowledged) {
            (Kind::Saga, 0) => Request::Submit(first),
            (Kind::Saga, _) if self.happens(40) => Request::Undo("operator".into()),
            (Kind::Saga, _) => return,
            (_, 0) => Request::Prepare(first),
            (Kind::Message, _) if *self.local_commit.get_or_insert(self.random.below(4) > 0) => {
                Request::Submit(first)
            }
            (Kind::Message, _) => Request::Abort(kind, String::new()),
            (_, count @ ..=STEPS) => Request::Register(kind, step(count - 1)),
            _ if self.services.iter().all(|it| it.barrier.contains("done")) => {
                Request::Submit(first)
            }
            _ if self.happens(10) => Request::Abort(kind, String::new()),
            _ => return,
        };
        let before = self.read();
        let Ok(after) = request.decide(before.as_ref().map(|it| &it.transaction), self.now_ms)
        else {
            return;
        };
        if self.current().as_ref() == Some(&after) {
            if let Request::Register(..) = request {
                self.network.push(Message::Try(self.acknowledged - 1));
            }
            self.acknowledged += 1;
        }
        self.propose(before.as_ref(), after);
    }

    fn run_leader(&mut self, leader: usize) {
        let stored = self.read().map(|it| it.transaction);
        for due in self.leaders[leader].update(GID, stored.as_ref(), self.now_ms) {
            self.network.push(match stored.as_ref().unwrap().call(&due) {
                Some(call) => Message::Call(leader, call),
                None => Message::Result(leader, due.task, None),
            });
        }
    }

    /// The first half of a step. A barrier skips it the second time, and after its undoing.
    fn act(&mut self, index: usize, may_refuse: bool) -> Outcome {
        let refuses = may_refuse && self.happens(12);
        let service = &mut self.services[index];
        if self.fault != Fault::NoBarrier && service.barrier.contains("first") {
            return Outcome::Done;
        }
        if refuses {
            return Outcome::Refused(String::new());
        }
        service.barrier.extend(["first", "done"]);
        service.effect += 1;
        Outcome::Done
    }

    fn serve(&mut self, call: &Call) -> Outcome {
        let (kind, has_barrier) = (self.definition.kind, self.fault != Fault::NoBarrier);
        match call.task {
            Task::Query if *self.local_commit.get_or_insert(false) => {}
            Task::Query => return Outcome::Refused(String::new()),
            Task::Forward(index) if !kind.registers_steps() => {
                return self.act(index, kind == Kind::Saga);
            }
            Task::Forward(index) => {
                let service = &mut self.services[index];
                service.confirmations +=
                    i32::from(service.barrier.insert("confirm") || !has_barrier);
            }
            Task::Backward(index) => {
                let service = &mut self.services[index];
                let (never_ran, is_new) =
                    (service.barrier.insert("first"), service.barrier.insert("undo"));
                service.effect -= i32::from((is_new && !never_ran) || !has_barrier);
            }
            Task::TimeOut => unreachable!("a timeout has no call"),
        }
        Outcome::Done
    }

    fn deliver(&mut self) {
        let at = self.random.below(self.network.len() as u64) as usize;
        match self.network.swap_remove(at) {
            Message::Try(index) => drop(self.act(index, true)),
            Message::Call(leader, call) => {
                // The leader gives up on a call that may still arrive.
                let is_late = self.happens(6);
                let mut outcome =
                    if is_late { Outcome::Unknown(String::new()) } else { self.serve(&call) };
                if is_late && self.happens(2) {
                    self.network.push(Message::Call(leader, call.clone()));
                } else if self.happens(6) {
                    outcome = Outcome::Unknown(String::new());
                }
                self.network.push(Message::Result(leader, call.task, Some((call, outcome))));
            }
            Message::Result(leader, task, result) => {
                self.leaders[leader].end(GID, task);
                let Some(before) = self.read() else { return };
                let mut after = before.transaction.clone();
                match result {
                    Some((call, outcome)) => after.record(&call, &outcome, self.now_ms),
                    None => after.time_out(self.now_ms),
                }
                self.propose(Some(&before), after);
            }
            Message::Command(_) if self.happens(10) => {}
            Message::Command(command) => {
                self.group.apply(&command);
                self.states.push(self.group.state());
            }
        }
    }

    fn run(mut self) -> Result<(Kind, Status), String> {
        for _ in 0..self.random.below(400) {
            self.now_ms += self.random.below(200);
            let leader = self.random.below(2) as usize;
            match self.random.below(20) {
                0 => self.leaders[leader] = Schedule::default(),
                1..5 => self.run_client(),
                5..9 => self.run_leader(leader),
                _ if self.network.is_empty() => {}
                _ => self.deliver(),
            }
        }
        // The client is gone, and one leader is left.
        self.is_calm = true;
        for _ in 0..3 * STEPS + 2 {
            while !self.network.is_empty() {
                self.deliver();
            }
            self.now_ms += 300_000;
            self.run_leader(0);
        }
        self.verdict()
    }

    fn verdict(&self) -> Result<(Kind, Status), String> {
        let (kind, status) =
            (self.definition.kind, self.current().map_or(Status::Failed, |it| it.progress.status));
        let effect = i32::from(status == Status::Succeed);
        let expected = (effect, if kind.registers_steps() { effect } else { 0 });
        let found: Vec<_> = self.services.iter().map(|it| (it.effect, it.confirmations)).collect();
        let follows_commit =
            kind != Kind::Message || self.local_commit.unwrap_or(false) == (effect == 1);
        if status.is_finished() && follows_commit && found.iter().all(|it| *it == expected) {
            return Ok((kind, status));
        }
        Err(format!("{kind:?} is {status:?} with {found:?}; local commit: {:?}", self.local_commit))
    }
}

#[test]
fn every_transaction_ends_with_all_its_steps_or_none() {
    let run =
        |seed| World::new(seed, Fault::None).run().unwrap_or_else(|it| panic!("seed {seed}: {it}"));
    let ends: Vec<_> = (0..SEEDS).map(run).collect();
    for end in
        Kind::ALL.into_iter().flat_map(|kind| [(kind, Status::Succeed), (kind, Status::Failed)])
    {
        assert!(ends.iter().filter(|it| **it == end).count() >= 20, "too few runs end as {end:?}");
    }
}

#[test]
fn injected_faults_are_detected() {
    for fault in [Fault::NoBarrier, Fault::OnlyResultsAreUndone, Fault::NoCompare] {
        assert!((0..SEEDS).any(|seed| World::new(seed, fault).run().is_err()), "{fault:?}");
    }
}
