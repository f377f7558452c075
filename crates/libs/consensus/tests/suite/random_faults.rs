//! Property: the random runs of `random_runs.rs` find every injected fault of the core within
//! its budget of seeds, under every protocol that has the rule it breaks.
//!
//! This counts the runs that find the faults whose names contain a word:
//!
//! ```text
//! SYNOD_SEEDS=500 SYNOD_BUG=Lease cargo test --release -p synod-consensus --test suite \
//!   random_faults:: -- --ignored --nocapture
//! ```
#![allow(clippy::disallowed_macros, reason = "the seed that found a bug is worth reading")]
#![allow(clippy::disallowed_methods, reason = "what to count is for the caller to say")]

use crate::random::Theme::{self, *};
use crate::random::run;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use synod_consensus::ConsensusFault::{self, *};
use synod_consensus::Protocol::{self, Paxos, Raft};

const BOTH: &[Protocol] = &[Raft, Paxos];
const RAFT: &[Protocol] = &[Raft];
const PAXOS: &[Protocol] = &[Paxos];

/// What a run with a fault shows; a panic of the replica counts, too.
fn shows(protocol: Protocol, theme: Theme, seed: u64, bug: ConsensusFault) -> Option<String> {
    match catch_unwind(AssertUnwindSafe(|| run(protocol, theme, seed, Some(bug)))) {
        Ok(Ok(_)) => None,
        Ok(Err(why)) => Some(why.lines().next().unwrap_or_default().to_string()),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|it| (*it).to_string()));
            Some(format!("{protocol}, {theme:?} {seed}: panics: {}", text.unwrap_or_default()))
        }
    }
}

