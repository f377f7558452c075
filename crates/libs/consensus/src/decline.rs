//! A store that is about to stop declines leadership, and hands over what it has.
//!
//! The store says so in its heartbeat replies, so that stores that stop together do not pass the
//! leadership back and forth.
//!
//! # Invariants
//! - A store that declines still votes and replicates, and campaigns if no other store does.
//! - A leader asks each voter at most once for each call of [`Replica::decline_leadership`]:
//!   every attempt holds back proposals.

use crate::progress::Progress;
use crate::replica::{Replica, State};
use crate::{Instant, StoreId};

impl Replica {
    /// Declines leadership from now on, because the host is about to stop. Whenever this replica
    /// leads, it transfers leadership to a voter that does not decline, and leads on if there is
    /// none. It ignores transfers to itself, and campaigns as late as one with the lowest priority.
    /// Repeating the call retries the voters that did not take over.
    ///
    /// The host should keep the replica running while [`Replica::is_handing_over`].
    pub fn decline_leadership(&mut self, now: Instant) {
        self.advance_clock(now);
        self.declines = true;
        if let State::Leader(leadership) = &mut self.state {
            leadership.asked_to_succeed.clear();
        }
        self.hand_over();
    }

    /// Whether this replica declines leadership, and stopping it now could cost the group an
    /// election timeout that waiting would save.
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        let is_needed = match &self.state {
            State::Leader(leadership) => {
                leadership.transfer.is_some() || self.successors().next().is_some()
            }
            State::Candidate { .. } | State::Preparing(_) => true,
            // The candidate that it supports may still need its vote, or its promise.
            State::Follower => self.leader.is_none() && self.promised > self.leader_ballot,
            State::PreCandidate { .. } => false,
        };
        self.declines && !self.stopped && is_needed
    }

    /// Whether `store` has told this leader that it declines leadership.
    pub(crate) fn is_declined_by(&self, store: StoreId) -> bool {
        self.leadership().and_then(|it| it.progress.get(&store)).is_some_and(Progress::declines)
    }

    /// If this store leads and declines, begins a transfer to the successor with most of the log.
    pub(crate) fn hand_over(&mut self) {
        if !self.declines || self.transfer_target().is_some_and(|it| !self.is_declined_by(it)) {
            return;
        }
        // A voter that has not replied to a heartbeat yet may decline, too.
        let known = self.successors().filter(|(_, it)| it.standing.is_some());
        let best = known.max_by_key(|(_, it)| (it.matched, it.heard_at)).map(|(store, _)| store);
        let State::Leader(leadership) = &mut self.state else { return };
        leadership.transfer = None;
        if let Some(store) = best {
            leadership.asked_to_succeed.push(store);
            self.begin_transfer(store);
        }
    }

    /// The voters that were heard from within an election timeout, do not decline, and have not
    /// been asked.
    fn successors(&self) -> impl Iterator<Item = (StoreId, &Progress)> {
        self.leadership().into_iter().flat_map(move |leadership| {
            let followers = leadership.progress.iter().map(|(store, it)| (*store, it));
            followers.filter(move |(store, progress)| {
                self.log.membership().voters.contains(store)
                    && self.now.since(progress.heard_at) < self.config.election_timeout
                    && !progress.declines()
                    && !leadership.asked_to_succeed.contains(store)
            })
        })
    }
}
