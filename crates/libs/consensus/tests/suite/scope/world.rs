//! The state of a whole group, and how it changes when one of its stores does.

use super::check::{Broken, History};
use super::engine::{Cause, Engine, WAIT};
use super::facts::Facts;
use super::setup::{Budget, STORES_MAX};
use super::store::{Event, Store};
use std::hash::{Hash, Hasher};

/// A state: numbers of what `Engine` knows, and what may still happen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct World {
    pub(crate) stores: [u32; STORES_MAX],
    /// What is on its way to each store.
    pub(crate) inboxes: [u32; STORES_MAX],
    pub(crate) history: u32,
    pub(crate) left: Budget,
}

impl Hash for World {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        for place in 0..STORES_MAX {
            let (store, inbox) = (self.stores[place], self.inboxes[place]);
            hasher.write_u64(u64::from(store) << 32 | u64::from(inbox));
        }
        let left = &self.left;
        hasher.write_u32(self.history);
        hasher.write_u64(u64::from_le_bytes([
            left.timeouts,
            left.crashes,
            left.proposals,
            left.reads,
            left.changes,
            left.transfers,
            left.heartbeats,
            left.waits,
        ]));
    }
}

/// Called for each echo: the store's place, the cause, and the message.
pub(crate) type Note<'note> = dyn FnMut(usize, Cause, u32) + 'note;

impl World {
    /// A group that starts for the first time.
    pub(crate) fn new(engine: &mut Engine) -> Self {
        let mut stores = [0; STORES_MAX];
        for (place, number) in stores.iter_mut().enumerate().take(engine.setup.stores) {
            let store = Store::new(&engine.setup, place as u64 + 1);
            *number = engine.intern_store(store);
        }
        let inbox = engine.intern_inbox(Vec::new());
        let history = engine.intern_history(History::default());
        Self { stores, inboxes: [inbox; STORES_MAX], history, left: engine.setup.budget }
    }

    pub(crate) fn wait(mut self, engine: &mut Engine) -> Self {
        for place in 0..engine.setup.stores {
            let outcome = engine.act(self.stores[place], WAIT, |_| Event::Wait);
            self.stores[place] = engine.outcome(outcome).store;
        }
        self
    }

    /// Puts in what an outcome changes.
    pub(crate) fn follow(
        &mut self,
        engine: &mut Engine,
        from: &Self,
        place: usize,
        outcome: u32,
    ) -> Broken {
        let after = engine.outcome(outcome).store;
        let before = from.stores[place];
        self.stores[place] = after;
        for at in 0..engine.outcome(outcome).sent.len() {
            let (to, message) = engine.outcome(outcome).sent[at];
            self.inboxes[to] = engine.add(self.inboxes[to], self.stores[to], message);
        }
        let asks = |store| {
            let facts = engine.facts(store);
            (facts.promised_on_disk, facts.asks_under)
        };
        if asks(before) != asks(after) {
            self.inboxes[place] = engine.prune(self.inboxes[place], after);
        }
        if let Some(fault) = &engine.outcome(outcome).fault {
            return Err(fault.clone());
        }
        let (was, is) = (engine.facts(before), engine.facts(after));
        let reads = &engine.outcome(outcome).reads;
        if engine.histories.get(self.history).knows(was, is, reads) {
            return Ok(());
        }
        let fell = engine.outcome(outcome).fell;
        let mut history = engine.histories.get(self.history).clone();
        let moved = history.moved(engine.setup.protocol, was, is, reads, fell);
        let news = history.decided() > engine.histories.get(self.history).decided();
        let counted = if was.leads.is_some() { before } else { after };
        self.history = engine.intern_history(history);
        moved?;
        if news { self.check_durable(engine, counted) } else { Ok(()) }
    }

    fn facts<'engine>(&self, engine: &'engine Engine) -> Vec<&'engine Facts> {
        self.stores[..engine.setup.stores].iter().map(|it| engine.facts(*it)).collect()
    }

    /// Whether what is decided is on a quorum's disks, in the membership of the store in a state.
    fn check_durable(&self, engine: &Engine, counted: u32) -> Broken {
        let history = engine.histories.get(self.history);
        history.check_durable(engine.facts(counted), &self.facts(engine))
    }

    /// Adds the messages of all echoes. In `from` there were none left to add.
    pub(crate) fn echo(&mut self, engine: &mut Engine, from: &Self, note: &mut Note) {
        let mut heard = *from;
        while let Some(place) = (0..engine.setup.stores).find(|place| self.is_news(&heard, *place))
        {
            (heard.stores[place], heard.inboxes[place]) = (self.stores[place], self.inboxes[place]);
            let echoes = engine.echoes(self.stores[place], self.inboxes[place]);
            for at in 0..engine.echoes_of(echoes).len() {
                let (cause, to, message) = engine.echoes_of(echoes)[at];
                note(place, cause, message);
                self.inboxes[to] = engine.add(self.inboxes[to], self.stores[to], message);
            }
        }
    }

    /// The same with nothing on its way.
    pub(crate) fn emptied(&self, engine: &mut Engine) -> Self {
        Self { inboxes: [engine.intern_inbox(Vec::new()); STORES_MAX], ..*self }
    }

    /// The state after all echoes, where a search can begin.
    pub(crate) fn closed(mut self, engine: &mut Engine) -> Self {
        let nobody = Self { stores: [u32::MAX; STORES_MAX], ..self };
        self.echo(engine, &nobody, &mut |_, _, _| {});
        self
    }

    fn is_news(&self, heard: &Self, place: usize) -> bool {
        (self.stores[place], self.inboxes[place]) != (heard.stores[place], heard.inboxes[place])
    }

    /// What must hold in this state, in which the store at `place` changed.
    pub(crate) fn check(&self, engine: &Engine, place: usize) -> Broken {
        let history = engine.histories.get(self.history);
        history.check(engine.setup.protocol, &self.facts(engine), place)?;
        if engine.setup.changes.is_empty() {
            return self.check_durable(engine, self.stores[place]);
        }
        // Who must hold what was decided earlier depends on what was decided since.
        Ok(())
    }
}
