//! Initial states of searches: groups with a history.
//!
//! An initial state is reached by the same events that a search takes, one message after another.
//! Messages still in flight at the end are lost: no search needs them.

use super::check::Broken;
use super::engine::{CHOICES, Engine, Sent, TICK, WAIT};
use super::setup::Clocks;
use super::store::Event;
use super::world::World;
use synod_consensus::Body;

/// Commands proposed before a search have names of their own.
const FIRST_VALUE: u64 = 20;

/// See the module documentation.
pub(crate) struct InitialState<'engine> {
    pub(crate) engine: &'engine mut Engine,
    world: World,
    /// What is on its way, in the order in which it was sent.
    pool: Vec<u32>,
    values: u64,
    told: Vec<String>,
    /// The first rule that was broken; only injected faults may break one here.
    broken: Broken,
}

impl<'engine> InitialState<'engine> {
    /// A group that starts for the first time.
    pub(crate) fn new(engine: &'engine mut Engine) -> Self {
        let world = World::new(engine);
        Self { engine, world, pool: Vec::new(), values: 0, told: Vec::new(), broken: Ok(()) }
    }

    /// The state, what was done, as a script says it, and whether anything was broken by it.
    pub(crate) fn finish(self) -> (World, Vec<String>, Broken) {
        (self.world.closed(self.engine), self.told, self.broken)
    }

    fn act(&mut self, store: u64, code: u32, event: Event) {
        let place = store as usize - 1;
        let outcome = self.engine.act(self.world.stores[place], code, |_| event);
        self.carry_out(place, outcome);
    }

    fn carry_out(&mut self, place: usize, outcome: u32) {
        let (from, inboxes) = (self.world, self.world.inboxes);
        let broken = self.world.follow(self.engine, &from, place, outcome);
        let checked = broken.and_then(|()| self.world.check(self.engine, place));
        self.broken = std::mem::replace(&mut self.broken, Ok(())).and(checked);
        self.world.inboxes = inboxes;
        self.pool.extend(self.engine.outcome(outcome).sent.iter().map(|(_, message)| *message));
    }

    /// The store's timer runs out.
    pub(crate) fn timeout(mut self, store: u64) -> Self {
        self.told.push(format!("wait 2s\ntick {store}"));
        if self.engine.setup.clocks == Clocks::Apart {
            self.act(store, CHOICES + 2, Event::Timeout);
            return self;
        }
        (1..=self.engine.setup.stores as u64).for_each(|it| self.act(it, WAIT, Event::Wait));
        self.act(store, TICK, Event::Tick);
        self
    }

    /// A store falls, and starts again.
    pub(crate) fn crash(mut self, store: u64) -> Self {
        self.told.push(format!("restart {store}"));
        self.act(store, CHOICES + 3, Event::Crash);
        self
    }

    pub(crate) fn propose(mut self, store: u64) -> Self {
        let value = FIRST_VALUE - self.values;
        self.values += 1;
        let letter = char::from(b'a' + value as u8);
        self.told.push(format!("propose {store} {letter}"));
        self.act(store, CHOICES + 0x100 + value as u32, Event::Propose(value));
        self
    }

    /// Delivers what `wanted` picks, and what follows from it that `wanted` picks too.
    pub(crate) fn deliver(mut self, wanted: impl Fn(u64, u64, &Body) -> bool) -> Self {
        let picks = |it: &Sent| wanted(it.from.0, it.to.0, &it.message.body);
        while let Some(at) = self.pool.iter().position(|it| picks(self.engine.messages.get(*it))) {
            let message = self.pool.remove(at);
            let place = self.engine.messages.get(message).to.0 as usize - 1;
            let outcome = self.engine.deliver(self.world.stores[place], message);
            self.carry_out(place, outcome);
        }
        self
    }

    /// Delivers appends, or answers to them, from one store to another.
    pub(crate) fn appends(mut self, from: u64, to: u64) -> Self {
        self.told.push(format!("quietly deliver {from}->{to} append appended"));
        self.deliver(|sender, receiver, body| {
            let appends = matches!(body, Body::Append { .. } | Body::Appended { .. });
            appends && (sender, receiver) == (from, to)
        })
    }

    /// Delivers everything between these stores.
    pub(crate) fn among(mut self, stores: &[u64]) -> Self {
        let names: Vec<String> = stores.iter().map(ToString::to_string).collect();
        self.told.push(format!("quietly deliver among={}", names.join(",")));
        self.deliver(|from, to, _| stores.contains(&from) && stores.contains(&to))
    }

    /// Delivers what an election needs, and nothing of what the new leader says.
    pub(crate) fn deliver_election(mut self, stores: &[u64]) -> Self {
        let names: Vec<String> = stores.iter().map(ToString::to_string).collect();
        let kinds = "canvass canvass-reply vote vote-reply prepare promise";
        self.told.push(format!("quietly deliver among={} {kinds}", names.join(",")));
        self.deliver(|from, to, body| {
            let elects = matches!(
                body,
                Body::Canvass { .. }
                    | Body::CanvassReply { .. }
                    | Body::Vote { .. }
                    | Body::VoteReply { .. }
                    | Body::Prepare { .. }
                    | Body::Promise { .. }
            );
            elects && stores.contains(&from) && stores.contains(&to)
        })
    }

    /// Loses everything that is on its way.
    pub(crate) fn lose(mut self) -> Self {
        if !self.pool.is_empty() {
            self.told.push("quietly drop".to_string());
        }
        self.pool.clear();
        self
    }
}
