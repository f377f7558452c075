//! Draws scenarios from seeds, and adapts them to the needs of tests.

use super::{FaultKinds, InjectedFault, OperatorKinds, Scenario, SetupFault, TransactionKinds};
use crate::core::synod_core;
use crate::network::LinkFaults;
use crate::random::Random;
use crate::time::{MILLISECOND, SECOND};
use std::time::Duration;
use synod_consensus::{Protocol, QuorumSizes};
use synod_transaction::Config as TransactionConfig;

/// Maximum sync duration from which on syncs dominate a run, in microseconds.
const SLOW_SYNC: u64 = 20_000;
/// Maximum sync duration in runs with transactions over several groups, in microseconds: each waits
/// for about six syncs.
const TRANSACTED_SYNC_MAX: u64 = 40_000;

/// Maximum number of spare stores: enough to replace half of a group, few enough to keep runs
/// short.
const SPARES_MAX: u64 = 3;

/// One run in this many has lock clients. They wait for sessions to expire, which takes seconds.
const LOCK_CLIENTS_ODDS: u64 = 8;

impl Scenario {
    /// Draws the scenario of a seed.
    #[must_use]
    pub fn draw(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let mut random = Random::new(seed).split("scenario");
        let faults = draw_faults(&mut random);
        let harsh = random.one_in(2);
        let drift_per_million = *random.pick(&[0, 100, 5_000]);
        Self {
            seed,
            protocol,
            core: synod_core,
            stores,
            workload: None,
            clients: random.between(3, 6) as usize,
            transactors: 0,
            other_key_spaces: 3,
            transaction_kinds: TransactionKinds::default(),
            lock_clients: 0,
            locks: 1,
            lock_clients_all_write: false,
            stall_odds: 4,
            stall: (50 * MILLISECOND, 2 * SECOND),
            transactions: TransactionConfig::default(),
            lease_assumed: TransactionConfig::default().lease,
            watchers: random.between(1, 3) as usize,
            fault_phase: random.between(4, 8) * SECOND,
            fault_every: random.between(200, 1_500) * MILLISECOND,
            faults,
            links: draw_links(&mut random, harsh),
            sync_max: *random.pick(&[500, 2_000, 20_000, 100_000]),
            apply_max: *random.pick(&[50, 500, 20_000]),
            long_apply_odds: 0,
            long_apply: (100 * MILLISECOND, 3 * SECOND),
            questions_wait: false,
            drift_per_million,
            election_timeout: Duration::from_millis(*random.pick(&[100, 200, 400])),
            append_bytes_max: *random.pick(&[1, 200, 1_000, 1 << 20]),
            inflight_appends_max: *random.pick(&[1, 2, 16]),
            log_memory_bytes_max: usize::MAX,
            trailing_bytes: *random.pick(&[0, 1_000, 20_000]),
            segment_bytes: *random.pick(&[8_192, 32_768, 1 << 20]),
            flush_every: random.between(100, 1_500) * MILLISECOND,
            injected_fault: InjectedFault::Nothing,
            setup_fault: SetupFault::Nothing,
            users: 0,
            tree_clients: 0,
            producers: 0,
            consumers: 0,
            transactional_producers: 0,
            created_groups: 0,
            muted: Vec::new(),
            drift_assumed_per_million: drift_per_million,
            record: random.one_in(4),
            crash_at: None,
            defers: Random::new(seed).split("deferral").one_in(3),
            spares: 0,
            operator: OperatorKinds::default(),
            operate_every: 0,
            lease_drift_ppm: None,
            priorities: Vec::new(),
            quorums: None,
        }
        .with_operator()
        .with_lock_clients(LOCK_CLIENTS_ODDS)
    }

    /// Adds lock clients with a probability of 1 in `odds`.
    fn with_lock_clients(mut self, odds: u64) -> Self {
        let mut random = Random::new(self.seed).split("lockers");
        let lock_clients = random.between(2, 5) as usize;
        self.locks = random.between(2, 3);
        self.stall_odds = *random.pick(&[2, 4, 16]);
        self.stall.1 = *random.pick(&[2 * SECOND, 8 * SECOND]);
        self.lock_clients = if random.one_in(odds) { lock_clients } else { 0 };
        self
    }

