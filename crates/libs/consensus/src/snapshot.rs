//! Snapshots replace the beginning of the log: compaction, and installation of another store's
//! state.
//!
//! # Invariants
//! Compacted entries are committed, durable and covered by the state machine.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::log::Log;
use crate::recover;
use crate::replica::{Replica, State};
use crate::{Entry, Instant, LogIndex, Protocol, SnapshotMeta, StoreId};
use std::time::Duration;

impl Replica {
    /// Drops the log up to `index`, which the state machine's durable state must cover. Ignored if
    /// there is nothing to drop.
    pub fn compact(&mut self, now: Instant, index: LogIndex) {
        self.advance_clock(now);
        let index = index.min(self.applied).min(self.writer.durable(self.log.last()));
        if index >= self.log.first() {
            let meta = self.log.compact(index);
            self.writer.compact(self.now, meta);
        }
    }

    /// The index to [compact](Replica::compact) to, so that about `trailing_bytes` of entries up to
    /// `upto` stay for followers that lag; `None` if there are no more than that.
    #[must_use]
    pub fn compaction_point(&self, upto: LogIndex, trailing_bytes: usize) -> Option<LogIndex> {
        self.log.compaction_point(upto, trailing_bytes)
    }

    /// For each follower that this leader has heard from `within` that time, the index after which it needs the log. A host that
    /// [compacts](Replica::compact) no further spares it a snapshot. Followers that wait for one are left out.
    #[must_use]
    pub fn needed_by_followers(&self, within: Duration) -> Vec<(StoreId, LogIndex)> {
        let followers = self.leadership().into_iter().flat_map(|leader| leader.progress.iter());
        followers
            .filter(|(_, progress)| self.now.since(progress.heard_at) < within)
            .filter_map(|(store, progress)| Some((*store, progress.needs_after()?)))
            .collect()
    }

    /// Replaces the log by a snapshot, whose state the host holds durably under a new generation.
    /// Returns whether the snapshot is needed. If it is, the writes that follow contain the switch,
    /// and this store has promised the ballot under which the snapshot was decided.
    #[must_use = "the host keeps the state only if it is needed"]
    pub fn install_snapshot(&mut self, now: Instant, meta: SnapshotMeta) -> bool {
        self.advance_clock(now);
        let agrees = self.config.protocol == Protocol::Raft
            && self.log.ballot_at(meta.index) == Some(meta.ballot);
        let old =
            meta.index <= self.committed && !self.has_fault(ConsensusFault::InstallOldSnapshot);
        if self.stopped || old || matches!(self.state, State::Leader(_)) {
            return false;
        }
        if self.has_fault(ConsensusFault::OutsiderRefusesSnapshot)
            && meta.membership.stores().all(|store| store != self.config.store)
        {
            return false;
        }
        if agrees {
            // The log holds what the snapshot covers; entries after it may be acknowledged already.
            self.commit_to(meta.index);
            self.reach(CoverageMark::SnapshotNotNeeded);
            return false;
        }
        let goes_on = self.has_fault(ConsensusFault::CampaignThroughInstall);
        if !matches!(self.state, State::Follower) && !goes_on {
            // The campaign began with the log that is replaced.
            self.step_down();
        }
        let longer = self.log.last() > meta.index;
        self.reach(CoverageMark::SnapshotInstalled);
        self.reach_if(longer, CoverageMark::SnapshotOverLongerLog);
        let kept = self.kept_after(&meta);
        self.writer.install(self.now, meta.clone());
        self.log = Log::new(self.meta_with_fault(&meta), Vec::new());
        if self.has_fault(ConsensusFault::InstallInTwoWrites) {
            self.writer.seal(self.now, None);
        }
        self.append(kept.into());
        self.committed = meta.index;
        self.verified.1 = self.verified.1.max(meta.index);
        self.bind_to_decided(meta.ballot);
        true
    }

    fn meta_with_fault(&self, meta: &SnapshotMeta) -> SnapshotMeta {
        let mut meta = meta.clone();
        if self.has_fault(ConsensusFault::KeepMembershipOverSnapshot) {
            meta.membership = self.log.membership().clone();
        }
        meta
    }

    /// Entries to keep after the snapshot. Multi-Paxos must remember what it accepted there: it may
    /// be chosen. In Raft the log conflicts with what is committed, so nothing of it can be.
    fn kept_after(&self, meta: &SnapshotMeta) -> Vec<Entry> {
        match self.config.protocol {
            Protocol::Raft if self.has_fault(ConsensusFault::KeepConflictingLog) => {
                self.log.slice(meta.index.next(), self.log.last(), usize::MAX).to_vec()
            }
            Protocol::Raft => Vec::new(),
            Protocol::Paxos if self.has_fault(ConsensusFault::ForgetAcceptedBehindSnapshot) => {
                Vec::new()
            }
            Protocol::Paxos if self.log.last() > meta.index => {
                let behind = self.log.slice(meta.index.next(), self.log.last(), usize::MAX);
                let mut kept = behind.to_vec();
                recover::truncate_stray_memberships(&mut kept, &meta.membership);
                kept
            }
            Protocol::Paxos => Vec::new(),
        }
    }

    /// Metadata of a snapshot at `index`; `None` if this is not committed, or the log no longer
    /// knows it.
    #[must_use]
    pub fn snapshot_meta(&self, index: LogIndex) -> Option<SnapshotMeta> {
        let known = index <= self.committed && self.log.ballot_at(index).is_some();
        known.then(|| self.log.snapshot_meta(index))
    }
}
