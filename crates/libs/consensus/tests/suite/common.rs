//! A few replicas, a pool of messages, and disks that keep what was written. Nothing happens unless
//! a test asks for it.

use std::time::Duration;
use synod_consensus::{
    Ballot, Body, Config, ConsensusFault, Effects, Entry, EntryKind, Envelope, HardState, Instant,
    LogIndex, Membership, Message, Origin, Protocol, Replica, Restored, Role, SnapshotMeta,
    StoreId,
};

/// What a store has on its disk.
#[derive(Clone, Default)]
struct Disk {
    hard_state: HardState,
    entries: Vec<Entry>,
    /// See [`Replica::returned_after`].
    returned_after: LogIndex,
}

/// See the module documentation.
pub(crate) struct Cluster {
    protocol: Protocol,
    planted_bug: Option<ConsensusFault>,
    tune: fn(&mut Config),
    /// The membership that every store starts from.
    initial_membership: Membership,
    now: Instant,
    replicas: Vec<Option<Replica>>,
    disks: Vec<Disk>,
    /// Messages on their way: from, to, what.
    pub(crate) pool: Vec<(u64, u64, Message)>,
}

#[allow(dead_code, reason = "each test file uses its own part")]
impl Cluster {
    /// Stores 1 to `stores`, all started.
    pub(crate) fn new(
        protocol: Protocol,
        stores: u64,
        planted_bug: Option<ConsensusFault>,
    ) -> Self {
        let initial_membership = Membership::of_voters((1..=stores).map(StoreId));
        Self::with(protocol, stores, initial_membership, planted_bug, |_| {})
    }

    /// Stores 1 to `stores`, all started with the same membership, each with its configuration
    /// changed by `tune`.
    pub(crate) fn with(
        protocol: Protocol,
        stores: u64,
        initial_membership: Membership,
        planted_bug: Option<ConsensusFault>,
        tune: fn(&mut Config),
    ) -> Self {
        let mut cluster = Self {
            protocol,
            planted_bug,
            tune,
            initial_membership,
            now: Instant(0),
            replicas: (0..stores).map(|_| None).collect(),
            disks: vec![Disk::default(); stores as usize],
            pool: Vec::new(),
        };
        (1..=stores).for_each(|store| cluster.start(store));
        cluster
    }

