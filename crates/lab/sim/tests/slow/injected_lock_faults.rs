//! Property: every fault that is injected into locks is detected within its budget of seeds, and
//! every check of locks is shown to fail.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use synod_consensus::Protocol;
use synod_mvcc::{KeySpaceFault, QueueFault};
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

/// Runs seeds until a property is violated, and returns that property.
fn breaks(name: &str, change: impl Fn(&mut Scenario), budget: u64) -> Property {
    for seed in 0..budget {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let mut scenario = Scenario::locking(seed, protocol, 3);
        change(&mut scenario);
        if let Some(violation) = run(scenario).violation {
            let story: String = violation.to_string().chars().take(500).collect();
            println!("{name} on {protocol} is caught by seed {seed}: {story}");
            return violation.property;
        }
    }
    panic!("{name} was not caught within {budget} seeds");
}

fn violated_by(injected_fault: InjectedFault, budget: u64) -> Property {
    breaks(
        &format!("{injected_fault:?}"),
        |scenario| scenario.injected_fault = injected_fault,
        budget,
    )
}

#[test]
fn taking_a_wake_up_for_a_grant_is_caught() {
    let property = violated_by(InjectedFault::Queue(QueueFault::NoRecheck), 60);
    assert!(matches!(property, Property::LockExclusion | Property::LockOrder));
}

#[test]
fn waking_who_need_not_look_is_caught() {
    let property = violated_by(InjectedFault::Queue(QueueFault::WakeOnAnyDeletion), 20);
    assert_eq!(property, Property::HandOver);
}

#[test]
fn an_expiry_of_a_stale_leader_is_caught() {
    violated_by(InjectedFault::KeySpace(KeySpaceFault::IgnoreLessorEpoch), 300);
}

#[test]
fn a_generation_that_a_restored_snapshot_repeats_is_caught() {
    violated_by(InjectedFault::KeySpace(KeySpaceFault::ImportRevisionOfKeys), 60);
}

#[test]
fn a_state_that_forgets_the_lock_delay_is_caught() {
    violated_by(InjectedFault::KeySpace(KeySpaceFault::ForgetLinger), 20);
}

#[test]
fn a_lessor_that_hurries_the_lock_delay_is_caught() {
    let property = violated_by(InjectedFault::KeySpace(KeySpaceFault::HurryLingering), 20);
    assert_eq!(property, Property::LockDelay);
}

#[test]
fn renewing_a_lease_that_lingers_is_caught() {
    let bug = InjectedFault::KeySpace(KeySpaceFault::RenewLingering);
    let property = violated_by(bug, 150);
    assert!(matches!(property, Property::Liveness | Property::SessionGrace));
    // Such a lease never ends, either, which is usually detected first.
    let passed_over = |scenario: &mut Scenario| {
        scenario.injected_fault = bug;
        scenario.muted = vec![Property::Liveness];
    };
    assert_eq!(breaks("renewing what lingers", passed_over, 150), Property::SessionGrace);
}

#[test]
fn waiters_that_are_forgotten_are_noticed() {
    let deaf = |scenario: &mut Scenario| scenario.setup_fault = SetupFault::ForgetWaiters;
    assert_eq!(breaks("forgetting waiters", deaf, 20), Property::HandOver);
}

#[test]
fn writes_without_a_sequencer_are_noticed() {
    let unguarded = |scenario: &mut Scenario| scenario.setup_fault = SetupFault::Unguarded;
    assert_eq!(breaks("writing unguarded", unguarded, 60), Property::Fencing);
}