/// A fault, the bias of the runs that look for it, the protocols that have the rule it breaks, and
/// the maximum number of seeds.
type FaultSearch = (ConsensusFault, Theme, &'static [Protocol], u64);

const ELECTIONS: &[FaultSearch] = &[
    (ForgetVote, Any, BOTH, 60),
    (ForgetVoteOnStepDown, Any, RAFT, 60),
    (LongestLogWins, Any, RAFT, 200),
    (CountOtherCampaigns, Any, BOTH, 400),
    (CanvassCountsAsVote, Any, RAFT, 200),
    (CanvassBinds, Any, BOTH, 20),
    (IgnoreRejections, Leases, BOTH, 300),
    (SupportDespiteLeader, Any, BOTH, 60),
    (LearnersRefuse, Any, BOTH, 200),
    (LeadWithoutQuorum, Any, BOTH, 60),
    (LeadDespiteStalledDisk, Any, BOTH, 400),
    (ReuseRound, Any, RAFT, 100),
    (FollowOutranked, Any, BOTH, 60),
];

const REPLICATION: &[FaultSearch] = &[
    (AcknowledgeBeforeSync, Any, BOTH, 20),
    (CountEarlierTerm, Tails, RAFT, 600),
    (CommitWholeLog, Any, BOTH, 200),
    (HeartbeatCommitsAll, Any, BOTH, 100),
    (StaleAppendCuts, Any, BOTH, 200),
    (SkipPreviousCheck, Any, BOTH, 200),
    (CountOwnUnsynced, Any, BOTH, 20),
    (HalfIsQuorum, Any, BOTH, 20),
    (WindowNeverFreed, Any, BOTH, 100),
    (NeverProbe, Any, BOTH, 100),
    (UnboundedTail, Any, BOTH, 60),
    (GoOnAfterFailedWrite, Any, BOTH, 400),
    (EvictUndecided, Any, BOTH, 100),
    (SendStaleLogRead, Any, PAXOS, 300),
];

const READS: &[FaultSearch] = &[
    (ReadWithoutQuorum, Any, BOTH, 60),
    (ReadBeforeOwnEntry, Any, BOTH, 100),
    (LeaseBeforeOwnEntry, Any, BOTH, 400),
    (EarlierRoundConfirms, Any, BOTH, 60),
    (ForgetBoundOnRestart, Any, BOTH, 60),
    (ForgetReads, Any, BOTH, 40),
];

/// Two leaders overlap by less than an election takes, which only one in some hundreds of runs
/// shows. `lease.rs` and `directed_faults.rs` show each of these at once.
const LEASES: &[FaultSearch] = &[
    (LeaseFromReceipt, Leases, PAXOS, 400),
    (LeaseWithoutDrift, Leases, BOTH, 1_000),
    (LeaseAfterHandover, Leases, BOTH, 1_000),
    (VoteDespiteLease, Leases, PAXOS, 2_000),
];

const SNAPSHOTS: &[FaultSearch] = &[
    (InstallOldSnapshot, Snapshots, BOTH, 300),
    (KeepMembershipOverSnapshot, Any, BOTH, 60),
    (OutsiderRefusesSnapshot, Any, BOTH, 60),
    (WaitForLostSnapshot, Any, BOTH, 200),
];

const MEMBERSHIPS: &[FaultSearch] = &[
    (IgnoreOutgoing, Any, BOTH, 60),
    (CountLearners, Any, BOTH, 60),
    (LeaveUncommittedJoint, Any, BOTH, 60),
    (ChangeDuringJoint, Any, BOTH, 60),
    (KeepMembershipOfCutEntry, Any, BOTH, 200),
    (MembershipInForceOnCommit, Any, BOTH, 60),
    (RemovedLeaderCountsItself, Any, BOTH, 60),
    (OnlyBeginnerLeavesJoint, Any, BOTH, 100),
];

const PHASE_ONE: &[FaultSearch] = &[
    (AdoptFirstChunk, Any, PAXOS, 200),
    (PrepareInOwnMembership, Changes, PAXOS, 400),
    (KeepStrayTail, Changes, PAXOS, 200),
    (PromiseOmitsChosen, Any, PAXOS, 100),
    (LowerBallotWins, Any, PAXOS, 100),
    (CountRecovered, Any, PAXOS, 60),
    (RecoverChosenOnly, Any, PAXOS, 100),
    (RecoverAsNoops, Any, PAXOS, 100),
    (QuorumsNeedNotMeet, Any, PAXOS, 200),
];

/// The seed that last found a fault. The search begins there, and tries all others if a change has
/// altered the runs.
const LIKELY: &[(ConsensusFault, Protocol, u64)] = &[
    (LeaseFromReceipt, Paxos, 38),
    (LeaseWithoutDrift, Paxos, 153),
    (LeaseAfterHandover, Raft, 601),
    (LeaseAfterHandover, Paxos, 328),
    (VoteDespiteLease, Paxos, 283),
    (CountEarlierTerm, Raft, 41),
    (CommitWholeLog, Raft, 35),
];

fn seeds(bug: ConsensusFault, protocol: Protocol, budget: u64) -> impl Iterator<Item = u64> {
    let likely = LIKELY.iter().find(|it| (it.0, it.1) == (bug, protocol)).map_or(0, |it| it.2);
    (likely..budget).chain(0..likely)
}

/// Faults that are too rare in random runs, or invisible to them: each has its own test, which is
/// named.
const DIRECTED: &[(ConsensusFault, &str)] = &[
    (ChangeBeforeOwnEntry, "directed_faults.rs"),
    (OldWriteCountsForNew, "../scripts/raft-fault-old-write-counts.txt"),
    (CountOtherBallots, "directed_faults.rs"),
    (KeepConflictingLog, "directed_faults.rs"),
    (ForgetAcceptedBehindSnapshot, "directed_faults.rs"),
    (InstallInTwoWrites, "directed_faults.rs"),
    (InstallUnbound, "../scripts/paxos-fault-install-unbound.txt"),
    (HandoverPassesAnyone, "lease.rs"),
    (CampaignBeforeSync, "directed_faults.rs"),
    (HeedStrangers, "../../../../lab/sim/tests/suite/regressions.rs"),
    (SupportWithoutLog, "returned.rs"),
    (CampaignThroughInstall, "directed_faults.rs"),
    (AskerConfirmsAll, "read_for.rs"),
    (TellCommitAgain, "../../../../lab/sim/tests/suite/cost.rs"),
    (SyncCommitIndex, "../../../../lab/sim/tests/suite/cost.rs"),
    (CopyPayloads, "../../../../lab/sim/tests/suite/cost.rs"),
];

/// Finds each fault, and prints the seed.
fn find(searches: &[FaultSearch]) {
    let mut missed = Vec::new();
    for (bug, theme, protocols, budget) in searches {
        for protocol in *protocols {
            let mut seeds = seeds(*bug, *protocol, *budget);
            // A run that fails without the fault as well shows nothing about it.
            let passes = |seed| run(*protocol, *theme, seed, None).is_ok();
            let mut finds = |seed| shows(*protocol, *theme, seed, *bug).filter(|_| passes(seed));
            match seeds.find_map(&mut finds) {
                Some(what) => println!("{bug:?} (of {budget} seeds): {what}"),
                None => missed.push(format!("{bug:?} under {protocol} within {budget} seeds")),
            }
        }
    }
    assert!(missed.is_empty(), "no run finds {missed:?}");
}

#[test]
fn runs_find_bugs_of_elections() {
    find(ELECTIONS);
}

#[test]
fn runs_find_bugs_of_replication() {
    find(REPLICATION);
}

#[test]
fn runs_find_bugs_of_reads() {
    find(READS);
}

#[test]
fn runs_find_bugs_of_leases() {
    find(LEASES);
}

#[test]
fn runs_find_bugs_of_snapshots() {
    find(SNAPSHOTS);
}

#[test]
fn runs_find_bugs_of_memberships() {
    find(MEMBERSHIPS);
}

#[test]
fn runs_find_bugs_of_phase_one() {
    find(PHASE_ONE);
}

#[test]
fn every_run_notices_the_canary() {
    for theme in Theme::ALL {
        for (protocol, seed) in BOTH.iter().flat_map(|it| (0..10).map(move |seed| (it, seed))) {
            assert!(shows(*protocol, theme, seed, CommitAlone).is_some(), "{protocol} {seed}");
        }
    }
}

#[test]
fn every_bug_is_looked_for() {
    let searches =
        [ELECTIONS, REPLICATION, READS, LEASES, SNAPSHOTS, MEMBERSHIPS, PHASE_ONE].concat();
    let mut looked_for: BTreeSet<_> = searches.iter().map(|it| it.0).collect();
    looked_for.extend(DIRECTED.iter().map(|it| it.0));
    looked_for.insert(CommitAlone);
    let missing = ConsensusFault::ALL.iter().filter(|it| !looked_for.contains(it));
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<&ConsensusFault>::new());
    for (bug, place) in DIRECTED {
        let path = format!("tests/suite/{place}");
        let text = std::fs::read_to_string(path).expect("the test is in the checkout");
        assert!(text.contains(&format!("{bug:?}")), "{place} does not inject {bug:?}");
    }
}

