//! Compacts the log, except for what followers need to catch up.
//!
//! A follower goes on with the entries that were written while it received its snapshot. If those are gone, it needs another
//! snapshot, and so on without end.
//!
//! # Invariants
//! - The log keeps what follows a snapshot that is being sent, and what a follower lacks that responds.
//! - It keeps no more for them than the host allows, and nothing for one that needs more than that.

use crate::limits::FOLLOWER_SILENCE_ELECTION_TIMEOUTS;
use crate::{Consensus, Group};
use synod_consensus::{LogIndex, StoreId};

/// What a member knows to decide how much of its log it keeps.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retention {
    /// The last entry that the state machine holds durably.
    flushed: LogIndex,
    /// See [`Input::AllowCatchUp`](crate::Input::AllowCatchUp).
    allowed_bytes: usize,
    /// Whether the last compaction has left entries for a follower.
    is_holding: bool,
}

/// What a follower that is far behind still has to get from this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Backlog {
    /// It receives a snapshot.
    Snapshot {
        /// Tells one snapshot from the next.
        session: u64,
        /// How much of it was sent.
        sent_bytes: u64,
        /// Whether the log has dropped entries that follow it, so that another snapshot will be needed.
        is_outdated: bool,
    },
    /// It lacks this many committed entries, of which the first is only on disk.
    Entries(u64),
}

impl<C: Consensus> Group<C> {
    pub(crate) fn flushed(&mut self, index: LogIndex) {
        self.retention.flushed = index.min(self.applied);
        self.compact_log();
    }

    pub(crate) fn allow_catch_up(&mut self, bytes: usize) {
        self.retention.allowed_bytes = bytes;
        // An idle group has no further flush.
        if self.retention.is_holding {
            self.compact_log();
        }
    }

    fn compact_log(&mut self) {
        let Retention { flushed, allowed_bytes, .. } = self.retention;
        let trailing_bytes = self.config.trailing_bytes;
        self.retention.is_holding = false;
        let Some(usual) = self.replica.compaction_point(flushed, trailing_bytes) else { return };

        let mut needs = self.needed_after();
        needs.retain(|after| self.log_start() <= *after && *after < usual);
        if !needs.is_empty() {
            let kept_bytes_max = trailing_bytes.saturating_add(allowed_bytes);
            let earliest = self.replica.compaction_point(flushed, kept_bytes_max);
            needs.retain(|after| Some(*after) >= earliest);
        }
        self.retention.is_holding = !needs.is_empty();
        self.replica.compact(self.now, needs.into_iter().min().unwrap_or(usual));
    }

    /// The index after which the log begins.
    fn log_start(&self) -> LogIndex {
        self.replica.first_index().previous()
    }

    /// The indexes after which other members need the log.
    fn needed_after(&self) -> Vec<LogIndex> {
        let snapshots = self.outgoing.iter().map(|(_, session)| session.index());
        let followers = self.responsive_followers().into_iter().map(|(_, after)| after);
        snapshots.chain(followers).collect()
    }

    fn responsive_followers(&self) -> Vec<(StoreId, LogIndex)> {
        let within = self.config.consensus.election_timeout * FOLLOWER_SILENCE_ELECTION_TIMEOUTS;
        self.replica.needed_by_followers(within)
    }

    /// Returns whether the log keeps more than usual for a follower.
    #[must_use]
    pub fn keeps_log_for_follower(&self) -> bool {
        self.retention.is_holding
    }

    /// Returns the members that are far behind, and catch up from this one.
    #[must_use]
    pub fn backlogs(&self) -> Vec<(StoreId, Backlog)> {
        let mut backlogs = Vec::new();
        for (number, session) in self.outgoing.iter() {
            let backlog = Backlog::Snapshot {
                session: number,
                sent_bytes: session.sent_bytes,
                is_outdated: session.index() < self.log_start(),
            };
            backlogs.push((session.to, backlog));
        }
        for (store, after) in self.responsive_followers() {
            let reads_from_disk = after.next() < self.replica.first_in_memory();
            if reads_from_disk && self.outgoing.session_to(store).is_none() {
                let entries = self.replica.committed().0.saturating_sub(after.0);
                backlogs.push((store, Backlog::Entries(entries)));
            }
        }
        backlogs
    }
}
