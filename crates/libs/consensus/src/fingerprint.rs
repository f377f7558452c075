//! Fingerprints of a replica's state, for searches that visit every state once.

use crate::leader::Leadership;
use crate::progress::{Mode, Progress};
use crate::replica::State;
use crate::{Instant, PRIORITY_HIGHEST, Replica};
use std::hash::{Hash, Hasher};

/// FNV-1a with 128 bits (Fowler, Noll, Vo): the same on every machine and in every release, and
/// wide enough that a search over billions of states meets no collision by chance.
struct Fnv(u128);

const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u128::from(*byte)).wrapping_mul(PRIME);
        }
    }

    fn finish(&self) -> u64 {
        (self.0 >> 64) as u64 ^ self.0 as u64
    }
}

impl Replica {
    /// Fingerprint of everything but time that determines the replica's future. Two replicas with
    /// the same configuration have equal fingerprints only if they react equally to equal inputs
    /// from here on, as long as the same timers expire and the same leaders and candidates count as
    /// alive.
    ///
    /// Not included: instants (of timers, of the last message from a leader or follower, of the
    /// last progress of phase 1, of leases, of writes in flight), the generator of random timeouts,
    /// the configuration, and the ids of writes, of which only the order matters. Included: effects
    /// that were not taken yet.
    #[must_use]
    pub fn fingerprint(&self) -> u128 {
        let mut hasher = Fnv(OFFSET_BASIS);
        self.hash_durable_part(&mut hasher);
        self.hash_state(&mut hasher);
        self.hash_effects(&mut hasher);
        hasher.0
    }

    /// Like [`Replica::fingerprint`], for replicas whose future depends on the time `now`, too:
    /// equal only if equal inputs at equal times from now on lead to equal reactions. Times count
    /// relative to `now`, as far as they still matter.
    ///
    /// The generator is still not included: with an [`crate::Config::election_timeout`] of one
    /// microsecond timeouts always have that length, and chance decides nothing.
    #[must_use]
    pub fn fingerprint_at(&self, now: Instant) -> u128 {
        let mut hasher = Fnv(OFFSET_BASIS);
        self.fingerprint().hash(&mut hasher);
        self.hash_times(now, &mut hasher);
        hasher.0
    }

    /// Hashes ages up to the limit above which no rule tells them apart, and deadlines until they
    /// have passed.
    fn hash_times(&self, now: Instant, hasher: &mut impl Hasher) {
        let timeout = self.config.election_timeout;
        let age = |at: Instant| now.since(at).min(timeout);
        self.heard_leader_at.map(age).hash(hasher);
        let lately = self.phase_one_progress.filter(|it| age(it.at) < timeout);
        lately.map(|it| (it.candidate, age(it.at))).hash(hasher);
        self.election_due().since(now).hash(hasher);
        self.writer.each_since().for_each(|since| age(since).hash(hasher));
        let State::Leader(leadership) = &self.state else { return };
        leadership.hash_due(now, hasher);
        leadership.sent_rounds.each_sent().for_each(|(round, at)| (round, age(at)).hash(hasher));
        for (_, progress) in leadership.progress.iter() {
            (age(progress.heard_at), progress.bound_until.since(now)).hash(hasher);
            if let Mode::Snapshot { asked_at } = progress.mode {
                now.since(asked_at).min(timeout * 4).hash(hasher);
            }
        }
        if self.config.priority < PRIORITY_HIGHEST {
            now.since(leadership.priority_checked_at).min(timeout * 10).hash(hasher);
        }
    }

    fn hash_durable_part(&self, hasher: &mut impl Hasher) {
        (self.promised, &self.log, self.committed, self.applied).hash(hasher);
        (self.verified, self.bound_to, self.is_stopped(), self.returned_after).hash(hasher);
        (self.soft_state(), self.declines).hash(hasher);
        self.writer.hash_untimed(hasher);
        self.reader.hash(hasher);
    }

    fn hash_state(&self, hasher: &mut impl Hasher) {
        std::mem::discriminant(&self.state).hash(hasher);
        match &self.state {
            State::Follower => {}
            State::PreCandidate { ballot, granted } | State::Candidate { ballot, granted, .. } => {
                (ballot, granted).hash(hasher);
            }
            State::Preparing(preparation) => preparation.hash(hasher),
            State::Leader(leadership) => leadership.hash_untimed(hasher),
        }
    }

