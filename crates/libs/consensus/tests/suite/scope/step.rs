//! The steps that lead from one state to the next.

use super::check::Broken;
use super::engine::{CHOICES, Engine, TICK};
use super::setup::{Clocks, UNLIMITED};
use super::store::Event;
use super::world::World;
use synod_consensus::{ReadId, StoreId};

/// One step. Stores are counted from 0 here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Deliver(usize, u32),
    Persist(usize),
    Timeout(usize),
    Tick(usize),
    Crash(usize),
    Propose(usize),
    Read(usize),
    ReadByLease(usize),
    Change(usize),
    Transfer(usize, u64),
    /// Time passes for all.
    Wait,
}

/// Where a step leads, and whether a rule was broken by it.
pub(crate) type Next = (Step, World, Broken);

/// A store that waits for so many writes takes no messages: otherwise one that is asked again and
/// again would have ever more answers waiting.
const WRITES_MAX: usize = 2;

/// Takes one of what may still happen; false if none is left.
fn spend(left: &mut u8) -> bool {
    match *left {
        0 => false,
        UNLIMITED => true,
        _ => {
            *left -= 1;
            true
        }
    }
}

/// Where a step happens.
pub(crate) fn place(step: Step) -> Option<usize> {
    match step {
        Step::Deliver(place, _)
        | Step::Persist(place)
        | Step::Timeout(place)
        | Step::Tick(place)
        | Step::Crash(place)
        | Step::Propose(place)
        | Step::Read(place)
        | Step::ReadByLease(place)
        | Step::Change(place)
        | Step::Transfer(place, _) => Some(place),
        Step::Wait => None,
    }
}

impl World {
    /// Every step that changes anything.
    pub(crate) fn successors(&self, engine: &mut Engine, out: &mut Vec<Next>) {
        out.clear();
        for place in 0..engine.setup.stores {
            self.deliveries(engine, place, out);
            self.choices(engine, place, out);
        }
        if engine.setup.clocks == Clocks::Common {
            out.extend(self.take(engine, Step::Wait));
        }
    }

    fn deliveries(&self, engine: &mut Engine, place: usize, out: &mut Vec<Next>) {
        let count = engine.inboxes.get(self.inboxes[place]).len();
        if engine.facts(self.stores[place]).writes >= WRITES_MAX {
            return;
        }
        for at in 0..count {
            let message = engine.inboxes.get(self.inboxes[place])[at];
            out.extend(self.take(engine, Step::Deliver(place, message)));
        }
    }

    fn choices(&self, engine: &mut Engine, place: usize, out: &mut Vec<Next>) {
        let facts = engine.facts(self.stores[place]);
        let (leads, writes) = (facts.leads.is_some(), facts.writes);
        let due = facts.next_timeout_is_due;
        let impatient = engine.setup.impatient.contains(&(place as u64 + 1));
        if writes > 0 {
            out.extend(self.take(engine, Step::Persist(place)));
        }
        match engine.setup.clocks {
            Clocks::Apart if impatient || leads => {
                out.extend(self.take(engine, Step::Timeout(place)));
            }
            Clocks::Common if impatient && due && !leads => {
                out.extend(self.take(engine, Step::Timeout(place)));
            }
            _ => {}
        }
        out.extend(self.take(engine, Step::Crash(place)));
        if !leads {
            return;
        }
        for step in [
            Step::Tick(place),
            Step::Propose(place),
            Step::Read(place),
            Step::ReadByLease(place),
            Step::Change(place),
        ] {
            out.extend(self.take(engine, step));
        }
        for target in engine.setup.targets.clone() {
            out.extend(self.take(engine, Step::Transfer(place, target)));
        }
    }

