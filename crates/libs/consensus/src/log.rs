//! A replica's log after the last compaction. The newest entries are in memory. Older ones are only
//! on the host's disk; the log still knows their ballots and memberships.
//!
//! # Invariants
//! - Entries in memory are consecutive and follow the evicted ones, which follow the snapshot.
//! - `memberships` starts with the one in force at the snapshot and contains every later one, in
//!   order.
//! - Only applied entries are evicted: they are committed and durable, and never change.

use crate::evicted::Evicted;
use crate::runs::Runs;
use crate::{
    Ballot, Entries, Entry, EntryKind, LogIndex, Membership, Position, SnapshotMeta, StoreId,
};

/// Approximate size of the runs that hold restored entries, in bytes. The memory of a run is freed
/// as a whole, so a single run would stay until the last entry may go; much smaller runs would only
/// be more of them.
const RESTORED_RUN_BYTES: usize = 256 << 10;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Log {
    snapshot: Position,
    evicted: Evicted,
    /// The first position in memory: after the evicted entries, or after the snapshot.
    in_memory_from: LogIndex,
    entries: Runs,
    memberships: Vec<(LogIndex, Membership)>,
}

impl Log {
    pub(crate) fn new(snapshot: SnapshotMeta, entries: Vec<Entry>) -> Self {
        let mut log = Self {
            snapshot: Position { index: snapshot.index, ballot: snapshot.ballot },
            evicted: Evicted::default(),
            in_memory_from: snapshot.index.next(),
            entries: Runs::default(),
            memberships: vec![(snapshot.index, snapshot.membership)],
        };
        Entries::in_runs(entries, RESTORED_RUN_BYTES).into_iter().for_each(|run| log.append(run));
        log
    }

    /// The first position that the log still holds, in memory or on disk.
    pub(crate) fn first(&self) -> LogIndex {
        self.snapshot.index.next()
    }

    /// The first position in memory; after the last one if there is none.
    pub(crate) fn first_in_memory(&self) -> LogIndex {
        self.in_memory_from
    }

    /// The last position, or the snapshot's if no entry follows it.
    pub(crate) fn last(&self) -> LogIndex {
        self.in_memory_from.plus(self.entries.len() as u64).previous()
    }

    pub(crate) fn last_position(&self) -> Position {
        let index = self.last();
        Position { index, ballot: self.ballot_at(index).expect("the last position has a ballot") }
    }

    /// The ballot at `index`; `None` if the position is compacted or does not exist yet.
    #[inline]
    pub(crate) fn ballot_at(&self, index: LogIndex) -> Option<Ballot> {
        if index >= self.first_in_memory() {
            return self.get(index).map(|entry| entry.ballot);
        }
        match index {
            _ if index == self.snapshot.index => Some(self.snapshot.ballot),
            _ if index < self.snapshot.index => None,
            _ => self.evicted.ballot_at(index),
        }
    }

    /// The entry at `index`, if it is in memory.
    #[inline]
    pub(crate) fn get(&self, index: LogIndex) -> Option<&Entry> {
        let offset = index.0.checked_sub(self.first_in_memory().0)?;
        self.entries.get(usize::try_from(offset).expect("a log in memory has a usize length"))
    }

    /// The membership in force: the newest one in the log, committed or not.
    pub(crate) fn membership(&self) -> &Membership {
        &self.memberships.last().expect("the snapshot's membership is always there").1
    }

    /// Whether `store` votes in the last committed membership or in a later one.
    pub(crate) fn may_vote(&self, store: StoreId, committed: LogIndex) -> bool {
        let undecided = self.memberships.iter().filter(|(at, _)| *at > committed);
        let decided = self.memberships.iter().rfind(|(at, _)| *at <= committed);
        decided.into_iter().chain(undecided).any(|(_, membership)| membership.is_voter(store))
    }

    /// Whether a membership after `index` has `store`.
    pub(crate) fn has_member_after(&self, store: StoreId, index: LogIndex) -> bool {
        let mut later = self.memberships.iter().filter(|(at, _)| *at > index);
        later.any(|(_, membership)| membership.stores().any(|it| it == store))
    }

    /// The position of the membership in force.
    pub(crate) fn membership_index(&self) -> LogIndex {
        self.memberships.last().expect("the snapshot's membership is always there").0
    }

    pub(crate) fn membership_at(&self, index: LogIndex) -> &Membership {
        let found = self.memberships.iter().rev().find(|(at, _)| *at <= index);
        &found.expect("the snapshot's membership is below every position held").1
    }

    #[inline]
    pub(crate) fn append(&mut self, entries: Entries) {
        let Some(first) = entries.first_index() else { return };
        assert!(first == self.last().next(), "entries are appended without a gap");
        if entries.may_hold_memberships() {
            entries.iter().for_each(|entry| self.note_membership(entry));
        }
        self.entries.push(entries);
    }

