//! Property: what a seed once found stays fixed.
//!
//! The seeds lead to their cases only if questions wait for the entries before them, and no store defers work.

use synod_consensus::{ConsensusFault, Protocol};
use synod_sim::{InjectedFault, Property, Report, Scenario, run};

fn again(seed: u64, protocol: Protocol, injected_fault: InjectedFault) -> Report {
    let drawn = Scenario::draw_any(seed, protocol);
    run(Scenario { injected_fault, questions_wait: true, defers: false, ..drawn })
}

/// Two members remained in a group, and the removed ones were a quorum of the previous membership.
/// They supported each other's campaigns, and deposed every leader of the two within a second.
#[test]
fn those_who_have_left_do_not_depose_the_leader_of_those_who_stay() {
    let report = again(12_712, Protocol::Paxos, InjectedFault::Nothing);
    assert_eq!(report.violation, None);
    let bug = InjectedFault::Consensus(ConsensusFault::HeedStrangers);
    let violation = again(12_712, Protocol::Paxos, bug).violation.map(|it| it.property);
    assert_eq!(violation, Some(Property::Liveness));
}

/// A store lost power after a promise was synced and before it learned of that. The check did not
/// count the promise.
#[test]
fn a_promise_counts_from_its_sync() {
    for (seed, protocol) in [(2_067, Protocol::Paxos), (6_727, Protocol::Raft)] {
        assert_eq!(again(seed, protocol, InjectedFault::Nothing).violation, None, "seed {seed}");
    }
}

/// The simulator damaged a store that was about to become a voter, in a group that needs all its
/// voters to elect a leader.
#[test]
fn nothing_is_damaged_that_those_who_are_about_to_vote_cannot_do_without() {
    for seed in [2_556, 2_605] {
        assert_eq!(
            again(seed, Protocol::Paxos, InjectedFault::Nothing).violation,
            None,
            "seed {seed}"
        );
    }
}

/// The damage to a spare store's disk was detected only after the operator had repaired all groups,
/// because nothing had started the store before.
#[test]
fn a_store_is_replaced_however_late_its_damage_shows() {
    assert_eq!(again(4_251, Protocol::Paxos, InjectedFault::Nothing).violation, None);
}

/// A candidate's disk stalled after it had requested votes, which arrived 400 ms later. The check
/// blamed the new leader for the time that its disk had stalled before it led.
#[test]
fn a_leader_is_given_time_to_notice_a_disk_that_stalled_before_it_led() {
    let report = again(1_882_447_406_958_895, Protocol::Raft, InjectedFault::Nothing);
    assert_eq!(report.violation, None);
}

/// A disk failed because of one request while other requests of the store waited for their outcome:
/// a coordinator's next request, or a read. They never received one.
#[test]
fn a_disk_fails_by_nobodys_request_while_others_wait_to_be_told() {
    for (seed, stores) in [(18, 5), (245, 5), (1_884_855_504_732_246, 3)] {
        let report = run(Scenario {
            questions_wait: true,
            ..Scenario::transactional(seed, Protocol::Paxos, stores)
        });
        assert_eq!(report.violation, None, "seed {seed}");
    }
}