    fn hash_effects(&self, hasher: &mut impl Hasher) {
        let effects = &self.effects;
        (&effects.messages, &effects.reads, &effects.snapshots, effects.soft_state).hash(hasher);
        effects.log_reads.hash(hasher);
    }
}

impl Leadership {
    fn hash_untimed(&self, hasher: &mut impl Hasher) {
        (self.ballot, self.noop_index, self.uncommitted_bytes).hash(hasher);
        (self.round, &self.rounds, &self.waiting_reads).hash(hasher);
        self.transfer.as_ref().map(|transfer| (transfer.to, transfer.requested)).hash(hasher);
        (self.campaign_requested, &self.asked_to_succeed).hash(hasher);
        for (store, progress) in self.progress.iter() {
            store.hash(hasher);
            progress.hash_untimed(hasher);
        }
    }
}

impl Progress {
    fn hash_untimed(&self, hasher: &mut impl Hasher) {
        (self.matched, self.next, self.sent_committed, self.matched_in_round).hash(hasher);
        (self.confirmed_round, self.standing, self.reading).hash(hasher);
        std::mem::discriminant(&self.mode).hash(hasher);
        match &self.mode {
            Mode::Probe { waiting } => waiting.hash(hasher),
            Mode::Replicate { inflight } => inflight.hash(hasher),
            Mode::Snapshot { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        Ballot, Body, Config, Effects, HardState, Instant, LogIndex, Membership, Message, Protocol,
        Replica, Restored, SnapshotMeta, StoreId,
    };

    fn replica(seed: u64, at: Instant) -> Replica {
        let membership = Membership::of_voters((1..=3).map(StoreId));
        let restored = Restored {
            hard_state: HardState::default(),
            snapshot: SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership },
            entries: Vec::new(),
            applied: LogIndex::ZERO,
        };
        Replica::new(Config::local_network(StoreId(1), Protocol::Raft, seed), restored, at)
    }

    fn heartbeat(replica: &mut Replica, at: Instant, round: u64) {
        let body = Body::Heartbeat { committed: LogIndex::ZERO, round: 1 };
        let message = Message { ballot: Ballot::new(round, StoreId(2)), body };
        replica.step(at, StoreId(2), message);
    }

    #[test]
    fn at_a_moment_only_times_that_matter_from_then_on_make_a_difference() {
        let (mut one, mut other) = (replica(1, Instant(0)), replica(1, Instant(0)));
        heartbeat(&mut one, Instant(100), 3);
        heartbeat(&mut other, Instant(200), 3);
        assert_eq!(one.fingerprint(), other.fingerprint());
        assert_ne!(one.fingerprint_at(Instant(300)), other.fingerprint_at(Instant(300)));
        let late = Instant(2_000_000);
        assert_eq!(one.fingerprint_at(late), other.fingerprint_at(late), "both timers ran out");
    }

    #[test]
    fn time_chance_and_the_numbers_of_writes_make_no_difference() {
        let (mut one, mut other) = (replica(1, Instant(0)), replica(2, Instant(77)));
        assert_eq!(one.fingerprint(), other.fingerprint());
        heartbeat(&mut one, Instant(100), 3);
        assert_ne!(one.fingerprint(), other.fingerprint());
        // The other replica follows an earlier leader first, which takes one more write.
        heartbeat(&mut other, Instant(200), 2);
        other.take_effects(&mut Effects::default());
        other.on_persisted(Instant(201), crate::WriteId(1));
        heartbeat(&mut other, Instant(300), 3);
        let taken = |replica: &mut Replica| {
            let mut effects = Effects::default();
            replica.take_effects(&mut effects);
            let write = effects.writes.last().expect("the promise is written").id;
            let before = replica.fingerprint();
            replica.on_persisted(Instant(400), write);
            (before, replica.fingerprint())
        };
        let (one, other) = (taken(&mut one), taken(&mut other));
        assert_eq!(one.1, other.1);
        assert_ne!(one.0, other.0, "different promises were on disk");
        assert_ne!(one.0, one.1, "whether it is durable makes a difference");
    }
}