    /// Replaces the entry at the same position.
    pub(crate) fn replace(&mut self, entry: Entry) {
        let held = entry.index >= self.first_in_memory() && entry.index <= self.last();
        assert!(held, "only an entry in memory can be replaced");
        self.memberships.retain(|(at, _)| *at != entry.index);
        self.note_membership(&entry);
        self.memberships.sort_by_key(|(at, _)| *at);
        let offset = (entry.index.0 - self.first_in_memory().0) as usize;
        self.entries.set(offset, entry);
    }

    fn note_membership(&mut self, entry: &Entry) {
        if entry.kind == EntryKind::Membership {
            let membership = Membership::decode(&entry.payload)
                .expect("a membership is checked before it is proposed");
            self.memberships.push((entry.index, membership));
        }
    }

    /// Removes all entries from `from` on; memberships among them are rolled back.
    pub(crate) fn truncate(&mut self, from: LogIndex) {
        assert!(from >= self.first_in_memory(), "evicted and compacted entries are committed");
        self.entries.truncate((from.0 - self.first_in_memory().0) as usize);
        self.memberships.retain(|(at, _)| *at < from);
    }

    /// Injected fault: a membership stays in force although its entry is removed.
    pub(crate) fn truncate_without_memberships(&mut self, from: LogIndex) {
        let kept = self.memberships.clone();
        self.truncate(from);
        self.memberships = kept;
    }

    /// Drops everything up to `index`, and returns the metadata of the snapshot that replaces it.
    pub(crate) fn compact(&mut self, index: LogIndex) -> SnapshotMeta {
        let meta = self.snapshot_meta(index);
        let gone = index.next().0.saturating_sub(self.first_in_memory().0) as usize;
        self.entries.remove_first(gone);
        self.evicted.compact(index);
        self.snapshot = Position { index, ballot: meta.ballot };
        self.in_memory_from = self.in_memory_from.max(index.next());
        self.memberships.retain(|(at, _)| *at > index);
        self.memberships.insert(0, (index, meta.membership.clone()));
        meta
    }

