//! How a follower handles its leader's messages.
//!
//! # Invariants
//! `verified` is a ballot and how far this log is known to equal the log of that ballot's leader. A
//! follower acknowledges and commits entries no further than that.

use crate::fault::ConsensusFault;
use crate::log::Log;
use crate::replica::Replica;
use crate::{Ballot, Body, Entries, Entry, LogIndex, Position, Protocol, StoreId};

impl Replica {
    #[inline]
    pub(crate) fn on_append(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        previous: Position,
        entries: Entries,
        committed: LogIndex,
    ) {
        let last = entries.last_index().unwrap_or(previous.index);
        if !self.follows_on(ballot, previous) {
            return self.refuse_append(from, ballot, previous);
        }
        self.accept_entries(ballot, entries);
        if self.has_fault(ConsensusFault::StaleAppendCuts) && last < self.log.last() {
            self.truncate_log(last.max(self.committed).next());
        }
        let reached = last.max(self.committed);
        self.verified.1 = self.verified.1.max(reached);
        if self.has_fault(ConsensusFault::CommitWholeLog) {
            self.commit_to(committed);
        }
        self.commit_to(committed.min(self.verified.1));
        let matched = self.verified.1;
        self.send_after_persist(from, ballot, Body::Appended { matched });
    }

    /// Whether the log matches the leader's up to `previous`.
    #[inline]
    fn follows_on(&self, ballot: Ballot, previous: Position) -> bool {
        // Committed entries match every leader's log, whatever ballot they were written under.
        if previous.index <= self.committed {
            return true;
        }
        if self.has_fault(ConsensusFault::SkipPreviousCheck) {
            return previous.index <= self.log.last();
        }
        match self.config.protocol {
            Protocol::Raft => self.log.ballot_at(previous.index) == Some(previous.ballot),
            Protocol::Paxos => self.verified.0 == ballot && previous.index <= self.verified.1,
        }
    }

    fn refuse_append(&mut self, from: StoreId, ballot: Ballot, previous: Position) {
        let hint = match self.config.protocol {
            Protocol::Raft => {
                self.log.last_not_above(previous.index.previous(), previous.ballot.round)
            }
            Protocol::Paxos => Position { index: self.verified.1.max(self.committed), ballot },
        };
        self.send_after_persist(
            from,
            ballot,
            Body::AppendRefused { previous: previous.index, hint },
        );
    }

    /// Accepts entries of the leader with `ballot`. All entries after the first new one are new,
    /// too, and are appended together.
    #[inline]
    pub(crate) fn accept_entries(&mut self, ballot: Ballot, entries: Entries) {
        if entries.is_consecutive() && entries.first_index() == Some(self.log.last().next()) {
            return self.append_new(ballot, entries);
        }
        self.accept_one_by_one(ballot, entries);
    }

    fn accept_one_by_one(&mut self, ballot: Ballot, entries: Entries) {
        let new = |log: &Log, entry: &Entry| entry.index == log.last().next();
        let count = entries.len();
        let Some(first) = (0..count).find(|at| {
            let follows = new(&self.log, &entries[*at]) && entries.is_consecutive();
            if !follows {
                self.accept_entry(ballot, entries[*at].clone());
            }
            follows
        }) else {
            return;
        };
        let mut entries = entries;
        entries.narrow(first, count);
        self.append_new(ballot, entries);
    }

    #[inline]
    fn append_new(&mut self, ballot: Ballot, entries: Entries) {
        match self.config.protocol {
            Protocol::Raft => self.append(entries),
            Protocol::Paxos => self.append(entries.with_ballot(ballot)),
        }
    }

    /// Appends entries to the log and writes them to disk.
    #[inline]
    pub(crate) fn append(&mut self, entries: Entries) {
        self.log.append(entries.clone());
        self.writer.entries(self.now, entries);
    }

    fn accept_entry(&mut self, ballot: Ballot, entry: Entry) {
        if entry.index <= self.committed {
            return;
        }
        match self.config.protocol {
            Protocol::Raft => self.append_or_truncate(entry),
            Protocol::Paxos => self.accept_under(ballot, entry),
        }
    }

    /// Follows the leader's commit index as far as this log is known to match the leader's.
    pub(crate) fn commit_verified(&mut self, ballot: Ballot, committed: LogIndex) {
        if self.has_fault(ConsensusFault::HeartbeatCommitsAll) {
            self.commit_to(committed);
        }
        if self.verified.0 == ballot {
            self.commit_to(committed.min(self.verified.1));
        }
    }

    pub(crate) fn answer_heartbeat(&mut self, to: StoreId, ballot: Ballot, round: u64) {
        let body =
            Body::HeartbeatReply { round, verified: self.verified.1, standing: self.standing() };
        if self.writer.promised_on_disk() == self.promised {
            // The reply asserts only the promise, which is durable: a slow disk need not delay it.
            return self.send(to, ballot, body);
        }
        self.send_after_persist(to, ballot, body);
    }
}
