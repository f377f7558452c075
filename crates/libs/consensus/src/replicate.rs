//! Replicates a leader's log to its followers: pipelined appends, probes, snapshots.
//!
//! # Invariants
//! A follower's progress changes only by what the follower reports under this leadership.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::progress::Mode;
use crate::replica::{Replica, State};
use crate::{
    Ballot, Body, Entries, Instant, LogIndex, Position, Protocol, SnapshotNeeded, Standing, StoreId,
};

impl Replica {
    pub(crate) fn retry_snapshots(&mut self) {
        if self.has_fault(ConsensusFault::WaitForLostSnapshot) {
            return;
        }
        let (now, timeout) = (self.now, self.config.election_timeout * 4);
        let State::Leader(leadership) = &mut self.state else { return };
        for progress in leadership.progress.values_mut() {
            if let Mode::Snapshot { asked_at } = progress.mode
                && now.since(asked_at) >= timeout
            {
                progress.snapshot_ended(None);
                self.coverage_marks.reach(CoverageMark::SnapshotGivenUp);
            }
        }
    }

    /// Sends every follower what it may receive now, or at least the new commit index.
    pub(crate) fn replicate(&mut self) {
        let Some(leadership) = self.leadership() else { return };
        if !leadership.simple_majority {
            self.advance_membership_change();
        }
        self.start_round();
        let mut served = 0;
        while self.replicate_to(served) {
            served += 1;
        }
        self.advance_transfer();
        if self.leadership().is_some_and(|it| !it.simple_majority) {
            self.forget_removed();
        }
    }

    /// Sends to the follower at position `at`; returns whether there is one.
    fn replicate_to(&mut self, at: usize) -> bool {
        let last = self.log.last();
        let State::Leader(leadership) = &mut self.state else { return false };
        let Some((store, progress)) = leadership.progress.at_mut(at) else { return false };
        if progress.next <= last || !progress.is_pipelined() {
            while self.send_append(store) {}
        }
        self.send_commit(at);
        true
    }

    /// Sends one append if there is something to send; returns whether another may follow.
    fn send_append(&mut self, to: StoreId) -> bool {
        let (first, last) = (self.log.first(), self.log.last());
        let in_memory = self.log.first_in_memory();
        let State::Leader(leadership) = &mut self.state else { return false };
        let Some(progress) = leadership.progress.get_mut(&to) else { return false };
        let probing = matches!(progress.mode, Mode::Probe { .. });
        if progress.next > last && !probing {
            return false;
        }
        if !progress.may_send(self.config.inflight_appends_max) {
            let full = matches!(progress.mode, Mode::Replicate { .. });
            self.reach_if(full, CoverageMark::WindowFull);
            return false;
        }
        if progress.next < first {
            progress.needs_snapshot(self.now);
            self.effects.snapshots.push(SnapshotNeeded { to, at_least: first.previous() });
            self.reach(CoverageMark::SnapshotNeeded);
            return false;
        }
        if progress.next >= in_memory {
            let entries = self.log.slice(progress.next, last, self.config.append_bytes_max);
            let more = !probing && entries.last_index().is_some_and(|upto| upto < last);
            self.send_entries(to, entries);
            return more;
        }
        if probing {
            // The search for the last matching entry needs no entries.
            self.send_entries(to, Entries::default());
        } else {
            self.read_for_follower(to);
        }
        false
    }

    /// Sends entries that begin at the follower's next position.
    #[inline]
    pub(crate) fn send_entries(&mut self, to: StoreId, entries: Entries) {
        let committed = self.committed;
        let State::Leader(leadership) = &mut self.state else { return };
        let Some(progress) = leadership.progress.get_mut(&to) else { return };
        let previous = progress.next.previous();
        progress.sent(entries.last_index().unwrap_or(previous));
        progress.sent_committed = committed;
        let ballot = leadership.ballot;
        self.send_append_message(to, ballot, previous, entries);
    }

    #[inline]
    fn send_append_message(
        &mut self,
        to: StoreId,
        ballot: Ballot,
        previous: LogIndex,
        entries: Entries,
    ) {
        // Everything that a leader has appended has its ballot.
        let own = self.leadership().is_some_and(|it| previous >= it.noop_index);
        let known = if own { Some(ballot) } else { self.log.ballot_at(previous) };
        let position =
            Position { index: previous, ballot: known.expect("the append starts within the log") };
        let committed = self.committed;
        self.send(to, ballot, Body::Append { previous: position, entries, committed });
    }

