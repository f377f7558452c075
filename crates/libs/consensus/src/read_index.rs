//! Linearizable reads (Raft's ReadIndex): heartbeats confirm that this store still leads.
//!
//! Usually stores confirm a read by answering a heartbeat. A store that forwards a read of its own
//! confirms that read by asking.
//!
//! # Invariants
//! - A read is confirmed only by what a quorum sent after the read arrived, and sees at least what
//!   was committed then.
//! - No read is confirmed before the first entry of the leadership is committed.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::leader::NotTaken;
use crate::quorum::{self, Purpose};
use crate::replica::{Replica, State};
use crate::{Ballot, Body, Instant, LogIndex, ReadId, ReadOutcome, StoreId};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Read {
    pub(crate) id: ReadId,
    index: LogIndex,
}

/// Maximum number of confirmation rounds in flight: one carries the reads that waited, the next
/// those that arrived since.
const ROUNDS_MAX: usize = 2;
/// Maximum number of reads that wait for confirmation; above it reads are refused.
const READS_MAX: usize = 65_536;

impl Replica {
    /// Asks a quorum to confirm that this replica still leads. Every accepted read gets exactly one
    /// [`ReadOutcome`].
    pub fn read(&mut self, now: Instant, id: ReadId) -> Result<(), NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        let injected = self.has_fault(ConsensusFault::ReadWithoutQuorum);
        let State::Leader(leadership) = &mut self.state else { return Err(NotTaken::NotLeader) };
        if injected {
            self.effects.reads.push(ReadOutcome::Ready { id, index: self.committed });
            return Ok(());
        }
        if leadership.waiting_reads.len() >= READS_MAX {
            return Err(NotTaken::Overloaded);
        }
        leadership.waiting_reads.push(id);
        Ok(())
    }

    /// Like [`Replica::read`], for reads that `asker` forwards, which followed `ballot` when it
    /// asked. If the two stores are a quorum, no other store is asked.
    ///
    /// This confirms that the replica led when `asker` asked, not when this method is called. That
    /// is enough for a read, which arrived before, but not for anything that counts from now on,
    /// such as a lease.
    pub fn read_for(
        &mut self,
        now: Instant,
        id: ReadId,
        asker: StoreId,
        ballot: Ballot,
    ) -> Result<(), NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        self.confirm_all_if_injected(asker);
        if !self.is_quorum_with(asker, ballot) {
            return self.read(now, id);
        }
        self.effects.reads.push(ReadOutcome::Ready { id, index: self.committed });
        self.reach(CoverageMark::ReadConfirmedByAsker);
        Ok(())
    }

    /// Whether this leader and `asker`, which follows `ballot`, are a quorum by themselves.
    fn is_quorum_with(&self, asker: StoreId, ballot: Ballot) -> bool {
        let Some(leadership) = self.leadership() else { return false };
        leadership.ballot == ballot
            && self.committed >= leadership.noop_index
            && quorum::has_quorum(&self.quorum_membership(), Purpose::Commit, |store| {
                store == self.config.store || store == asker
            })
    }

    /// Starts a confirmation round for all reads that wait.
    pub(crate) fn start_round(&mut self) {
        let committed = self.committed;
        let early = self.has_fault(ConsensusFault::ReadBeforeOwnEntry);
        let joins = self.has_fault(ConsensusFault::EarlierRoundConfirms);
        let State::Leader(leadership) = &mut self.state else { return };
        if leadership.waiting_reads.is_empty() {
            return;
        }
        let ready =
            (committed >= leadership.noop_index || early) && leadership.rounds.len() < ROUNDS_MAX;
        if !ready {
            return;
        }
        if !joins || leadership.round == 0 {
            leadership.round += 1;
        }
        let ids = std::mem::take(&mut leadership.waiting_reads);
        let reads = ids.into_iter().map(|id| Read { id, index: committed }).collect();
        leadership.rounds.push_back((leadership.round, reads));
        self.send_heartbeats();
        self.finish_rounds();
    }

    pub(crate) fn send_heartbeats(&mut self) {
        let committed = self.committed;
        let due = self.next_beat();
        let State::Leader(leadership) = &mut self.state else { return };
        leadership.heartbeat_due = due;
        if let Some(transfer) = &mut leadership.transfer {
            // The last request to campaign may have been lost.
            transfer.requested = false;
        }
        if self.config.lease.is_some() {
            // Each heartbeat has its own round, so that the answer identifies when it was sent.
            leadership.round += 1;
            leadership.sent_rounds.sent(leadership.round, self.now);
        }
        let (ballot, round) = (leadership.ballot, leadership.round);
        let stores: Vec<StoreId> = leadership.progress.keys().copied().collect();
        for store in stores {
            self.send(store, ballot, Body::Heartbeat { committed, round });
        }
    }

    pub(crate) fn finish_rounds(&mut self) {
        let Some(leadership) = self.leadership() else { return };
        let started = leadership.round;
        let confirmed = self.reached_by_quorum(leadership, started, |it| it.confirmed_round);
        let State::Leader(leadership) = &mut self.state else { return };
        while let Some((_, reads)) =
            leadership.rounds.pop_front_if(|(round, _)| *round <= confirmed)
        {
            let outcomes =
                reads.into_iter().map(|read| ReadOutcome::Ready { id: read.id, index: read.index });
            self.effects.reads.extend(outcomes);
            self.coverage_marks.reach(CoverageMark::ReadConfirmed);
        }
    }
}