    /// Draws the scenario of a seed, with lock clients.
    #[must_use]
    pub fn locking(seed: u64, protocol: Protocol, stores: usize) -> Self {
        Self { clients: 2, ..Self::draw(seed, protocol, stores).with_lock_clients(1) }
    }

    /// Draws the scenario of a seed, including the number of stores.
    #[must_use]
    pub fn draw_any(seed: u64, protocol: Protocol) -> Self {
        Self::draw(seed, protocol, Self::stores_of(seed))
    }

    /// Draws the number of stores of a seed: three to seven, odd numbers more often.
    #[must_use]
    pub fn stores_of(seed: u64) -> usize {
        *Random::new(seed).split("stores").pick(&[3, 3, 3, 4, 5, 5, 6, 7])
    }

    /// Draws the operator's actions, and the settings of leases, priorities and quorums.
    fn with_operator(mut self) -> Self {
        let mut random = Random::new(self.seed).split("operator");
        draw_disk_faults(&mut random, &mut self.faults);
        let paxos = self.protocol == Protocol::Paxos;
        if random.one_in(2) {
            self.operator = OperatorKinds {
                membership: !random.one_in(4),
                transfer: random.one_in(2),
                quorums: paxos && random.one_in(3),
            };
        }
        self.operate_every = random.between(60, 600) * MILLISECOND;
        let spares = random.between(1, SPARES_MAX) as usize;
        let wanted = self.operator.membership || self.faults.rot;
        self.spares = if wanted { spares } else { 0 };
        if random.one_in(3) {
            let drift = *random.pick(&[0, 100, 5_000, 50_000]);
            self.drift_per_million = drift;
            self.drift_assumed_per_million = drift;
            self.lease_drift_ppm = u32::try_from(drift).ok();
        }
        let draw_priority = random.one_in(3);
        let priorities = (0..self.stores + SPARES_MAX as usize).map(|_| random.between(4, 8) as u8);
        let priorities: Vec<u8> = priorities.collect();
        self.priorities = if draw_priority { priorities } else { Vec::new() };
        let commit = random.between(1, self.stores as u64) as u8;
        let flexible = random.one_in(6) && paxos;
        let elect = self.stores as u8 + 1 - commit;
        self.quorums = flexible.then_some(QuorumSizes { elect, commit });
        // In some runs so little that entries for followers are read from disk.
        self.log_memory_bytes_max = *random.pick(&[usize::MAX, usize::MAX, 5_000, 500, 0]);
        self
    }

    /// Removes the operator's actions and damaged logs from a scenario.
    #[must_use]
    pub fn without_operator(mut self) -> Self {
        self.operator = OperatorKinds::default();
        self.faults.rot = false;
        self.spares = 0;
        self
    }

    /// A short scenario without faults, except for those that tests add.
    #[must_use]
    pub fn quiet(seed: u64, protocol: Protocol, stores: usize) -> Self {
        Self {
            fault_phase: 2 * SECOND,
            fault_every: 0,
            faults: FaultKinds::default(),
            links: LinkFaults::QUIET,
            drift_per_million: 0,
            drift_assumed_per_million: 0,
            sync_max: 500,
            apply_max: 50,
            spares: 0,
            lock_clients: 0,
            operator: OperatorKinds::default(),
            lease_drift_ppm: None,
            priorities: Vec::new(),
            quorums: None,
            ..Self::draw(seed, protocol, stores)
        }
    }

