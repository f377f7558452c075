//! The simulation of a recovery run: its stores, the messages between them, and the scheduled
//! events.
//!
//! # Invariants
//! - Events are processed by time, then in the order they were created, so equal trials are equal
//!   event by event.

use super::client::{Client, PendingProposals};
use super::disk::Disk;
use super::environment::Environment;
use super::links::Links;
use crate::network::StoreIndex;
use crate::random::Random;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{
    Ballot, Body, Change, Config, ENTRY_OVERHEAD_BYTES, Effects, Entry, Envelope, HardState,
    Instant, LogIndex, Membership, Message, Origin, Replica, Restored, Role, SnapshotMeta, StoreId,
};

/// A scheduled event.
#[derive(Debug)]
enum Event {
    Deliver { from: StoreIndex, to: StoreIndex, left_at: u64, message: Message },
    Synced(StoreIndex),
    Timer(StoreIndex),
    Client,
}

#[derive(Debug)]
struct Store {
    replica: Replica,
    disk: Disk,
    /// When the store lost power, in microseconds.
    crashed_at: Option<u64>,
    /// The earliest timer that is scheduled, in microseconds.
    timer_at: u64,
    pending: PendingProposals,
}

/// A simulated group and its client.
#[derive(Debug)]
pub(super) struct World {
    pub(super) now: u64,
    pub(super) client: Client,
    pub(super) links: Links,
    environment: Environment,
    /// Payload of each proposal.
    payload: Bytes,
    random: Random,
    events: BTreeMap<(u64, u64), Event>,
    added: u64,
    stores: Vec<Store>,
    effects: Effects,
}

/// Returns the initial state of a store when a group is bootstrapped.
fn bootstrapped(membership: Membership) -> Restored {
    let (index, ballot) = (LogIndex::ZERO, Ballot::ZERO);
    let snapshot = SnapshotMeta { index, ballot, membership };
    Restored { hard_state: HardState::default(), snapshot, entries: Vec::new(), applied: index }
}

/// Returns the approximate size of an encoded message, in bytes.
fn size_of(message: &Message) -> u64 {
    let weight = |entries: &[Entry]| entries.iter().map(Entry::weight_bytes).sum::<usize>();
    let bytes = match &message.body {
        Body::Append { entries, .. } => weight(entries),
        Body::Promise { accepted, .. } => weight(accepted),
        _ => 0,
    };
    (bytes + ENTRY_OVERHEAD_BYTES) as u64
}

impl World {
    /// Creates a group with this membership. Its stores are in the order of their ids, and `config`
    /// configures each.
    pub(super) fn new(
        membership: &Membership,
        environment: Environment,
        mut random: Random,
        config: impl Fn(StoreId, u64) -> Config,
    ) -> Self {
        let store = |id: StoreId, seed| Store {
            replica: Replica::new(config(id, seed), bootstrapped(membership.clone()), Instant(0)),
            disk: Disk::default(),
            crashed_at: None,
            timer_at: u64::MAX,
            pending: PendingProposals::default(),
        };
        let stores: Vec<Store> = membership.stores().map(|id| store(id, random.next())).collect();
        let mut world = Self {
            now: 0,
            client: Client::default(),
            links: Links::new(stores.len()),
            environment,
            payload: Bytes::from_static(&[0; 128]),
            random,
            events: BTreeMap::new(),
            added: 0,
            stores,
            effects: Effects::default(),
        };
        world.add(0, Event::Client);
        (0..world.stores.len()).for_each(|place| world.carry_out(place));
        world
    }

    fn add(&mut self, at: u64, event: Event) {
        self.added += 1;
        self.events.insert((at, self.added), event);
    }

    /// Returns the number of stores.
    pub(super) fn stores(&self) -> usize {
        self.stores.len()
    }

    /// Processes all events that are due by `end`, or until `done` returns true.
    pub(super) fn run_until(&mut self, end: u64, done: impl Fn(&Self) -> bool) {
        while !done(self) {
            let due = self.events.first_key_value().is_some_and(|((at, _), _)| *at <= end);
            let Some(((at, _), event)) = due.then(|| self.events.pop_first()).flatten() else {
                self.now = end;
                return;
            };
            self.now = at;
            self.process_event(event);
        }
    }

    fn process_event(&mut self, event: Event) {
        match event {
            Event::Deliver { from, to, left_at, message } => {
                self.deliver(from, to, left_at, message);
            }
            Event::Synced(place) => self.synced(place),
            Event::Timer(place) => self.timer(place),
            Event::Client => {
                self.add(self.now + self.environment.interval, Event::Client);
                (0..self.stores.len()).for_each(|place| self.propose_to(place));
            }
        }
    }

    fn act(&mut self, place: StoreIndex, act: impl FnOnce(&mut Replica, Instant)) {
        let now = Instant(self.now);
        if self.stores[place].crashed_at.is_none() {
            act(&mut self.stores[place].replica, now);
            self.carry_out(place);
        }
    }

    fn deliver(&mut self, from: StoreIndex, to: StoreIndex, left_at: u64, message: Message) {
        let unsent = self.stores[from].crashed_at.is_some_and(|at| at < left_at);
        if self.links.carries(from, to) && !unsent {
            let sender = self.id(from);
            self.act(to, |replica, now| replica.step(now, sender, message));
        }
    }

    fn synced(&mut self, place: StoreIndex) {
        let writes = self.stores[place].disk.end();
        let Some(last) = writes.last().map(|write| write.id) else { return };
        self.act(place, |replica, now| replica.on_persisted(now, last));
        if self.stores[place].crashed_at.is_none() {
            let responses = writes.into_iter().flat_map(|write| write.responses);
            responses.for_each(|envelope| self.send(place, envelope));
            self.sync(place);
        }
    }

