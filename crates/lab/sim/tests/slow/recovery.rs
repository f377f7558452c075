//! Property: a group is available again in time after a failure, in 1,000 runs of each kind in a
//! whole search. Limits are in thousandths of an election timeout. Times are simulated, so the
//! figures are exact.

use crate::budget;
use synod_consensus::{ConsensusFault, Protocol};
use synod_sim::recovery::{Failure, Summary, Topology, Trial, report};

/// Returns the number of runs of each topology, which are observed for longer.
fn cuts() -> u64 {
    budget(50, 200)
}

fn runs(protocol: Protocol, stores: usize, failure: Failure) -> Summary {
    Summary::of(0..budget(250, 1_000), |seed| Trial::new(protocol, stores, failure, seed))
}

fn recovers_in_time(protocol: Protocol, failure: Failure) {
    for stores in [3, 5] {
        let runs = runs(protocol, stores, failure);
        let what = format!("{protocol}, {stores} stores: {:?}", runs.answered.row());
        assert_eq!(runs.stalled, 0, "{what}");
        assert!(runs.answered.percentile(50) < 1_500, "{what}");
        assert!(runs.answered.percentile(99) < 3_000, "{what}");
    }
}

#[test]
fn raft_recovers_from_a_crash_in_time() {
    recovers_in_time(Protocol::Raft, Failure::Crash);
}

#[test]
fn multi_paxos_recovers_from_a_crash_in_time() {
    recovers_in_time(Protocol::Paxos, Failure::Crash);
}

#[test]
fn raft_recovers_from_a_cut_in_time() {
    recovers_in_time(Protocol::Raft, Failure::CutOff);
}

#[test]
fn multi_paxos_recovers_from_a_cut_in_time() {
    recovers_in_time(Protocol::Paxos, Failure::CutOff);
}

#[test]
fn raft_recovers_from_a_stalled_disk_in_time() {
    recovers_in_time(Protocol::Raft, Failure::StalledDisk);
}

#[test]
fn multi_paxos_recovers_from_a_stalled_disk_in_time() {
    recovers_in_time(Protocol::Paxos, Failure::StalledDisk);
}

/// The followers have the entries, so commits need not wait for the leader's disk.
#[test]
fn commits_go_on_while_the_leaders_disk_stalls() {
    for protocol in report::PROTOCOLS {
        let runs = Summary::of(0..budget(250, 1_000) / 5, |seed| {
            Trial::new(protocol, 3, Failure::StalledDisk, seed)
        });
        let what = format!("{protocol}: {:?}", runs.longest_uncommitted.row());
        assert!(runs.longest_uncommitted.percentile(99) < 500, "{what}");
    }
}

#[test]
fn multi_paxos_never_pauses_for_four_election_timeouts_under_partial_connectivity() {
    for (topology, stores) in report::topologies_with_sizes() {
        let runs = report::topology_runs(&(0..cuts()), Protocol::Paxos, topology, stores);
        let what = format!("{topology}, {stores} stores: {:?}", runs.longest.row());
        assert!(runs.longest.max() < 4_000, "{what}");
    }
}

#[test]
fn raft_stands_still_where_the_only_store_with_a_quorum_lacks_an_entry_and_nowhere_else() {
    for (topology, stores) in report::topologies_with_sizes() {
        let runs = report::topology_runs(&(0..50), Protocol::Raft, topology, stores);
        let constrained = topology == Topology::ConstrainedElection && stores == 5;
        assert_eq!(runs.stalled > 0, constrained, "{topology}, {stores} stores");
    }
}

/// Shows that the check can fail: without check-quorum, a leader that no quorum hears leads
/// forever.
#[test]
fn without_check_quorum_a_deaf_leader_stops_its_group_for_good() {
    for protocol in report::PROTOCOLS {
        for (topology, stores) in [(Topology::DeafLeader, 3), (Topology::QuorumLoss, 5)] {
            let bug = Some(ConsensusFault::LeadWithoutQuorum);
            let runs = report::with_fault(&(0..10), protocol, topology, stores, bug);
            assert_eq!(runs.stalled, 10, "{protocol}, {topology}");
        }
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    for failure in [Failure::CutOff, Failure::Links(Topology::DeafLeader)] {
        let trial = Trial::new(Protocol::Paxos, 5, failure, 3);
        assert_eq!(trial.run(), trial.run());
    }
}