    fn send_commit(&mut self, at: usize) {
        let committed = self.committed;
        let again = self.has_fault(ConsensusFault::TellCommitAgain);
        let State::Leader(leadership) = &mut self.state else { return };
        let Some((to, progress)) = leadership.progress.at_mut(at) else { return };
        if (progress.sent_committed < committed || again) && progress.is_pipelined() {
            progress.sent_committed = committed;
            let ballot = leadership.ballot;
            self.send(to, ballot, Body::Commit { committed });
        }
    }

    /// Handles an acknowledgement: the follower's log is durable and correct up to `matched`.
    #[inline]
    pub(crate) fn on_appended(&mut self, from: StoreId, ballot: Ballot, matched: LogIndex) {
        let last = self.log.last();
        let begun = self.leadership().map_or(0, |leadership| leadership.round);
        let Some(progress) = self.answered(from, ballot) else { return };
        progress.acknowledged(matched.min(last), begun);
        // Committed entries need no more acknowledgements.
        if matched > self.committed {
            self.advance_commit();
        }
    }

    pub(crate) fn on_append_refused(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        previous: LogIndex,
        hint: Position,
    ) {
        let at = match self.config.protocol {
            Protocol::Raft => self.log.last_not_above(hint.index, hint.ballot.round).index,
            Protocol::Paxos => hint.index,
        };
        if let Some(progress) = self.answered(from, ballot) {
            progress.refused(previous, at);
            self.reach(CoverageMark::ProbeRefused);
        }
    }

    pub(crate) fn on_heartbeat_reply(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        round: u64,
        verified: LogIndex,
        standing: Standing,
    ) {
        let inflight_max = if self.has_fault(ConsensusFault::WindowNeverFreed) {
            usize::MAX
        } else {
            self.config.inflight_appends_max
        };
        let probes = !self.has_fault(ConsensusFault::NeverProbe);
        let last = self.log.last();
        let Some(progress) = self.answered(from, ballot) else { return };
        progress.standing = Some(standing);
        progress.confirmed_round = progress.confirmed_round.max(round);
        let overtaken = progress.is_overtaken(verified, round);
        let known = if overtaken { progress.matched } else { verified };
        let forgot = known < progress.matched;
        progress.heartbeat_answered(known, inflight_max);
        let stalled = progress.matched < last && progress.next > last;
        self.reach_if(forgot, CoverageMark::FollowerForgot);
        if stalled && probes {
            self.probe_stalled(from);
        }
        if overtaken {
            self.begin_round_after(from);
        }
        self.extend_lease(from, round, standing);
        self.finish_rounds();
    }

    /// Makes the next heartbeat belong to a round that begins after `store`'s last acknowledgement,
    /// so that the reply cannot have been sent before that.
    fn begin_round_after(&mut self, store: StoreId) {
        if let State::Leader(leadership) = &mut self.state
            && let Some(progress) = leadership.progress.get(&store)
        {
            leadership.round = leadership.round.max(progress.matched_in_round + 1);
        }
    }

    /// Sends an empty append, whose answer shows whether the unanswered ones were lost.
    fn probe_stalled(&mut self, to: StoreId) {
        let State::Leader(leadership) = &self.state else { return };
        let Some(progress) = leadership.progress.get(&to) else { return };
        if matches!(progress.mode, Mode::Replicate { .. }) {
            let (ballot, previous) = (leadership.ballot, progress.next.previous());
            self.reach(CoverageMark::StallProbed);
            self.send_append_message(to, ballot, previous, Entries::default());
        }
    }

    /// Reports that a snapshot for `to` was delivered up to an index, or that it failed.
    pub fn on_snapshot_ended(&mut self, now: Instant, to: StoreId, delivered: Option<LogIndex>) {
        self.advance_clock(now);
        if let State::Leader(leadership) = &mut self.state
            && let Some(progress) = leadership.progress.get_mut(&to)
        {
            progress.snapshot_ended(delivered);
        }
    }

    /// Reports that the snapshot for `to` is still being sent: the replica asks for no other.
    pub fn on_snapshot_moving(&mut self, now: Instant, to: StoreId) {
        self.advance_clock(now);
        if let State::Leader(leadership) = &mut self.state
            && let Some(progress) = leadership.progress.get_mut(&to)
            && let Mode::Snapshot { asked_at } = &mut progress.mode
        {
            *asked_at = now;
        }
    }
}
