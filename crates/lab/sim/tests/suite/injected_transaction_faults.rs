//! Property: every fault that is injected into transactions over several groups is detected within
//! its budget of seeds, and every check of transactions is shown to fail.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::seeds_from;
use crate::transaction_costs::{at_rest, key_spaces};
use std::time::Duration;
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{
    CommitKind, FaultAtStep, InjectedFault, OUTAGE, Property, Scenario, SetupFault, StepFault,
    finish, run,
};
use synod_transaction::TransactionFault;

/// Runs seeds until a property is violated, and returns that property.
fn breaks(name: &str, change: impl Fn(&mut Scenario), likely: u64, budget: u64) -> Property {
    for seed in seeds_from(likely, budget) {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let mut scenario = Scenario::transactional(seed, protocol, 3);
        change(&mut scenario);
        if let Some(violation) = run(scenario).violation {
            let story: String = violation.to_string().chars().take(1_500).collect();
            println!("{name} on {protocol} is caught by seed {seed}: {story}");
            return violation.property;
        }
    }
    panic!("{name} was not caught within {budget} seeds");
}

/// A key space with a fault differs from the reference model, which several properties can show.
fn is_caught(fault: KeySpaceFault, likely: u64) {
    let inject = |scenario: &mut Scenario| scenario.injected_fault = InjectedFault::KeySpace(fault);
    breaks(&format!("{fault:?}"), inject, likely, 60);
}

fn violated_by(fault: TransactionFault, likely: u64) -> Property {
    let inject = |it: &mut Scenario| it.injected_fault = InjectedFault::Transaction(fault);
    breaks(&format!("{fault:?}"), inject, likely, 200)
}

fn violated_in_setup(fault: SetupFault, likely: u64) -> Property {
    breaks(&format!("{fault:?}"), |scenario| scenario.setup_fault = fault, likely, 60)
}

#[test]
fn reading_past_an_intent_is_caught() {
    is_caught(KeySpaceFault::ReadPastIntent, 0);
}

#[test]
fn forgetting_intents_over_a_restart_is_caught() {
    is_caught(KeySpaceFault::ForgetIntentOnRestart, 0);
}

#[test]
fn a_prepare_that_ignores_conditions_is_caught() {
    is_caught(KeySpaceFault::PrepareIgnoresReads, 0);
}

#[test]
fn a_late_decision_after_an_abort_is_caught() {
    is_caught(KeySpaceFault::CommitAfterSettling, 0);
}

#[test]
fn deciding_before_all_have_prepared_is_caught() {
    assert_eq!(violated_by(TransactionFault::DecideBeforePrepared, 0), Property::Atomicity);
}

#[test]
fn taking_an_unknown_decision_for_a_commit_is_caught() {
    assert_eq!(violated_by(TransactionFault::ResolveOnUnknown, 0), Property::Atomicity);
}

#[test]
fn an_id_that_commits_twice_is_caught() {
    assert_eq!(violated_by(TransactionFault::CommitIdTwice, 0), Property::Atomicity);
}

#[test]
fn an_abort_before_the_id_is_settled_is_caught() {
    assert_eq!(violated_by(TransactionFault::AbortUnsettledId, 0), Property::Atomicity);
}

/// Too rare for a search: a key space must be down from before its resolution until the decision is old.
#[test]
fn removing_a_decision_by_its_age_is_caught() {
    let violated = |injected_fault| {
        let (mut sim, leader) = at_rest(Protocol::Raft, Duration::from_secs(1));
        sim.scenario.injected_fault = injected_fault;
        sim.fault_at_step = Some(FaultAtStep { after_steps: 5, fault: StepFault::Outage });
        // A leader would keep the resolution in its log, and commit it after the outage.
        let follower = (leader + 1) % 3;
        sim.commit_blindly(follower, &key_spaces(2..=3), CommitKind::TwoPhase, "k").unwrap();
        sim.wait(OUTAGE).unwrap();
        finish(&mut sim).err().map(|violation| violation.property)
    };
    assert_eq!(violated(InjectedFault::Nothing), None);
    let by_age = InjectedFault::Transaction(TransactionFault::ForgetByAge);
    assert_eq!(violated(by_age), Some(Property::Atomicity));
}

#[test]
fn three_phases_without_a_majority_is_caught() {
    assert_eq!(violated_by(TransactionFault::PreCommitWithoutMajority, 0), Property::Atomicity);
}

#[test]
fn a_part_without_its_rights_is_caught() {
    assert_eq!(violated_by(TransactionFault::PrepareWithoutRights, 0), Property::Rights);
}

#[test]
fn reading_each_group_once_is_caught() {
    assert_eq!(violated_by(TransactionFault::ReadOnce, 8), Property::StrictSerializability);
}

#[test]
fn a_change_of_rights_that_leaves_commits_open_is_caught() {
    assert_eq!(violated_in_setup(SetupFault::ForgetToDrain, 0), Property::Rights);
}

#[test]
fn a_backup_without_a_pause_is_caught() {
    assert_eq!(violated_in_setup(SetupFault::BackUpWithoutPause, 0), Property::Backup);
}

#[test]
fn a_lock_that_outlasts_its_lease_is_noticed() {
    // Leases last far longer than the checks assume, and coordinators die.
    let endless = |scenario: &mut Scenario| {
        scenario.transactions.lease = Duration::from_secs(9);
        scenario.lease_assumed = Duration::ZERO;
    };
    assert_eq!(breaks("an endless lease", endless, 0, 60), Property::IntentsEnd);
}