    /// Total weight of the entries in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.entries.weight_bytes()
    }

    /// Evicts entries up to `upto` from memory, the oldest first, while all entries in memory weigh
    /// more than `bytes_max`.
    pub(crate) fn evict(&mut self, upto: LogIndex, bytes_max: usize) {
        while self.entries.weight_bytes() > bytes_max {
            let Some(entry) = self.entries.front().filter(|entry| entry.index <= upto) else {
                return;
            };
            self.evicted.push(entry);
            self.in_memory_from = entry.index.next();
            self.entries.remove_first(1);
        }
    }

    /// The last position that may be compacted so that about `trailing_bytes` up to `upto` stay;
    /// `None` if the log is shorter.
    pub(crate) fn compaction_point(
        &self,
        upto: LogIndex,
        trailing_bytes: usize,
    ) -> Option<LogIndex> {
        let mut kept_bytes = 0;
        let in_memory = self.entries.iter_from(0).rev().filter(|entry| entry.index <= upto);
        for entry in in_memory {
            kept_bytes += entry.weight_bytes();
            if kept_bytes > trailing_bytes {
                return Some(entry.index);
            }
        }
        let missing_bytes = trailing_bytes - kept_bytes;
        self.evicted.end_before(upto, missing_bytes)
    }

    /// Metadata of a snapshot at `index`, which the log must still hold.
    pub(crate) fn snapshot_meta(&self, index: LogIndex) -> SnapshotMeta {
        let ballot = self.ballot_at(index).expect("the log must hold the snapshot's index");
        SnapshotMeta { index, ballot, membership: self.membership_at(index).clone() }
    }

    /// Entries in memory from `from` to `upto`: at most `bytes_max` together, but at least one if
    /// there is any.
    #[inline]
    pub(crate) fn slice(&self, from: LogIndex, upto: LogIndex, bytes_max: usize) -> Entries {
        let end = (upto.next().0).saturating_sub(self.first_in_memory().0) as usize;
        self.entries.share(self.offset(from), end, bytes_max)
    }

    /// Entries in memory from `from` to `upto`.
    #[inline]
    pub(crate) fn iter(&self, from: LogIndex, upto: LogIndex) -> impl Iterator<Item = &Entry> {
        let count = (upto.next().0).saturating_sub(from.0) as usize;
        self.entries.range(self.offset(from), count)
    }

    /// Total weight of the entries in memory from `from` to `upto`.
    pub(crate) fn weight_bytes(&self, from: LogIndex, upto: LogIndex) -> usize {
        let from = from.max(self.first_in_memory());
        let end = (upto.next().0).saturating_sub(self.first_in_memory().0) as usize;
        self.entries.weight_between(self.offset(from), end)
    }

    #[inline]
    fn offset(&self, from: LogIndex) -> usize {
        assert!(from >= self.first_in_memory(), "only entries in memory are returned");
        (from.0 - self.first_in_memory().0) as usize
    }

    /// The last position at or below `index` whose round is at most `round`: up to there a
    /// follower's log and a leader's may match, above they cannot (etcd's conflict search).
    pub(crate) fn last_not_above(&self, index: LogIndex, round: u64) -> Position {
        let mut at = index.min(self.last());
        while let Some(entry) = self.get(at) {
            if entry.ballot.round <= round {
                return Position { index: at, ballot: entry.ballot };
            }
            at = at.previous();
        }
        // Compacted entries are committed, so they match.
        let evicted = (at > self.snapshot.index).then(|| self.evicted.last_not_above(at, round));
        evicted.flatten().unwrap_or(self.snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Origin;
    use bytes::Bytes;
    use proptest::prelude::*;

    /// The log behind position 2 with these rounds, one byte of payload each.
    fn log(rounds: &[u64]) -> Log {
        let membership = Membership::of_voters([1, 2, 3].map(StoreId));
        let ballot = |round| Ballot::new(round, StoreId(1));
        let snapshot = SnapshotMeta { index: LogIndex(2), ballot: ballot(1), membership };
        let entry = |(index, round): (u64, &u64)| Entry {
            index: LogIndex(index),
            ballot: ballot(*round),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from_static(b"a"),
        };
        Log::new(snapshot, (3..).zip(rounds).map(entry).collect())
    }

    const ENTRY_BYTES: usize = crate::ENTRY_OVERHEAD_BYTES + 1;

    #[test]
    fn what_leaves_memory_is_the_oldest_and_no_more_than_must() {
        let mut log = log(&[1, 1, 2, 2]);
        log.evict(LogIndex(6), 2 * ENTRY_BYTES);
        assert_eq!(
            (log.first(), log.first_in_memory(), log.last()),
            (LogIndex(3), LogIndex(5), LogIndex(6))
        );
        log.evict(LogIndex(5), 0);
        assert_eq!(log.first_in_memory(), LogIndex(6), "what is not applied stays");
    }

    #[test]
    fn what_leaves_memory_of_a_restored_log_is_held_by_nobody() {
        let mut log = log(&[1; 8]);
        let payload = |at: usize| Bytes::from(vec![at as u8; RESTORED_RUN_BYTES / 2]);
        let payloads: Vec<Bytes> = (0..8).map(payload).collect();
        let entries = log.slice(log.first(), log.last(), usize::MAX);
        let entry = |(entry, payload): (&Entry, &Bytes)| Entry {
            payload: payload.clone(),
            ..entry.clone()
        };
        let entries = entries.iter().zip(&payloads).map(entry).collect();
        log = Log::new(log.snapshot_meta(LogIndex(2)), entries);
        log.evict(LogIndex(8), 0);
        let gone = payloads.iter().filter(|it| it.is_unique()).count();
        assert_eq!((log.first_in_memory(), gone), (LogIndex(9), 6), "nobody else holds the six");
    }

    #[test]
    fn a_log_is_compacted_anywhere() {
        for upto in 3..=6 {
            let mut log = log(&[1, 1, 2, 2]);
            log.evict(LogIndex(4), 0);
            let meta = log.compact(LogIndex(upto));
            assert_eq!(meta.ballot.round, [1, 1, 2, 2][upto as usize - 3]);
            assert_eq!((log.first().0, log.last().0), (upto + 1, 6));
            assert_eq!(log.first_in_memory().0, (upto + 1).max(5));
            assert_eq!(log.memory_bytes(), (6 - upto.max(4)) as usize * ENTRY_BYTES);
            assert_eq!(log.last_position().ballot.round, 2);
        }
    }

    proptest! {
        #[test]
        fn a_log_answers_alike_wherever_its_entries_are(
            rounds in proptest::collection::vec(1..5_u64, 1..30),
            evicted in 0..30_u64,
            cut in 0..30_u64,
            compacted in 0..30_u64,
        ) {
            let (mut whole, mut other) = (log(&rounds), log(&rounds));
            other.evict(LogIndex(2 + evicted), 0);
            let from = LogIndex(3 + cut).max(other.first_in_memory());
            for log in [&mut whole, &mut other] {
                log.truncate(from);
                log.compact(LogIndex(2 + compacted).min(log.last()));
            }
            prop_assert_eq!((whole.first(), whole.last()), (other.first(), other.last()));
            for at in (0..35).map(LogIndex) {
                prop_assert_eq!(whole.ballot_at(at), other.ballot_at(at));
                for round in 0..5 {
                    let found = (whole.last_not_above(at, round), other.last_not_above(at, round));
                    prop_assert_eq!(found.0, found.1);
                }
            }
            let start = other.first_in_memory();
            let both = [&whole, &other].map(|log| log.slice(start, log.last(), usize::MAX));
            prop_assert_eq!(&both[0], &both[1]);
        }
    }
}
