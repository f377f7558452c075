//! A group of stores whose time, disks and network are controlled by a script.

use super::check::Checker;
use super::disk::{Chosen, Disk};
use super::network::{Filter, Network, Sent};
use super::print;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::{
    Config, Effects, Instant, LogIndex, Protocol, ReadId, ReadOutcome, Replica, Role, SnapshotMeta,
    StoreId,
};

/// What a command prints; or why the script is wrong.
pub(crate) type Printed = Result<Vec<String>, String>;

/// A snapshot that a script took.
pub(crate) type Snapshot = (SnapshotMeta, Vec<Chosen>);

/// More deliveries in one command are a group that talks to itself for ever.
const DELIVERIES_MAX: usize = 20_000;

/// One store.
pub(crate) struct Store {
    pub(crate) replica: Option<Replica>,
    pub(crate) disk: Disk,
    pub(crate) config: Config,
    /// Whether writes become durable only when a script says so.
    pub(crate) slow_disk: bool,
    /// Whether reads of the log are answered only when a script says so.
    pub(crate) slow_reads: bool,
    /// The state that a snapshot will switch to, until its write is queued.
    pub(crate) incoming: Option<Vec<Chosen>>,
    shown: Shown,
}

/// What a script was told of a store.
#[derive(Default)]
struct Shown {
    role: String,
    promised: String,
    committed: u64,
}

/// See the module documentation.
pub(crate) struct World {
    pub(crate) protocol: Protocol,
    pub(crate) now: Instant,
    pub(crate) stores: Vec<Store>,
    pub(crate) network: Network,
    pub(crate) checker: Checker,
    pub(crate) snapshots: BTreeMap<String, Snapshot>,
    /// Counts proposals, for their origins.
    pub(crate) sequence: u64,
    /// Whether a fault is injected: only then may safety be violated.
    pub(crate) injected: bool,
    pub(crate) violated: bool,
    pub(crate) out: Vec<String>,
}

impl World {
    /// A world without stores.
    pub(crate) fn new(protocol: Protocol) -> Self {
        Self {
            protocol,
            now: Instant(0),
            stores: Vec::new(),
            network: Network::default(),
            checker: Checker::default(),
            snapshots: BTreeMap::new(),
            sequence: 0,
            injected: false,
            violated: false,
            out: Vec::new(),
        }
    }

    /// Adds a store that has this on its disk; it does not run yet.
    pub(crate) fn add(&mut self, config: Config, disk: Disk) {
        let (slow_disk, incoming, shown) = (false, None, Shown::default());
        let (replica, slow_reads) = (None, false);
        let store = Store { replica, disk, config, slow_disk, slow_reads, incoming, shown };
        self.stores.push(store);
    }

    /// Starts a store from its disk.
    pub(crate) fn start(&mut self, store: u64) {
        let now = self.now;
        let place = self.place(store);
        let replica = Replica::new(place.config.clone(), place.disk.restored(), now);
        place.shown = Shown {
            role: print::role(&replica),
            promised: replica.promised().to_string(),
            committed: replica.committed().0,
        };
        place.incoming = None;
        place.replica = Some(replica);
        self.settle(store);
    }

    /// The power fails: what was not durable is gone, what was sent is on its way.
    pub(crate) fn crash(&mut self, store: u64) {
        let place = self.place(store);
        place.replica = None;
        place.disk.queue.clear();
        place.disk.reads.clear();
    }

    pub(crate) fn place(&mut self, store: u64) -> &mut Store {
        &mut self.stores[store as usize - 1]
    }

    /// Every store's number.
    pub(crate) fn all(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.stores.len() as u64
    }

    /// Calls a store's replica if it runs, and does what it wants done.
    pub(crate) fn act<T>(
        &mut self,
        store: u64,
        act: impl FnOnce(&mut Replica, Instant) -> T,
    ) -> Option<T> {
        let now = self.now;
        let result = self.place(store).replica.as_mut().map(|replica| act(replica, now));
        self.settle(store);
        result
    }

    /// Does what a store wants done, tells what changed, and checks everything.
    fn settle(&mut self, store: u64) {
        let mut reads = Vec::new();
        loop {
            let mut effects = Effects::default();
            let Some(replica) = &mut self.place(store).replica else { return };
            replica.take_effects(&mut effects);
            let rests = effects.is_empty();
            self.carry_out(store, effects, &mut reads);
            self.apply(store);
            if rests {
                break;
            }
        }
        self.tell_changes(store);
        for outcome in reads {
            self.end_read(store, outcome);
        }
        self.check(store);
    }

    fn carry_out(&mut self, store: u64, effects: Effects, reads: &mut Vec<ReadOutcome>) {
        for envelope in effects.messages {
            self.network.send(store, envelope.to.0, envelope.message);
        }
        let place = self.place(store);
        for write in effects.writes {
            let state = write.install.as_ref().and_then(|_| place.incoming.take());
            place.disk.queue.push_back((write, state));
        }
        reads.extend(effects.reads);
        for needed in effects.snapshots {
            let (to, least) = (needed.to, needed.at_least);
            self.out.push(format!("  {store}: store {to} needs a snapshot of {least} or later"));
        }
        for read in effects.log_reads {
            self.out.push(format!("  {store}: reads {}..{} from its disk", read.from, read.upto));
            self.place(store).disk.reads.push_back(read);
        }
        if !self.place(store).slow_disk {
            while self.persist(store) {}
        }
        if !self.place(store).slow_reads {
            while self.answer_read(store) {}
        }
    }

