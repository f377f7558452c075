//! Caches everything that a search has computed: states of stores, messages, inboxes, and outcomes
//! of events.
//!
//! Messages may arrive at any time, any number of times, or never: an inbox is a set that only
//! grows, except that messages are removed that can have no effect any more. So loss, delay and
//! duplication need no steps of their own.
//!
//! A group's state is a few numbers that identify states of its stores and of their inboxes. The
//! real replica computes the outcome of an event at a store once, whatever state the rest of the
//! group is in; after that, it is looked up.

use super::check::History;
use super::facts::Facts;
use super::intern::{Interner, Map, fingerprint};
use super::setup::{Setup, UNLIMITED};
use super::store::{Event, Store};
use synod_consensus::{Ballot, Body, Message, Protocol, ReadOutcome, StoreId};

/// A message on its way.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Sent {
    pub(crate) from: StoreId,
    pub(crate) to: StoreId,
    pub(crate) message: Message,
}

/// The outcome of an event at a store.
pub(crate) struct Outcome {
    /// The store's state afterwards.
    pub(crate) store: u32,
    /// Messages: to which store's inbox (counted from 0), and which.
    pub(crate) sent: Vec<(usize, u32)>,
    pub(crate) reads: Vec<ReadOutcome>,
    pub(crate) fault: Option<String>,
    /// The store crashed, and with it everyone who waited for it.
    pub(crate) fell: bool,
    /// Nothing changes.
    pub(crate) idle: bool,
}

/// See the module documentation.
pub(crate) struct Engine {
    pub(crate) setup: Setup,
    pub(crate) messages: Interner<Sent>,
    pub(crate) stores: Interner<(Store, Facts)>,
    pub(crate) inboxes: Interner<Vec<u32>>,
    pub(crate) histories: Interner<History>,
    outcomes: Vec<Outcome>,
    known_outcomes: Map<u64, u32>,
    known_additions: Map<u64, u32>,
    known_prunings: Map<u64, u32>,
    known_echoes: Map<u64, u32>,
    echoes: Vec<Vec<Echo>>,
}

/// An event that changes nothing but the messages in flight.
pub(crate) type Echo = (Cause, usize, u32);

/// The cause of an echo.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    Message(u32),
    Tick,
}

fn pair(one: u32, other: u32) -> u64 {
    u64::from(one) << 32 | u64::from(other)
}

impl Engine {
    pub(crate) fn new(setup: Setup) -> Self {
        Self {
            setup,
            messages: Interner::new(),
            stores: Interner::new(),
            inboxes: Interner::new(),
            histories: Interner::new(),
            outcomes: Vec::new(),
            known_outcomes: Map::default(),
            known_additions: Map::default(),
            known_prunings: Map::default(),
            known_echoes: Map::default(),
            echoes: Vec::new(),
        }
    }

    pub(crate) fn facts(&self, store: u32) -> &Facts {
        &self.stores.get(store).1
    }

    pub(crate) fn outcome(&self, number: u32) -> &Outcome {
        &self.outcomes[number as usize]
    }

    pub(crate) fn intern_store(&mut self, store: Store) -> u32 {
        let print = store.fingerprint(&self.setup);
        self.stores.intern(print, || {
            let facts = Facts::of(&store);
            (store, facts)
        })
    }

    pub(crate) fn intern_history(&mut self, history: History) -> u32 {
        self.histories.intern(fingerprint(&history), || history)
    }

    pub(crate) fn intern_inbox(&mut self, inbox: Vec<u32>) -> u32 {
        self.inboxes.intern(fingerprint(&inbox), || inbox)
    }

    /// What comes of the arrival of a message.
    pub(crate) fn deliver(&mut self, store: u32, message: u32) -> u32 {
        self.act(store, message, |engine| {
            let sent = engine.messages.get(message).clone();
            Event::Deliver(sent.from, sent.message)
        })
    }

    /// What comes of an event at a store; `code` tells events apart.
    pub(crate) fn act(&mut self, store: u32, code: u32, event: impl FnOnce(&Self) -> Event) -> u32 {
        if let Some(known) = self.known_outcomes.get(&pair(store, code)) {
            return *known;
        }
        let event = event(self);
        let acted = self.stores.get(store).0.act(&self.setup, &event);
        let from = self.facts(store).store;
        let mut sent = Vec::with_capacity(acted.sent.len());
        for (to, message) in acted.sent {
            let place = to.0 as usize - 1;
            if place < self.setup.stores {
                let it = Sent { from, to, message };
                sent.push((place, self.messages.intern(fingerprint(&it), || it)));
            }
        }
        let after = self.intern_store(acted.store);
        let idle =
            after == store && sent.is_empty() && acted.reads.is_empty() && acted.fault.is_none();
        let (reads, fault) = (acted.reads, acted.fault);
        let fell = matches!(event, Event::Crash);
        self.outcomes.push(Outcome { store: after, sent, reads, fault, fell, idle });
        let number = u32::try_from(self.outcomes.len() - 1).expect("they fit in memory");
        self.known_outcomes.insert(pair(store, code), number);
        number
    }