    /// Takes a step, if what is left allows it and it changes anything.
    fn take(&self, engine: &mut Engine, step: Step) -> Option<Next> {
        let mut next = *self;
        let allowed = match step {
            Step::Deliver(..) | Step::Persist(_) => true,
            Step::Wait => spend(&mut next.left.waits),
            Step::Timeout(_) => spend(&mut next.left.timeouts),
            Step::Tick(_) => spend(&mut next.left.heartbeats),
            Step::Crash(_) => spend(&mut next.left.crashes),
            Step::Propose(_) => spend(&mut next.left.proposals),
            Step::Read(_) => !engine.setup.lease && spend(&mut next.left.reads),
            Step::ReadByLease(_) => engine.setup.lease && spend(&mut next.left.reads),
            Step::Change(_) => spend(&mut next.left.changes),
            Step::Transfer(..) => spend(&mut next.left.transfers),
        };
        allowed.then(|| next.go(engine, self, step)).flatten()
    }

    /// Carries a step out on a state in which it is paid for already.
    fn go(mut self, engine: &mut Engine, from: &Self, step: Step) -> Option<Next> {
        let Some(place) = place(step) else { return Some((step, self.wait(engine), Ok(()))) };
        let outcome = from.outcome(engine, step)?;
        if let Step::Read(_) | Step::ReadByLease(_) = step {
            let mut history = engine.histories.get(self.history).clone();
            history.asked(from.next_read(engine), StoreId(place as u64 + 1));
            self.history = engine.intern_history(history);
        }
        let broken = self.follow(engine, from, place, outcome);
        self.echo(engine, from, &mut |_, _, _| {});
        Some((step, self, broken))
    }

    fn next_read(&self, engine: &Engine) -> ReadId {
        ReadId(u64::from(engine.setup.budget.reads - self.left.reads))
    }

    /// What comes of a step at the store where it happens; `None` if nothing does, or if it happens
    /// at all of them.
    fn outcome(&self, engine: &mut Engine, step: Step) -> Option<u32> {
        let place = place(step)?;
        let store = self.stores[place];
        let outcome = match step {
            Step::Deliver(_, message) => engine.deliver(store, message),
            _ => {
                let (code, event) = self.event(engine, step);
                engine.act(store, CHOICES + code, |_| event)
            }
        };
        (!engine.outcome(outcome).idle).then_some(outcome)
    }

    /// The event that a step is at its store, and its code.
    fn event(&self, engine: &Engine, step: Step) -> (u32, Event) {
        let (setup, left) = (&engine.setup, &self.left);
        match step {
            Step::Persist(_) => (0, Event::Persist),
            Step::Timeout(_) if setup.clocks == Clocks::Apart => (2, Event::Timeout),
            Step::Timeout(_) | Step::Tick(_) => (TICK - CHOICES, Event::Tick),
            Step::Crash(_) => (3, Event::Crash),
            Step::Propose(_) => {
                let value = setup.budget.proposals - left.proposals;
                (0x100 + u32::from(value), Event::Propose(u64::from(value)))
            }
            Step::Read(_) => {
                let id = self.next_read(engine);
                (0x200 + id.0 as u32, Event::Read(id))
            }
            Step::ReadByLease(_) => {
                let id = self.next_read(engine);
                (0x300 + id.0 as u32, Event::ReadByLease(id))
            }
            Step::Change(_) => {
                let at = setup.budget.changes - left.changes;
                (0x400 + u32::from(at), Event::Change(setup.changes[usize::from(at)]))
            }
            Step::Transfer(_, to) => (0x500 + to as u32, Event::Transfer(StoreId(to))),
            Step::Deliver(..) | Step::Wait => {
                unreachable!("these are not a store's choices")
            }
        }
    }

    /// Takes a step that is one of its own.
    pub(crate) fn step(&self, engine: &mut Engine, step: Step) -> Self {
        self.take(engine, step).expect("it was taken before").1
    }

    /// The state after a step to `next` and before its echoes, and the messages that the step
    /// itself sends.
    pub(crate) fn before_echo(
        &self,
        engine: &mut Engine,
        step: Step,
        next: &Self,
    ) -> (Self, Vec<u32>) {
        let mut middle = Self { inboxes: self.inboxes, ..*next };
        let Some(outcome) = self.outcome(engine, step) else { return (middle, Vec::new()) };
        let sent = engine.outcome(outcome).sent.clone();
        for (to, message) in &sent {
            middle.inboxes[*to] = engine.add(middle.inboxes[*to], middle.stores[*to], *message);
        }
        (middle, sent.into_iter().map(|(_, message)| message).collect())
    }
}