    /// A short scenario in which logs are truncated or overwritten, snapshots installed and
    /// segments reclaimed, without power losses, except for the one that tests add.
    #[must_use]
    pub fn eventful(seed: u64, protocol: Protocol) -> Self {
        Self {
            workload: None,
            clients: 4,
            watchers: 1,
            fault_phase: 3 * SECOND,
            fault_every: 400 * MILLISECOND,
            faults: FaultKinds { partition: true, ..FaultKinds::default() },
            election_timeout: Duration::from_millis(100),
            append_bytes_max: 1_000,
            trailing_bytes: 0,
            segment_bytes: 8_192,
            flush_every: 300 * MILLISECOND,
            record: false,
            ..Self::quiet(seed, protocol, 3)
        }
    }

    /// Draws the scenario of a seed, with many lock clients that all pause between the decision to
    /// write and the write.
    #[must_use]
    pub fn fencing(seed: u64, protocol: Protocol) -> Self {
        let base = Self::locking(seed, protocol, 3);
        Self {
            workload: None,
            clients: 1,
            lock_clients: 24,
            locks: 8,
            lock_clients_all_write: true,
            stall_odds: 1,
            stall: (3 * SECOND, 9 * SECOND),
            fault_phase: 20 * SECOND,
            sync_max: base.sync_max.min(TRANSACTED_SYNC_MAX),
            ..base
        }
    }

    /// Draws the scenario of a seed, with users whose rights are granted and withdrawn, and no other clients.
    #[must_use]
    pub fn with_users(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let users = Random::new(seed).split("users").between(2, 6) as usize;
        let base = Self::draw(seed, protocol, stores).without_operator();
        Self { users, clients: 0, watchers: 0, lock_clients: 0, workload: None, ..base }
    }

    /// Draws the scenario of a seed, with clients of the tree and no others.
    #[must_use]
    pub fn with_tree(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let mut random = Random::new(seed).split("tree clients");
        let tree_clients = random.between(2, 6) as usize;
        let mut base = Self::draw(seed, protocol, stores).without_operator();
        if random.one_in(3) {
            // Logs are short, so that a store which was away for a moment gets a snapshot, which has no events.
            (base.trailing_bytes, base.segment_bytes) = (0, 8_192);
            base.flush_every = 300 * MILLISECOND;
            base.faults.partition = true;
        }
        Self { tree_clients, clients: 0, watchers: 0, lock_clients: 0, workload: None, ..base }
    }

    /// Draws the scenario of a seed, in which groups are created, moved and deleted.
    #[must_use]
    pub fn with_groups(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let mut random = Random::new(seed).split("groups");
        let base = Self::draw(seed, protocol, stores);
        let (clients, fault_phase) = (base.clients + 2, 2 * base.fault_phase);
        let created_groups = random.between(1, 4) as usize;
        let sync_max = base.sync_max.min(TRANSACTED_SYNC_MAX);
        Self { created_groups, clients, fault_phase, sync_max, lock_clients: 0, ..base }
    }

    /// Draws the scenario of a seed, with producers and a consumer group, and no other clients. In half of the runs, producers also
    /// write to groups that are created, moved and deleted.
    #[must_use]
    pub fn with_streams(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let mut random = Random::new(seed).split("stream clients");
        let mut base = Self::with_groups(seed, protocol, stores);
        if random.one_in(2) {
            base.created_groups = 0;
        }
        if random.one_in(2) {
            // Logs are short, so that a store which was away for a moment gets a snapshot of what it lacks.
            (base.trailing_bytes, base.segment_bytes) = (0, 8_192);
            base.flush_every = 300 * MILLISECOND;
            base.faults.partition = true;
        }
        let (producers, consumers) = (random.between(2, 4) as usize, random.between(2, 4) as usize);
        // If every entry were slow, so many batches in flight would overload the stores even without faults.
        let apply_max = base.apply_max.min(5_000);
        let transactional_producers = random.between(2, 3) as usize;
        Self {
            producers,
            consumers,
            transactional_producers,
            apply_max,
            clients: 0,
            watchers: 0,
            ..base
        }
    }

    /// Like [`Scenario::transactional`], with messages in the commits, and change feeds.
    #[must_use]
    pub fn with_messages(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let base = Self::transactional(seed, protocol, stores);
        Self {
            transaction_kinds: TransactionKinds { messages: true, ..base.transaction_kinds },
            ..base
        }
    }