#[test]
#[ignore = "it counts, and takes minutes"]
fn how_many_runs_find_each() {
    let number = |name| std::env::var(name).ok().and_then(|it: String| it.parse::<u64>().ok());
    let seeds = number("SYNOD_SEEDS").unwrap_or(100);
    let enough = number("SYNOD_ENOUGH").unwrap_or(u64::MAX);
    let words = std::env::var("SYNOD_BUG").unwrap_or_default();
    let themes = std::env::var("SYNOD_THEME").unwrap_or_default();
    std::panic::set_hook(Box::new(|_| {}));
    for bug in ConsensusFault::ALL {
        if !words.split(',').any(|word| format!("{bug:?}").contains(word)) {
            continue;
        }
        let themes = Theme::ALL
            .into_iter()
            .filter(|it| themes.split(',').any(|word| format!("{it:?}").contains(word)));
        for (theme, protocol) in
            themes.flat_map(|it| BOTH.iter().map(move |protocol| (it, protocol)))
        {
            let mut found = Vec::new();
            let mut tried = 0;
            while tried < seeds && (found.len() as u64) < enough {
                found.extend(shows(*protocol, theme, tried, *bug));
                tried += 1;
            }
            println!(
                "{bug:?} {theme:?} {protocol}: {} of {tried}; {:?}",
                found.len(),
                found.first()
            );
        }
    }
}
