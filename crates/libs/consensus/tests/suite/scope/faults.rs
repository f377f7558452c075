//! Injected faults that a search must find, in which scope, and within how many states: this tests
//! the checks. The same scopes are searched without a fault, too (`scopes::all`).

use super::scopes::{self, Scope};
use synod_consensus::{ConsensusFault as Bug, Protocol};

type Where = fn(Protocol) -> Scope;

/// A bug, under which protocol, in which scope, within how many states.
type InReach = (Bug, Protocol, Where, usize);

const BOTH: &[Protocol] = &[Protocol::Raft, Protocol::Paxos];
const RAFT: &[Protocol] = &[Protocol::Raft];
const PAXOS: &[Protocol] = &[Protocol::Paxos];

/// Each with about four times the states that it took when this was written.
const IN_REACH: &[(Bug, &[Protocol], Where, usize)] = &[
    (Bug::AcknowledgeBeforeSync, BOTH, scopes::slow_disk, 400),
    (Bug::ForgetVote, BOTH, scopes::slow_disk, 100),
    (Bug::ReadWithoutQuorum, BOTH, scopes::reads, 400),
    (Bug::CountLearners, BOTH, scopes::learner, 100),
    (Bug::LeaveUncommittedJoint, BOTH, scopes::removal, 100),
    (Bug::IgnoreOutgoing, BOTH, scopes::replacement, 200),
    (Bug::CountEarlierTerm, RAFT, scopes::figure_eight, 10_000),
    (Bug::AdoptFirstChunk, PAXOS, scopes::replacement, 25_000),
    (Bug::PrepareInOwnMembership, PAXOS, scopes::replacement, 30_000),
    (Bug::CommitAlone, BOTH, scopes::slow_disk, 100),
    (Bug::ReadBeforeOwnEntry, BOTH, scopes::untold_commit, 2_000),
    (Bug::ForgetReads, BOTH, scopes::reads, 50),
    (Bug::FollowOutranked, BOTH, scopes::reads, 4_000),
    (Bug::ForgetVoteOnStepDown, BOTH, scopes::reads, 50),
    (Bug::CanvassCountsAsVote, RAFT, scopes::two_elections, 2_000),
    (Bug::StaleAppendCuts, BOTH, scopes::two_elections, 60_000),
    (Bug::CountOwnUnsynced, BOTH, scopes::slow_disk, 1_200),
    (Bug::HalfIsQuorum, BOTH, scopes::learner, 50),
    (Bug::MembershipInForceOnCommit, BOTH, scopes::removal, 60),
    (Bug::RemovedLeaderCountsItself, BOTH, scopes::removal, 60),
    (Bug::HeartbeatCommitsAll, RAFT, scopes::heartbeat_and_proposal, 70_000),
    (Bug::HeartbeatCommitsAll, PAXOS, scopes::removal, 16_000),
    (Bug::LongestLogWins, RAFT, scopes::figure_eight, 15_000),
    (Bug::SkipPreviousCheck, BOTH, scopes::figure_eight, 46_000),
    (Bug::PromiseOmitsChosen, PAXOS, scopes::figure_eight, 18_000),
    (Bug::LowerBallotWins, PAXOS, scopes::figure_eight, 18_000),
    (Bug::CountRecovered, PAXOS, scopes::figure_eight, 60_000),
    (Bug::RecoverChosenOnly, PAXOS, scopes::untold_commit, 2_000),
    (Bug::RecoverAsNoops, PAXOS, scopes::untold_commit, 2_000),
    (Bug::QuorumsNeedNotMeet, PAXOS, scopes::sized_quorums, 60_000),
    (Bug::EarlierRoundConfirms, BOTH, scopes::lease, 28_000),
    (Bug::LeaseFromReceipt, BOTH, scopes::lease, 30_000),
    (Bug::VoteDespiteLease, BOTH, scopes::lease, 100_000),
];

/// All of them.
pub(crate) fn in_reach() -> impl Iterator<Item = InReach> {
    IN_REACH.iter().flat_map(|(bug, protocols, scope, states_max)| {
        protocols.iter().map(|protocol| (*bug, *protocol, *scope, *states_max))
    })
}