    /// Draws the scenario of a seed, with two or three more key spaces and clients that commit
    /// transactions over them.
    #[must_use]
    pub fn transactional(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let mut random = Random::new(seed).split("transactors");
        let base = Self::draw(seed, protocol, stores).without_operator();
        // On slow disks, each client commits little.
        let slow = base.sync_max >= SLOW_SYNC;
        let transactors = if slow { random.between(6, 9) } else { random.between(2, 4) } as usize;
        let fault_phase = if slow { 2 * base.fault_phase } else { base.fault_phase };
        let lease = Duration::from_millis(*random.pick(&[100, 300, 2_000]));
        // With a short timeout, clients give up on responses that still arrive later.
        let answer_timeout = Duration::from_millis(*random.pick(&[100, 400, 2_000]));
        let transactions =
            TransactionConfig { lease, answer_timeout, ..TransactionConfig::default() };
        let sync_max = base.sync_max.min(TRANSACTED_SYNC_MAX);
        let lease_assumed = lease;
        let lock_clients = 0;
        Self {
            other_key_spaces: random.between(2, 3),
            transaction_kinds: draw_transaction_kinds(&mut random),
            transactors,
            lock_clients,
            transactions,
            lease_assumed,
            fault_phase,
            sync_max,
            ..base
        }
    }

    /// Draws the scenario of a seed, with six to eight busy key spaces, transactions over them, and entries that take long to
    /// apply.
    #[must_use]
    pub fn busy_groups(seed: u64, protocol: Protocol, stores: usize) -> Self {
        let other_key_spaces = Random::new(seed).split("busy groups").between(5, 7);
        let clients = 3 * (other_key_spaces as usize + 1);
        let base = Self::transactional(seed, protocol, stores);
        // If every entry were slow, so many clients would overload the stores even without faults.
        let apply_max = base.apply_max.min(500);
        Self { other_key_spaces, clients, apply_max, ..base }.with_long_applies()
    }

    /// Lets some entries take long to apply.
    #[must_use]
    pub fn with_long_applies(self) -> Self {
        let long_apply_odds = *Random::new(self.seed).split("long applies").pick(&[50, 150, 400]);
        Self { long_apply_odds, ..self }
    }
}

fn draw_transaction_kinds(random: &mut Random) -> TransactionKinds {
    TransactionKinds {
        step_fault_odds: *random.pick(&[0, 40, 100, 300]),
        outage: random.one_in(3),
        deletions: *random.pick(&[0, 0, 0, 0, 1, 2]),
        rights: random.one_in(2),
        backups: random.one_in(2),
        messages: false,
    }
}

fn draw_faults(random: &mut Random) -> FaultKinds {
    // One run in eight has only faults of the network.
    if random.one_in(8) {
        return FaultKinds::default();
    }
    FaultKinds {
        crash: random.one_in(2),
        partition: random.one_in(2),
        one_way: random.one_in(3),
        pause: random.one_in(3),
        failed_sync: random.one_in(4),
        blackout: random.one_in(4),
        leader_crash: random.one_in(5),
        ..FaultKinds::default()
    }
}

fn draw_links(random: &mut Random, harsh: bool) -> LinkFaults {
    if !harsh {
        return LinkFaults::QUIET;
    }
    LinkFaults {
        loss_per_million: *random.pick(&[0, 1_000, 20_000, 100_000]),
        double_per_million: *random.pick(&[0, 10_000, 100_000]),
        delay_min: 50,
        delay_max: *random.pick(&[500, 5_000, 20_000]),
        spike_per_million: *random.pick(&[0, 10_000, 50_000]),
        spike_max: 300_000,
    }
}

/// Drawn separately, so that what a seed drew before these faults existed stays the same.
fn draw_disk_faults(random: &mut Random, faults: &mut FaultKinds) {
    faults.slow_disk = random.one_in(5);
    faults.stalled_disk = random.one_in(6);
    faults.full_disk = random.one_in(6);
    faults.rot = random.one_in(5);
}