    /// The oldest read of a store's log is answered; false if there is none.
    pub(crate) fn answer_read(&mut self, store: u64) -> bool {
        let now = self.now;
        let place = self.place(store);
        let Some(read) = place.disk.reads.pop_front() else { return false };
        let found = place.disk.read(&read);
        if let Some(replica) = &mut place.replica {
            match found {
                Some(entries) => replica.on_log_read(now, read.id, entries),
                None => replica.on_log_read_failed(now, read.id),
            }
        }
        true
    }

    /// The oldest write of a store becomes durable, and is reported.
    pub(crate) fn persist(&mut self, store: u64) -> bool {
        let now = self.now;
        let place = self.place(store);
        let Some(write) = place.disk.persist() else { return false };
        if let Some(replica) = &mut place.replica {
            replica.on_persisted(now, write.id);
        }
        for envelope in write.responses {
            self.network.send(store, envelope.to.0, envelope.message);
        }
        true
    }

    fn apply(&mut self, store: u64) {
        let place = self.place(store);
        let Some(replica) = &mut place.replica else { return };
        if place.incoming.is_some() || place.disk.is_installing() {
            return;
        }
        let applied = place.disk.state.len() as u64;
        for entry in replica.committed_entries(LogIndex(applied + 1), usize::MAX) {
            place.disk.state.push(super::disk::chosen(&entry));
        }
        replica.on_applied(LogIndex(place.disk.state.len() as u64));
    }

    /// One line for everything that changed about a store.
    fn tell_changes(&mut self, store: u64) {
        let place = self.place(store);
        let Some(replica) = &place.replica else { return };
        let stopped = replica.is_stopped();
        let role = if stopped { "stops for good".to_string() } else { print::role(replica) };
        let (promised, committed) = (replica.promised().to_string(), replica.committed().0);
        let mut parts = Vec::new();
        if place.shown.promised != promised {
            parts.push(format!("promises {promised}"));
        }
        if place.shown.role != role {
            parts.push(role.clone());
        }
        if place.shown.committed != committed {
            parts.push(format!("commits {committed}"));
        }
        place.shown = Shown { role, promised, committed };
        if !parts.is_empty() {
            self.out.push(format!("  {store}: {}", parts.join(", ")));
        }
    }

    fn end_read(&mut self, store: u64, outcome: ReadOutcome) {
        let (ReadId(id), text) = match outcome {
            ReadOutcome::Ready { id, index } => {
                let stale = self.checker.read_ready(id, index);
                self.out.push(format!("  {store}: read {} is ready at {index}", id.0));
                return stale.map_or((), |why| self.violate(&why));
            }
            ReadOutcome::Failed { id } => (id, "failed: it no longer leads"),
        };
        self.out.push(format!("  {store}: read {id} {text}"));
    }

    fn check(&mut self, store: u64) {
        let place = &self.stores[store as usize - 1];
        let Some(replica) = &place.replica else { return };
        if let Err(why) = self.checker.check(StoreId(store), replica, place.disk.hard_state) {
            self.violate(&why);
        }
    }

    /// Something happened that must never happen. Only the first is told.
    pub(crate) fn violate(&mut self, why: &str) {
        if !self.violated {
            self.violated = true;
            self.out.push(format!("violation: {why}"));
        }
    }

    /// Delivers one message.
    pub(crate) fn deliver(&mut self, sent: Sent) {
        let Sent { from, to, message, .. } = sent;
        let text = format!("{from}->{to} {}", print::message(&message));
        if self.stores.get(to as usize - 1).is_none_or(|place| place.replica.is_none()) {
            return self.out.push(format!("{text} (down)"));
        }
        self.out.push(text);
        self.act(to, |replica, now| replica.step(now, StoreId(from), message));
    }

    /// Delivers what `filter` picks, and whatever follows that it picks too.
    pub(crate) fn deliver_all(&mut self, filter: &Filter) -> Result<(), String> {
        for _ in 0..DELIVERIES_MAX {
            let next = self.network.pool.iter().position(|it| filter.picks(it));
            let Some(at) = next.filter(|_| !self.violated) else { return Ok(()) };
            let sent = self.network.pool.remove(at);
            self.deliver(sent);
        }
        Err("the messages do not end".to_string())
    }

    /// Lets time pass in steps of ten milliseconds, each with everything that is due, and with
    /// every message that links let through. Tells changes, not messages.
    pub(crate) fn run(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now.after(time);
        let before = std::mem::take(&mut self.out);
        while self.now < end && !self.violated {
            self.now = self.now.after(Duration::from_millis(10));
            for store in self.all() {
                self.tick_if_due(store);
            }
            self.deliver_all(&Filter::default())?;
        }
        self.keep_changes(before);
        Ok(())
    }

    /// Drops from the output what is said of messages.
    pub(crate) fn keep_changes(&mut self, before: Vec<String>) {
        let new = std::mem::replace(&mut self.out, before);
        let told = |line: &String| line.starts_with("  ") || line.starts_with("violation");
        self.out.extend(new.into_iter().filter(told));
    }

    fn tick_if_due(&mut self, store: u64) {
        let now = self.now;
        let replica = &self.place(store).replica;
        if replica.as_ref().is_some_and(|replica| replica.next_timeout() <= now) {
            self.act(store, Replica::tick);
        }
    }

    /// Whether a store leads.
    pub(crate) fn leads(&self, store: u64) -> bool {
        let replica = self.stores[store as usize - 1].replica.as_ref();
        replica.is_some_and(|it| it.soft_state().role == Role::Leader)
    }
}