    /// Starts a store from its disk.
    pub(crate) fn start(&mut self, store: u64) {
        let disk = self.disks[store as usize - 1].clone();
        let membership = self.initial_membership.clone();
        let snapshot = SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership };
        let restored = Restored {
            hard_state: disk.hard_state,
            snapshot,
            entries: disk.entries,
            applied: LogIndex::ZERO,
        };
        // One entry a message and one message at a time: a test decides how far a log gets.
        let mut config = Config {
            append_bytes_max: 1,
            inflight_appends_max: 1,
            planted_bug: self.planted_bug,
            ..Config::local_network(StoreId(store), self.protocol, store)
        };
        (self.tune)(&mut config);
        let mut replica = Replica::new(config, restored, self.now);
        replica.returned_after(disk.returned_after);
        self.replicas[store as usize - 1] = Some(replica);
    }

    /// A store that was removed gives up its log, keeps its promise, and starts again. `removed` is a position that was
    /// committed after the removal.
    pub(crate) fn leave_and_return(&mut self, store: u64, removed: LogIndex) {
        self.crash(store);
        let disk = &mut self.disks[store as usize - 1];
        let hard_state = HardState { committed: LogIndex::ZERO, ..disk.hard_state };
        *disk = Disk { hard_state, entries: Vec::new(), returned_after: removed };
        self.start(store);
    }

    /// Stops a store; what it sent is lost, too.
    pub(crate) fn crash(&mut self, store: u64) {
        self.replicas[store as usize - 1] = None;
        self.pool.retain(|(from, to, _)| *from != store && *to != store);
    }

    /// What every store's clock shows.
    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    /// A running store's replica.
    pub(crate) fn replica(&self, store: u64) -> &Replica {
        self.replicas[store as usize - 1].as_ref().expect("the store runs")
    }

    /// Calls a store's replica, and does what it wants done.
    pub(crate) fn act(&mut self, store: u64, act: impl FnOnce(&mut Replica, Instant)) {
        let now = self.now;
        let Some(replica) = &mut self.replicas[store as usize - 1] else { return };
        act(replica, now);
        loop {
            let mut effects = Effects::default();
            let replica = self.replicas[store as usize - 1].as_mut().expect("it runs");
            replica.take_effects(&mut effects);
            if effects.is_empty() {
                break;
            }
            for read in effects.log_reads {
                let entries = &self.disks[store as usize - 1].entries;
                let entry = entries[read.from.0 as usize - 1].clone();
                replica.on_log_read(now, read.id, vec![entry]);
            }
            let sent = effects.messages.into_iter();
            let mut send: Vec<Envelope> = sent.collect();
            for write in effects.writes {
                let disk = &mut self.disks[store as usize - 1];
                if let Some(from) = write.truncate_from {
                    disk.entries.truncate(from.0 as usize - 1);
                }
                for entry in write.entries.iter().cloned() {
                    disk.entries.truncate(entry.index.0 as usize - 1);
                    disk.entries.push(entry);
                }
                disk.hard_state = write.hard_state.unwrap_or(disk.hard_state);
                replica.on_persisted(now, write.id);
                send.extend(write.responses);
            }
            replica.on_applied(replica.applicable());
            self.pool.extend(send.into_iter().map(|it| (store, it.to.0, it.message)));
        }
    }

    /// Delivers the first message that `wanted` holds for; false if there is none.
    pub(crate) fn deliver_one(&mut self, wanted: impl Fn(u64, u64, &Message) -> bool) -> bool {
        let found = self.pool.iter().position(|(from, to, it)| wanted(*from, *to, it));
        let Some(at) = found else { return false };
        let (from, to, message) = self.pool.remove(at);
        self.act(to, |replica, now| replica.step(now, StoreId(from), message));
        true
    }

    /// Delivers every message that `wanted` holds for, and what follows from them.
    pub(crate) fn deliver(&mut self, wanted: impl Fn(u64, u64, &Message) -> bool) {
        while self.deliver_one(&wanted) {}
    }

    /// Makes `store` leader with the support of `voters`, by letting so much time pass that nobody
    /// believes in an earlier leader. Nothing else is delivered.
    pub(crate) fn elect(&mut self, store: u64, voters: &[u64]) {
        self.now = self.now.after(Duration::from_secs(10));
        self.pool.clear();
        for _ in 0..3 {
            self.now = self.now.after(Duration::from_secs(2));
            self.act(store, Replica::tick);
            let between = |from, to| {
                (from == store && voters.contains(&to)) || (to == store && voters.contains(&from))
            };
            while self.replica(store).soft_state().role != Role::Leader {
                if !self.deliver_one(|from, to, _| between(from, to)) {
                    break;
                }
            }
            if self.replica(store).soft_state().role == Role::Leader {
                return;
            }
        }
        panic!("store {store} was not elected by {voters:?}");
    }

    /// Lets `candidates` all get as far as asking for votes in the same term, supported by `voter`.
    pub(crate) fn campaign_together(&mut self, candidates: &[u64], voter: u64) {
        self.now = self.now.after(Duration::from_secs(10));
        for store in candidates {
            self.act(*store, Replica::tick);
        }
        let is_pre_vote =
            |it: &Message| matches!(it.body, Body::Canvass { .. } | Body::CanvassReply { .. });
        self.deliver(|from, to, it| (from == voter || to == voter) && is_pre_vote(it));
    }

    /// Lets time pass, in steps of ten milliseconds; every running store ticks, and what `wanted`
    /// holds for is delivered in time.
    pub(crate) fn pass(&mut self, time: Duration, wanted: impl Fn(u64, u64, &Message) -> bool) {
        let end = self.now.after(time);
        while self.now < end {
            self.now = self.now.after(Duration::from_millis(10));
            for store in 1..=self.replicas.len() as u64 {
                self.act(store, Replica::tick);
            }
            self.deliver(&wanted);
        }
    }

    /// Who leads, if one running store does under the highest ballot.
    pub(crate) fn leader(&self) -> Option<u64> {
        let leads = |it: &&Replica| it.soft_state().role == Role::Leader;
        let leaders = self.replicas.iter().flatten().filter(leads);
        leaders.max_by_key(|it| it.soft_state().ballot).map(|it| it.config().store.0)
    }

    /// The entries that a store knows to be committed.
    pub(crate) fn committed(&self, store: u64) -> &[Entry] {
        let committed = self.replica(store).committed();
        let entries = &self.disks[store as usize - 1].entries;
        &entries[..entries.partition_point(|entry| entry.index <= committed)]
    }

    /// The payloads that a store knows to be committed, but for those without one.
    pub(crate) fn committed_payloads(&self, store: u64) -> Vec<bytes::Bytes> {
        let commands = self.committed(store).iter().filter(|it| it.kind == EntryKind::Command);
        commands.map(|it| it.payload.clone()).collect()
    }

    /// Lets a leader propose one command.
    pub(crate) fn propose(&mut self, store: u64, payload: &'static str) {
        let origin = Origin { store: StoreId(store), incarnation: 1, sequence: 1 };
        self.act(store, |replica, now| {
            replica.propose(now, [(origin, payload.into())]).expect("it leads");
        });
    }
}
