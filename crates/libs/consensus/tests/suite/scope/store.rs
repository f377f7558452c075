//! One store: the real replica, its disk, and the writes in flight.
//!
//! # Invariants
//! The outcome of an event depends only on the store's state and the event, so it is computed once.

use super::disk::Disk;
use super::setup::{Clocks, Setup};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use synod_consensus::{
    Body, Change, Effects, Instant, Message, Origin, ReadId, ReadOutcome, Replica, Role, StoreId,
    Write, WriteId,
};

/// See the module documentation.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) replica: Replica,
    pub(crate) disk: Disk,
    pub(crate) queue: VecDeque<Write>,
    pub(crate) now: Instant,
}

/// What may happen to a store.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Deliver(StoreId, Message),
    /// The oldest write becomes durable.
    Persist,
    /// An election timeout passes, and the store notices.
    Timeout,
    /// It looks at its clock, and does what is due.
    Tick,
    /// An election timeout passes, and the store is busy with something else.
    Wait,
    /// It falls, and starts again.
    Crash,
    Propose(u64),
    Read(ReadId),
    ReadByLease(ReadId),
    Change(Change),
    Transfer(StoreId),
}

/// What came of an event.
pub(crate) struct Acted {
    pub(crate) store: Store,
    pub(crate) sent: Vec<(StoreId, Message)>,
    pub(crate) reads: Vec<ReadOutcome>,
    /// What the store itself did wrong.
    pub(crate) fault: Option<String>,
}

impl Store {
    /// A store that starts for the first time.
    pub(crate) fn new(setup: &Setup, store: u64) -> Self {
        let disk = Disk::new(setup.initial_membership.clone());
        let replica = Replica::new(setup.config(store), disk.restored(), Instant(0));
        Self { replica, disk, queue: VecDeque::new(), now: Instant(0) }
    }

    /// What its future depends on.
    pub(crate) fn fingerprint(&self, setup: &Setup) -> u128 {
        let replica = match setup.clocks {
            Clocks::Apart => self.replica.fingerprint(),
            Clocks::Common => self.replica.fingerprint_at(self.now),
        };
        let unnumbered = |write: &Write| Write { id: WriteId(0), ..write.clone() };
        let queue: Vec<Write> = self.queue.iter().map(unnumbered).collect();
        super::intern::fingerprint(&(self.replica.config().store, replica, &self.disk, queue))
    }

    /// What comes of an event; a panic is told as a fault.
    pub(crate) fn act(&self, setup: &Setup, event: &Event) -> Acted {
        let mut acted =
            Acted { store: self.clone(), sent: Vec::new(), reads: Vec::new(), fault: None };
        let attempt = catch_unwind(AssertUnwindSafe(|| acted.carry_out(setup, event)));
        if let Err(panic) = attempt {
            let text = panic.downcast_ref::<&str>().copied().map(ToString::to_string);
            let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
            acted.store = self.clone();
            acted.fault = Some(format!("an assertion: {}", text.unwrap_or_default()));
            return acted;
        }
        acted.fault = self.fault_of(&acted.store, matches!(event, Event::Crash));
        acted
    }

    /// Promises never fall, nor does the commit index while a store runs.
    fn fault_of(&self, after: &Self, crashed: bool) -> Option<String> {
        let store = self.replica.config().store;
        let before = if crashed { self.disk.hard_state.promised } else { self.replica.promised() };
        let promised = after.replica.promised();
        if promised < before {
            return Some(format!("store {store} promised {before}, and knows only of {promised}"));
        }
        let (before, committed) = (self.replica.committed(), after.replica.committed());
        (committed < before && !crashed)
            .then(|| format!("store {store} commits {committed} after {before}"))
    }
}

impl Acted {
    fn carry_out(&mut self, setup: &Setup, event: &Event) {
        self.happen(setup, event);
        loop {
            let mut effects = Effects::default();
            self.store.replica.take_effects(&mut effects);
            if effects.is_empty() {
                return;
            }
            self.sent.extend(effects.messages.into_iter().map(|it| (it.to, it.message)));
            self.reads.extend(effects.reads);
            self.store.queue.extend(effects.writes);
            let slow = setup.slow.contains(&self.store.replica.config().store.0);
            while !slow && self.persist() {}
        }
    }

    fn happen(&mut self, setup: &Setup, event: &Event) {
        let store = &mut self.store;
        match event {
            Event::Persist => {
                self.persist();
                return;
            }
            Event::Timeout | Event::Wait => store.now.0 += 1,
            Event::Deliver(_, message) => store.wait_if_pre_vote(setup, message),
            _ => {}
        }
        let (now, replica) = (store.now, &mut store.replica);
        // What is refused changes nothing, and so is no step.
        match event {
            Event::Deliver(from, message) => replica.step(now, *from, message.clone()),
            Event::Timeout | Event::Tick => replica.tick(now),
            Event::Wait | Event::Persist => {}
            Event::Crash => store.restart(setup),
            Event::Propose(value) => {
                let payload = [b'a' + u8::try_from(*value).expect("few values")].to_vec();
                let _ = replica.propose(now, [(origin(*value), payload.into())]);
            }
            Event::Read(id) => {
                let _ = replica.read(now, *id);
            }
            Event::ReadByLease(id) => {
                let _ = replica.read_by_lease(now, *id);
            }
            Event::Change(change) => {
                let _ = replica.propose_membership(now, Origin::default(), *change);
            }
            Event::Transfer(to) => {
                let _ = replica.transfer(now, *to);
            }
        }
    }

    fn persist(&mut self) -> bool {
        let Some(write) = self.store.queue.pop_front() else { return false };
        self.store.disk.apply(&write);
        self.store.replica.on_persisted(self.store.now, write.id);
        self.sent.extend(write.responses.into_iter().map(|it| (it.to, it.message)));
        true
    }
}

impl Store {
    /// With independent clocks, a store that receives a pre-vote request has not heard from a
    /// leader for long. If it had, it would only refuse, which has the same effect as a lost
    /// request.
    fn wait_if_pre_vote(&mut self, setup: &Setup, message: &Message) {
        let leads = self.replica.soft_state().role == Role::Leader;
        let is_pre_vote = matches!(message.body, Body::Canvass { .. });
        if is_pre_vote && !leads && setup.clocks == Clocks::Apart {
            self.now.0 += 1;
        }
    }

    fn restart(&mut self, setup: &Setup) {
        let store = self.replica.config().store.0;
        self.queue.clear();
        self.replica = Replica::new(setup.config(store), self.disk.restored(), self.now);
    }
}

/// The name of the `value`th proposal.
fn origin(value: u64) -> Origin {
    Origin { store: StoreId(1), incarnation: 1, sequence: value + 1 }
}