    fn timer(&mut self, place: StoreIndex) {
        if self.stores[place].timer_at == self.now {
            self.stores[place].timer_at = u64::MAX;
            self.act(place, Replica::tick);
        }
    }

    /// Carries out the effects of a replica.
    fn carry_out(&mut self, place: StoreIndex) {
        let mut effects = std::mem::take(&mut self.effects);
        self.stores[place].replica.take_effects(&mut effects);
        effects.messages.drain(..).for_each(|envelope| self.send(place, envelope));
        for write in effects.writes.drain(..) {
            self.stores[place].disk.push(write);
        }
        effects.soft_state = None;
        effects.reads.clear();
        effects.snapshots.clear();
        self.effects = effects;
        self.sync(place);
        self.set_timer(place);
        self.observe(place);
    }

    fn send(&mut self, from: StoreIndex, envelope: Envelope) {
        let Envelope { to, message } = envelope;
        let to = self.place(to);
        if !self.links.carries(from, to) {
            return;
        }
        let around = (&self.environment, &mut self.random);
        let transmission = self.links.send(self.now, (from, to), size_of(&message), around);
        let left_at = transmission.left_at;
        self.add(transmission.arrives_at, Event::Deliver { from, to, left_at, message });
    }

    fn sync(&mut self, place: StoreIndex) {
        if let Some(bytes) = self.stores[place].disk.begin() {
            let takes = self.environment.write(bytes, &mut self.random);
            self.add(self.now + takes, Event::Synced(place));
        }
    }

    fn set_timer(&mut self, place: StoreIndex) {
        let due = self.stores[place].replica.next_timeout();
        if due == Instant::NEVER {
            return;
        }
        let at = due.0.max(self.now);
        if at < self.stores[place].timer_at {
            self.stores[place].timer_at = at;
            self.add(at, Event::Timer(place));
        }
    }

    /// Records whether a store became leader, and which proposals it has completed.
    fn observe(&mut self, place: StoreIndex) {
        let store = &mut self.stores[place];
        let state = store.replica.soft_state();
        if state.role != Role::Leader {
            return;
        }
        let (committed, applicable) = (store.replica.committed(), store.replica.applicable());
        if store.pending.led_by(state.ballot) {
            self.client.elections += 1;
            return self.propose_to(place);
        }
        self.client.note(self.now, &mut store.pending, committed, applicable);
    }

    /// Proposes to a store if it leads.
    fn propose_to(&mut self, place: StoreIndex) {
        let store = &mut self.stores[place];
        if store.crashed_at.is_some() || store.replica.soft_state().role != Role::Leader {
            return;
        }
        let proposal = (Origin::default(), self.payload.clone());
        if let Ok(index) = store.replica.propose(Instant(self.now), [proposal]) {
            if self.client.since.is_some() {
                store.pending.add(index);
            }
            self.carry_out(place);
        }
    }

    /// Returns the id of a store.
    pub(super) fn id(&self, place: StoreIndex) -> StoreId {
        StoreId(place as u64 + 1)
    }

    fn place(&self, id: StoreId) -> StoreIndex {
        usize::try_from(id.0 - 1).expect("ids are places, from 1")
    }

    /// Returns the running store that leads under the highest ballot.
    pub(super) fn leader(&self) -> Option<StoreIndex> {
        let leads = |place: &StoreIndex| {
            let store = &self.stores[*place];
            store.crashed_at.is_none() && store.replica.soft_state().role == Role::Leader
        };
        let ballot = |place: &StoreIndex| self.stores[*place].replica.soft_state().ballot;
        (0..self.stores.len()).filter(leads).max_by_key(ballot)
    }

    /// Returns the replica of a store.
    pub(super) fn replica(&self, place: StoreIndex) -> &Replica {
        &self.stores[place].replica
    }

    /// Proposes `count` commands of `payload` bytes each at once.
    pub(super) fn propose_tail(&mut self, place: StoreIndex, count: u64, payload: u64) {
        let payload = Bytes::from(vec![0; usize::try_from(payload).expect("it is small")]);
        let proposals = (0..count).map(|_| (Origin::default(), payload.clone()));
        let taken = self.stores[place].replica.propose(Instant(self.now), proposals);
        taken.expect("a leader at work takes a tail");
        self.carry_out(place);
    }

    /// Returns the last store, which is the learner.
    pub(super) fn learner(&self) -> StoreId {
        self.id(self.stores.len() - 1)
    }

    /// Requests a transfer of leadership.
    pub(super) fn transfer(&mut self, leader: StoreIndex, to: StoreId) {
        let replica = &mut self.stores[leader].replica;
        replica.transfer(Instant(self.now), to).expect("a leader at work hands over");
        self.carry_out(leader);
    }

    /// Requests a change of the membership.
    pub(super) fn change(&mut self, leader: StoreIndex, change: Change) {
        let replica = &mut self.stores[leader].replica;
        let taken = replica.propose_membership(Instant(self.now), Origin::default(), change);
        taken.expect("a leader at work changes its membership");
        self.carry_out(leader);
    }

    /// Starts to record when proposals complete.
    pub(super) fn start_recording(&mut self) {
        self.client.since = Some(self.now);
        self.client.elections = 0;
    }

    /// Cuts the power of a store for good.
    pub(super) fn crash(&mut self, place: StoreIndex) {
        self.stores[place].crashed_at = Some(self.now);
    }

    /// Stalls the disk of a store for good.
    pub(super) fn stall(&mut self, place: StoreIndex) {
        self.stores[place].disk.stalled = true;
    }
}
