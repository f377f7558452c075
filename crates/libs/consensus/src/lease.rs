//! Reads by lease: a leader answers them without a round trip, while no other store can be elected.
//!
//! In each heartbeat reply a follower states for how long, by its own clock, it supports no other
//! leader. The leader counts that time from when it *sent* the heartbeat, and subtracts the drift
//! of the clocks. So its lease ends before a quorum may elect another leader (Ongaro's thesis,
//! section 6.4.1).
//!
//! # Invariants
//! - A store that is bound by such a reply gives no vote and no promise until the time is over,
//!   restarts included, except for a campaign that its leader asked for.
//! - A leader that asked a store to campaign has no lease under its ballot any more, since the
//!   request may arrive at any time.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::leader::NotTaken;
use crate::replica::{Replica, State};
use crate::{Ballot, Instant, LeaseOptions, Protocol, ReadId, ReadOutcome, Standing, StoreId};
use std::collections::VecDeque;
use std::time::Duration;

/// Maximum number of heartbeats whose send time is remembered. Two read rounds and a few regular
/// heartbeats are in flight at once; a reply to an older one extends no lease.
const SENT_ROUNDS_MAX: usize = 256;

/// Send times of the latest heartbeats.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct SentRounds(VecDeque<(u64, Instant)>);

impl SentRounds {
    pub(crate) fn sent(&mut self, round: u64, at: Instant) {
        if self.0.len() >= SENT_ROUNDS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((round, at));
    }

    /// The remembered rounds, each with its send time.
    pub(crate) fn each_sent(&self) -> impl Iterator<Item = (u64, Instant)> {
        self.0.iter().copied()
    }

    fn sent_at(&self, round: u64) -> Option<Instant> {
        let found = self.0.binary_search_by_key(&round, |(sent, _)| *sent);
        found.ok().map(|at| self.0[at].1)
    }
}

impl LeaseOptions {
    /// How much of `bound` a leader may use, by its own clock: the follower's clock may run faster
    /// and the leader's slower, each by the drift.
    fn usable(self, bound: Duration) -> Duration {
        let (million, drift) = (1_000_000_u128, u128::from(self.drift_ppm));
        let micros = bound.as_micros() * million.saturating_sub(drift) / (million + drift);
        Duration::from_micros(u64::try_from(micros).expect("it is less than `bound`"))
    }
}

impl Replica {
    /// Confirms a read at once if this replica has a lease, and asks a quorum otherwise. `now` must
    /// have been read from the clock after the read arrived.
    pub fn read_by_lease(&mut self, now: Instant, id: ReadId) -> Result<(), NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        if !self.has_lease(now) {
            return self.read(now, id);
        }
        self.effects.reads.push(ReadOutcome::Ready { id, index: self.committed });
        Ok(())
    }

    /// Whether no other store can lead at `now`, and this store knows everything that is committed.
    #[must_use]
    pub fn has_lease(&self, now: Instant) -> bool {
        let Some(leadership) = self.leadership() else { return false };
        let given_up =
            leadership.campaign_requested && !self.has_fault(ConsensusFault::LeaseAfterHandover);
        self.config.lease.is_some()
            && !given_up
            && leadership.transfer.is_none()
            && (self.committed >= leadership.noop_index
                || self.has_fault(ConsensusFault::LeaseBeforeOwnEntry))
            && !self.disk_stalls()
            && now.max(self.now) < self.lease_until()
    }

    /// Until when a commit quorum is bound to this leader.
    fn lease_until(&self) -> Instant {
        let Some(leadership) = self.leadership() else { return Instant(0) };
        Instant(self.reached_by_quorum(leadership, u64::MAX, |it| it.bound_until.0))
    }

    /// Extends the lease by a follower's reply to the heartbeat of `round`. The follower is bound
    /// from the heartbeat's arrival on, which was after it was sent.
    pub(crate) fn extend_lease(&mut self, from: StoreId, round: u64, standing: Standing) {
        let Some(mut lease) = self.config.lease else { return };
        if self.has_fault(ConsensusFault::LeaseWithoutDrift) {
            lease.drift_ppm = 0;
        }
        let late = self.has_fault(ConsensusFault::LeaseFromReceipt);
        let now = self.now;
        let State::Leader(leadership) = &mut self.state else { return };
        let Some(sent_at) = leadership.sent_rounds.sent_at(round) else { return };
        let Some(progress) = leadership.progress.get_mut(&from) else { return };
        let start = if late { now } else { sent_at };
        let until = start.after(lease.usable(standing.bound_for));
        progress.bound_until = progress.bound_until.max(until);
        self.reach(CoverageMark::LeaseExtended);
    }

    /// How long this store binds itself by a heartbeat reply.
    pub(crate) fn binds_for(&self) -> Duration {
        self.config.lease.map_or(Duration::ZERO, |_| self.config.election_timeout)
    }

    /// Whether this store must not support another leader yet. The leader that it is bound to, or a
    /// later one, releases it by asking for the campaign (`handover`). After a restart the store
    /// does not know which leader it was bound to, only that the ballot was not above its promise.
    pub(crate) fn is_bound_against(&self, handover: Option<Ballot>) -> bool {
        let heard = self.heard_leader_at;
        let bound = heard.is_some_and(|at| self.now.since(at) < self.binds_for());
        let any = self.has_fault(ConsensusFault::HandoverPassesAnyone);
        let released = handover.is_some_and(|ballot| match self.config.protocol {
            _ if any => true,
            Protocol::Raft => ballot.round >= self.bound_to.round,
            Protocol::Paxos => ballot >= self.bound_to,
        });
        bound && !released && !self.has_fault(ConsensusFault::VoteDespiteLease)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_shorter_than_the_bound_by_twice_the_drift() {
        let bound = Duration::from_millis(500);
        let usable = |drift_ppm| LeaseOptions { drift_ppm }.usable(bound);
        assert_eq!(usable(0), bound);
        assert!(usable(1000) <= Duration::from_micros(499_001));
        assert!(usable(1000) >= Duration::from_micros(499_000));
        assert_eq!(usable(2_000_000), Duration::ZERO, "such clocks are no use");
    }

    #[test]
    fn only_the_heartbeat_that_was_answered_counts() {
        let mut sent = SentRounds::default();
        (1..=300).for_each(|round| sent.sent(round, Instant(round * 10)));
        assert_eq!(sent.sent_at(300), Some(Instant(3000)));
        assert_eq!(sent.sent_at(44), None, "it is forgotten");
        assert_eq!(sent.sent_at(45), Some(Instant(450)));
        assert_eq!(sent.sent_at(301), None, "it was never sent");
    }
}
