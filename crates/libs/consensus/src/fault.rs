//! Injected faults: each breaks one rule that keeps data safe, a group available or its work cheap,
//! so that tests can show that they would notice (`docs/adr/0004-injected-faults-are-switches.md`).
//!
//! # Invariants
//! Only tests and the simulator inject a fault. `docs/internals/pitfalls.md` says which pitfall each one
//! represents, and what catches it.

use crate::replica::{Replica, State};
use crate::{
    Ballot, Config, Entries, Entry, EntryKind, LogIndex, Membership, Origin, Protocol, QuorumSizes,
    StoreId, WriteId,
};
use bytes::Bytes;
use std::collections::BTreeSet;

/// Defines the enum and the list of all faults together, so that the list is complete.
macro_rules! faults {
    ($($(#[doc = $says:literal])+ $name:ident,)+) => {
        /// Faults that tests can inject. Each breaks one rule.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum ConsensusFault {
            $($(#[doc = $says])+ $name,)+
        }

        impl ConsensusFault {
            /// All faults.
            pub const ALL: &[Self] = &[$(Self::$name,)+];
        }
    };
}

faults! {
    /// Acknowledge writes that are not durable.
    AcknowledgeBeforeSync,
    /// Raft: commit an entry of an earlier term by counting its replicas (the Raft paper's figure
    /// 8).
    CountEarlierTerm,
    /// Forget the vote or the promise on a restart.
    ForgetVote,
    /// Multi-Paxos: take the first chunk of a promise as the whole log.
    AdoptFirstChunk,
    /// Serve a read without asking a quorum.
    ReadWithoutQuorum,
    /// Decide in a joint membership by its new voters alone.
    IgnoreOutgoing,
    /// Count learners as if they voted.
    CountLearners,
    /// Leave a joint membership before it is committed.
    LeaveUncommittedJoint,
    /// Multi-Paxos: end phase 1 with a quorum of the membership that it began with, even if it
    /// finds a newer one.
    PrepareInOwnMembership,
    /// Multi-Paxos: keep what follows an entry that was replaced by another value.
    KeepStrayTail,
    /// Count a lease from the arrival of the heartbeat reply, not from when the heartbeat was sent.
    LeaseFromReceipt,
    /// Vote, or promise, while bound by a lease.
    VoteDespiteLease,
    /// Use a lease again after a leadership transfer was given up.
    LeaseAfterHandover,
    /// Support a campaign that any leader asked for, whichever leader this store is bound to.
    HandoverPassesAnyone,
    /// Evict entries from memory that are durable but not applied.
    EvictUndecided,
    /// Send entries that were read from disk even if the follower needs others by now.
    SendStaleLogRead,

    /// Raft: forget the vote of this term when stepping down.
    ForgetVoteOnStepDown,
    /// Raft: vote for the longer log, whatever its last term.
    LongestLogWins,
    /// Count support that was given to another campaign.
    CountOtherCampaigns,
    /// Raft: count a granted pre-vote as a vote.
    CanvassCountsAsVote,
    /// Adopt the ballot of a pre-vote request.
    CanvassBinds,
    /// Ignore a higher ballot in a rejection.
    IgnoreRejections,
    /// Grant a pre-vote although a leader was heard a moment ago.
    SupportDespiteLeader,
    /// Support campaigns of removed stores although a leader is heard.
    HeedStrangers,
    /// Refuse support as a learner.
    LearnersRefuse,
    /// Support candidates as soon as the store has returned to the group, without the log that it gave up.
    SupportWithoutLog,
    /// Multi-Paxos: continue phase 1 although a snapshot replaced the log that it began with.
    CampaignThroughInstall,
    /// Keep leading although no quorum answers.
    LeadWithoutQuorum,
    /// Keep leading although the disk does not answer.
    LeadDespiteStalledDisk,
    /// Raft: campaign in a term in which this store has already voted.
    ReuseRound,
    /// Ask for support before the own vote or promise is durable.
    CampaignBeforeSync,
    /// Follow a leader whose ballot is below what was promised.
    FollowOutranked,
    /// As a follower, commit by an append even what is not known to match the leader's log.
    CommitWholeLog,
    /// As a follower, commit by a heartbeat even what is not known to match the leader's log.
    HeartbeatCommitsAll,
    /// Truncate the log after an append that conflicts with nothing.
    StaleAppendCuts,
    /// Accept an append whose previous entry is not the leader's.
    SkipPreviousCheck,
    /// As a leader, count replies to an earlier ballot of its own.
    CountOtherBallots,
    /// As a leader, count its own entries before they are durable.
    CountOwnUnsynced,
    /// Count the completion of an old write for the entries that have replaced its own.
    OldWriteCountsForNew,
    /// Accept half of the voters as a quorum.
    HalfIsQuorum,
    /// Never send again what filled a window and was lost.
    WindowNeverFreed,
    /// Never check whether the last append was lost.
    NeverProbe,
    /// Accept proposals without a limit.
    UnboundedTail,
    /// Serve reads before the first entry of the leadership is committed.
    ReadBeforeOwnEntry,
    /// Have a lease before the first entry of the leadership is committed.
    LeaseBeforeOwnEntry,
    /// Confirm a read by replies to a heartbeat that was sent before the read arrived.
    EarlierRoundConfirms,
    /// Ignore the drift of clocks in a lease.
    LeaseWithoutDrift,
    /// Forget on a restart that another store may have a lease.
    ForgetBoundOnRestart,
    /// Let a store that forwards a read of its own confirm every read.
    AskerConfirmsAll,
    /// Step down without an outcome for the reads that wait.
    ForgetReads,
    /// Raft: keep a log that conflicts with a snapshot.
    KeepConflictingLog,
    /// Multi-Paxos: drop what was accepted after a snapshot's index.
    ForgetAcceptedBehindSnapshot,
    /// Install a snapshot without promising the ballot that it was decided under.
    InstallUnbound,
    /// Install a snapshot that ends before the commit index.
    InstallOldSnapshot,
    /// Keep the membership from before a snapshot.
    KeepMembershipOverSnapshot,
    /// Refuse a snapshot whose membership does not contain this store.
    OutsiderRefusesSnapshot,
    /// Wait forever for a snapshot that was lost.
    WaitForLostSnapshot,
    /// Multi-Paxos: write what was accepted after a snapshot's index separately, after the write
    /// that installs the snapshot.
    InstallInTwoWrites,
    /// Begin a membership change before the first entry of the leadership is committed.
    ChangeBeforeOwnEntry,
    /// Begin a membership change while a joint membership is in force.
    ChangeDuringJoint,
    /// Keep the membership of an entry that was truncated.
    KeepMembershipOfCutEntry,
    /// Count quorums in the last committed membership, not in the newest one of the log.
    MembershipInForceOnCommit,
    /// Count a leader that is no longer a voter.
    RemovedLeaderCountsItself,
    /// Leave a joint membership only if this leader began it.
    OnlyBeginnerLeavesJoint,
    /// Multi-Paxos: omit entries from a promise that are known to be chosen.
    PromiseOmitsChosen,
    /// Multi-Paxos: recover the value with the lower ballot where two logs differ.
    LowerBallotWins,
    /// Multi-Paxos: count entries accepted under earlier ballots without proposing them again.
    CountRecovered,
    /// Multi-Paxos: recover only what is known to be chosen.
    RecoverChosenOnly,
    /// Multi-Paxos: propose no-ops in place of recovered values.
    RecoverAsNoops,
    /// Multi-Paxos: accept election quorums that need not intersect commit quorums.
    QuorumsNeedNotMeet,
    /// Continue after a failed write as if it had succeeded.
    GoOnAfterFailedWrite,
    /// Waste: send the commit index at every opportunity, even to followers that know it.
    TellCommitAgain,
    /// Waste: make every advance of the commit index durable.
    SyncCommitIndex,
    /// Waste: copy the payloads of proposals.
    CopyPayloads,
    /// Canary: as a leader, commit the whole log at once. Every run that commits anything must
    /// notice.
    CommitAlone,
}

impl Replica {
    /// Whether this fault is injected here.
    pub(crate) fn has_fault(&self, fault: ConsensusFault) -> bool {
        self.config.planted_bug == Some(fault)
    }

    /// Injected fault: a leader counts its own entry before it is durable.
    pub(crate) fn count_unsynced_if_injected(&mut self) {
        if self.has_fault(ConsensusFault::AcknowledgeBeforeSync) {
            let state = self.hard_state();
            self.writer.seal(self.now, Some(&state));
            self.writer.persisted(WriteId(u64::MAX), false);
            self.advance_commit();
        }
    }

    /// Injected fault: a store that forwards a read counts as having answered every heartbeat.
    pub(crate) fn confirm_all_if_injected(&mut self, asker: StoreId) {
        let injected = self.has_fault(ConsensusFault::AskerConfirmsAll);
        let State::Leader(leadership) = &mut self.state else { return };
        if injected && let Some(progress) = leadership.progress.get_mut(&asker) {
            progress.confirmed_round = leadership.round;
            self.finish_rounds();
        }
    }

    /// Injected waste: a write for the commit index alone.
    pub(crate) fn sync_commit_index_if_injected(&mut self) {
        if self.has_fault(ConsensusFault::SyncCommitIndex) {
            let state = self.hard_state();
            self.writer.hard_state(state);
        }
    }

    /// The proposed entries; with the waste injected, their payloads are copies.
    pub(crate) fn copied_if_injected(&self, entries: Entries) -> Entries {
        if !self.has_fault(ConsensusFault::CopyPayloads) {
            return entries;
        }
        let copied = |entry: &Entry| Entry {
            payload: Bytes::copy_from_slice(&entry.payload),
            ..entry.clone()
        };
        entries.iter().map(copied).collect()
    }

    /// Injected fault: whether this store refuses to support a campaign, because it is no voter as
    /// far as it knows.
    pub(crate) fn refuses_as_learner(&self) -> bool {
        self.has_fault(ConsensusFault::LearnersRefuse)
            && !self.log.membership().is_voter(self.config.store)
    }

    /// What phase 1 recovered, changed by injected faults. Entries up to `chosen` are known to be
    /// chosen.
    pub(crate) fn recovered_with_fault(
        &self,
        mut merged: Vec<Entry>,
        chosen: LogIndex,
    ) -> Vec<Entry> {
        if self.has_fault(ConsensusFault::RecoverChosenOnly) {
            merged.retain(|entry| entry.index <= chosen);
        }
        if self.has_fault(ConsensusFault::RecoverAsNoops) {
            for entry in merged.iter_mut().filter(|entry| entry.index > chosen) {
                (entry.kind, entry.origin) = (EntryKind::Noop, Origin::default());
                entry.payload = Bytes::new();
            }
        }
        merged
    }

    /// Injected fault: entries that acceptors reported count as accepted under the new ballot.
    pub(crate) fn count_recovered_if_injected(&mut self, held: Vec<(StoreId, LogIndex)>) {
        let injected = self.has_fault(ConsensusFault::CountRecovered);
        let State::Leader(leadership) = &mut self.state else { return };
        for (store, upto) in held.into_iter().filter(|_| injected) {
            if let Some(progress) = leadership.progress.get_mut(&store) {
                progress.matched = progress.matched.max(upto);
            }
        }
        self.advance_commit();
    }
}

impl ConsensusFault {
    /// The membership in which a replica with this fault counts quorums, where `membership` is
    /// right.
    pub(crate) fn counted_membership(
        self,
        mut membership: Membership,
        me: StoreId,
        leads: bool,
    ) -> Membership {
        match self {
            Self::IgnoreOutgoing => membership = membership.left(),
            Self::CountLearners => membership.voters.extend(&membership.learners),
            Self::HalfIsQuorum => {
                membership.quorums = half(&membership.voters);
                membership.outgoing_quorums = half(&membership.outgoing);
            }
            // Majorities, but stated: which membership is counted in then matters in every count.
            Self::MembershipInForceOnCommit => {
                membership.quorums = majority(&membership.voters);
            }
            Self::RemovedLeaderCountsItself if leads => {
                membership.voters.insert(me);
            }
            Self::QuorumsNeedNotMeet => {
                for sizes in [&mut membership.quorums, &mut membership.outgoing_quorums] {
                    *sizes = sizes.map(|it| QuorumSizes { elect: it.elect.max(2) - 1, ..it });
                }
            }
            _ => {}
        }
        membership
    }
}

fn majority(voters: &BTreeSet<StoreId>) -> Option<QuorumSizes> {
    let majority = u8::try_from(voters.len() / 2 + 1).expect("MEMBERS_MAX bounds every list");
    Some(QuorumSizes { elect: majority, commit: majority })
}

/// Quorum sizes of half of `voters`, which is less than a majority if their number is even.
fn half(voters: &BTreeSet<StoreId>) -> Option<QuorumSizes> {
    let half = u8::try_from(voters.len().div_ceil(2)).expect("MEMBERS_MAX bounds every list");
    Some(QuorumSizes { elect: half, commit: half })
}

/// The promise that a store starts with.
pub(crate) fn restored_promise(config: &Config, promised: Ballot) -> Ballot {
    match (config.planted_bug, config.protocol) {
        (Some(ConsensusFault::ForgetVote), Protocol::Raft) => {
            Ballot::new(promised.round, StoreId::NONE)
        }
        (Some(ConsensusFault::ForgetVote), Protocol::Paxos) => Ballot::ZERO,
        _ => promised,
    }
}