    /// An inbox into which `message` came, whose owner is in state `store`.
    pub(crate) fn add(&mut self, inbox: u32, store: u32, message: u32) -> u32 {
        if self.is_dead(message, store) {
            return inbox;
        }
        if let Some(known) = self.known_additions.get(&pair(inbox, message)) {
            return *known;
        }
        let mut all = self.inboxes.get(inbox).clone();
        if let Err(at) = all.binary_search(&message) {
            all.insert(at, message);
        }
        let after = self.intern_inbox(all);
        self.known_additions.insert(pair(inbox, message), after);
        after
    }

    /// An inbox without messages that can no longer have an effect on its owner, which is now in
    /// state `store`.
    pub(crate) fn prune(&mut self, inbox: u32, store: u32) -> u32 {
        if let Some(known) = self.known_prunings.get(&pair(inbox, store)) {
            return *known;
        }
        let all = self.inboxes.get(inbox).iter().copied();
        let alive: Vec<u32> = all.filter(|message| !self.is_dead(*message, store)).collect();
        let after = self.intern_inbox(alive);
        self.known_prunings.insert(pair(inbox, store), after);
        after
    }

    /// Whether `message` can never have an effect on its receiver. It answers something that this
    /// store asked under a ballot that it has durably promised and no longer acts under, or it
    /// names a ballot that does not outrank that promise.
    ///
    /// Why: promises never decrease, not even on a restart. A store asks for pre-votes under a
    /// round above its promise; it campaigns or prepares under a ballot above it, and then leads
    /// under that ballot. Answers count only under that very ballot. Requests are always answered,
    /// so they always have an effect.
    fn is_dead(&self, message: u32, store: u32) -> bool {
        if self.setup.bug.is_some() {
            // The fault may break the rules that this relies on.
            return false;
        }
        let Facts { promised_on_disk: promised, asks_under, .. } = *self.facts(store);
        let Message { ballot, body } = &self.messages.get(message).message;
        let outranks = |ballot: &Ballot| match self.setup.protocol {
            Protocol::Raft => ballot.round > promised.round,
            Protocol::Paxos => *ballot > promised,
        };
        match body {
            Body::CanvassReply { granted: true } => ballot.round <= promised.round,
            Body::CanvassReply { granted: false }
            | Body::VoteReply { granted: false }
            | Body::Reject => !outranks(ballot),
            Body::VoteReply { granted: true }
            | Body::Promise { .. }
            | Body::Appended { .. }
            | Body::AppendRefused { .. }
            | Body::HeartbeatReply { .. } => asks_under != Some(*ballot) && !outranks(ballot),
            Body::Canvass { .. }
            | Body::Vote { .. }
            | Body::Prepare { .. }
            | Body::Append { .. }
            | Body::Commit { .. }
            | Body::Heartbeat { .. }
            | Body::Campaign { .. } => false,
        }
    }
}

/// # Echoes
///
/// An echo is an event that changes only the messages in flight. Since messages may arrive any
/// number of times or never, one more message in flight only allows more steps. So echoes happen at
/// once: whoever does not deliver their messages can do everything that was possible before. Checks
/// look at stores alone.
impl Engine {
    /// The echoes of a store with this inbox.
    pub(crate) fn echoes(&mut self, store: u32, inbox: u32) -> u32 {
        if let Some(known) = self.known_echoes.get(&pair(store, inbox)) {
            return *known;
        }
        let mut causes = Vec::new();
        for at in 0..self.inboxes.get(inbox).len() {
            causes.push(Cause::Message(self.inboxes.get(inbox)[at]));
        }
        if self.facts(store).leads.is_some() && self.setup.budget.heartbeats == UNLIMITED {
            causes.push(Cause::Tick);
        }
        let mut echoes = Vec::new();
        for cause in causes {
            let outcome = match cause {
                Cause::Message(message) => self.deliver(store, message),
                Cause::Tick => self.act(store, TICK, |_| Event::Tick),
            };
            let outcome = self.outcome(outcome);
            // A store with a slow disk changes when it attaches a message to a write.
            if outcome.store == store && outcome.reads.is_empty() && outcome.fault.is_none() {
                echoes.extend(outcome.sent.iter().map(|(to, message)| (cause, *to, *message)));
            }
        }
        self.echoes.push(echoes);
        let number = u32::try_from(self.echoes.len() - 1).expect("they fit in memory");
        self.known_echoes.insert(pair(store, inbox), number);
        number
    }

    /// What [`Engine::echoes`] found.
    pub(crate) fn echoes_of(&self, number: u32) -> &[Echo] {
        &self.echoes[number as usize]
    }
}

/// Codes of events that are no deliveries, whose codes are the numbers of messages.
pub(crate) const CHOICES: u32 = 1 << 31;
/// A store looks at its clock.
pub(crate) const TICK: u32 = CHOICES + 1;
/// Time passes at a store that is busy with something else.
pub(crate) const WAIT: u32 = CHOICES + 4;
