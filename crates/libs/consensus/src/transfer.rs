//! Leadership transfer.
//!
//! The leader brings the target up to date, then asks it to campaign at once (Raft's TimeoutNow).
//! The target's requests name the ballot of the leader that asked, so that stores that protect this
//! leader (by pre-vote or lease) support the target all the same.
//!
//! # Invariants
//! - During a transfer the leader's log does not grow, so that the target can reach its end.
//! - A transfer ends with the leadership, or at its deadline.

use crate::coverage::CoverageMark;
use crate::leader::{Leadership, NotTaken};
use crate::replica::{Replica, State};
use crate::{Ballot, Body, ConsensusFault, Instant, LogIndex, Standing, StoreId};

/// A transfer in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Transfer {
    pub(crate) to: StoreId,
    /// Deadline, after which the transfer is given up. A leader that refuses proposals for longer
    /// than an election takes costs more than it saves.
    pub(crate) due: Instant,
    /// Whether the target was asked to campaign since the last heartbeat.
    pub(crate) requested: bool,
}

impl Replica {
    /// Transfers leadership to `to`, a voter. The replica refuses proposals until the target leads,
    /// or for at most an election timeout; then it leads on. The transfer may fail: the soft state
    /// shows who leads. Repeating a call with the same target changes nothing.
    pub fn transfer(&mut self, now: Instant, to: StoreId) -> Result<(), NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        let State::Leader(leadership) = &self.state else { return Err(NotTaken::NotLeader) };
        match &leadership.transfer {
            Some(transfer) if transfer.to == to => return Ok(()),
            Some(_) => return Err(NotTaken::Transferring),
            None if to == self.config.store => return Ok(()),
            None if !self.log.membership().voters.contains(&to) => return Err(NotTaken::NotVoter),
            None if self.is_declined_by(to) => return Err(NotTaken::NotVoter),
            None => {}
        }
        self.begin_transfer(to);
        Ok(())
    }

    /// The target of the transfer in progress, if any.
    #[must_use]
    pub fn transfer_target(&self) -> Option<StoreId> {
        self.leadership().and_then(|leadership| leadership.transfer.as_ref()).map(|it| it.to)
    }

    pub(crate) fn leadership(&self) -> Option<&Leadership> {
        if let State::Leader(leadership) = &self.state { Some(leadership) } else { None }
    }

    pub(crate) fn begin_transfer(&mut self, to: StoreId) {
        let due = self.now.after(self.config.election_timeout);
        if let State::Leader(leadership) = &mut self.state {
            leadership.transfer = Some(Transfer { to, due, requested: false });
        }
    }

    /// Asks the target to campaign as soon as it has the whole log.
    pub(crate) fn advance_transfer(&mut self) {
        let last = self.log.last();
        let State::Leader(leadership) = &mut self.state else { return };
        let Some(transfer) = &mut leadership.transfer else { return };
        let matched = leadership.progress.get(&transfer.to).map(|progress| progress.matched);
        if transfer.requested || matched != Some(last) {
            return;
        }
        transfer.requested = true;
        leadership.campaign_requested = true;
        let leased = self.config.lease.is_some();
        self.coverage_marks.reach_if(leased, CoverageMark::LeaseGivenUp);
        let (to, ballot) = (transfer.to, leadership.ballot);
        self.send(to, ballot, Body::Campaign { last });
    }

    /// Gives up a transfer at its deadline.
    pub(crate) fn tick_transfer(&mut self) {
        let State::Leader(leadership) = &mut self.state else { return };
        let given_up = leadership.transfer.take_if(|transfer| transfer.due <= self.now);
        self.reach_if(given_up.is_some(), CoverageMark::TransferGivenUp);
        if given_up.is_some() && (!self.may_campaign() || self.must_leave_disk()) {
            // This store should not lead, and the target did not take over: without a leader,
            // another store will campaign.
            self.step_down();
        }
    }

    fn must_leave_disk(&self) -> bool {
        self.disk_stalls() && !self.has_fault(ConsensusFault::LeadDespiteStalledDisk)
    }

    /// Transfers leadership to the most advanced voter if the leader's disk stalls. The followers
    /// need not wait for an election timeout, and commit by their own disks meanwhile.
    pub(crate) fn leave_stalled_disk(&mut self) {
        if !self.must_leave_disk() {
            return;
        }
        self.reach(CoverageMark::LeaderDiskStalled);
        if self.transfer_target().is_none() {
            let Some(store) = self.most_advanced_voter() else { return self.step_down() };
            self.begin_transfer(store);
        }
        // Half the time of other transfers: clients have waited for the disk already.
        let due = self.now.after(self.config.election_timeout / 2);
        if let State::Leader(Leadership { transfer: Some(transfer), .. }) = &mut self.state {
            transfer.due = transfer.due.min(due);
        }
    }

    /// The other voter with most of the log, among those heard from within an election timeout.
    fn most_advanced_voter(&self) -> Option<StoreId> {
        let progress = &self.leadership()?.progress;
        let voters = &self.log.membership().voters;
        let timeout = self.config.election_timeout;
        let others = progress.iter().filter(|(store, _)| voters.contains(store));
        let heard = others.filter(|(_, it)| self.now.since(it.heard_at) < timeout);
        heard.max_by_key(|(_, it)| (!it.declines(), it.matched)).map(|(store, _)| *store)
    }

    /// Handles the leader's request to campaign. The ballot identifies a request of an earlier
    /// leadership; the log, which has grown since, identifies one of a transfer that was given up.
    pub(crate) fn on_campaign(&mut self, from: StoreId, ballot: Ballot, last: LogIndex) {
        let is_followed = self.accept_leader(from, ballot);
        if !is_followed || self.declines || !self.may_campaign() || self.log.last() != last {
            self.reach(CoverageMark::OrderIgnored);
            return;
        }
        let own = Ballot::new(self.promised.round + 1, self.config.store);
        self.reach(CoverageMark::CampaignedByOrder);
        self.campaign(own, Some(ballot));
    }

    /// What this store reports to its leader in every heartbeat reply.
    pub(crate) fn standing(&self) -> Standing {
        let priority = if self.declines { Standing::DECLINES } else { self.config.priority };
        Standing { priority, bound_for: self.binds_for() }
    }
}
