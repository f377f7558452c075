//! Property: whatever happens before any step of a coordinator, its commit takes effect everywhere
//! or nowhere, its id gets one outcome, and nothing is left.
#![allow(clippy::unwrap_used, reason = "these helpers are a test")]

use crate::budget;
use crate::transaction_costs::{at_rest, key_spaces};
use std::ops::RangeInclusive;
use std::time::Duration;
use synod_consensus::Protocol;
use synod_sim::{CommitKind, FaultAtStep, OUTAGE, SECOND, StepFault, finish};

/// Longer than a lease and the retention of a decision together.
const LONG: u64 = 12 * SECOND;

/// Returns whether the commit has that many steps.
fn survives(
    protocol: Protocol,
    kind: CommitKind,
    groups: RangeInclusive<u64>,
    at: FaultAtStep,
) -> bool {
    let (mut sim, place) = at_rest(protocol, Duration::from_millis(1_000));
    sim.scenario.transaction_kinds.messages = true;
    sim.fault_at_step = Some(at);
    let committed = sim.commit_blindly(place, &key_spaces(groups.clone()), kind, "k");
    let has_happened = sim.fault_at_step.is_none();
    let wait = if at.fault == StepFault::Outage { OUTAGE } else { 0 };
    let ended = committed.and_then(|_| sim.wait(wait)).and_then(|()| finish(&mut sim));
    assert_eq!(ended, Ok(()), "{protocol}, {kind:?} over {groups:?}, {at:?}");
    has_happened
}

fn at_every_step(kind: CommitKind, groups: RangeInclusive<u64>, steps: u64) {
    use StepFault::{Death, Delay, Deletion, Outage, Pause, PowerLoss};
    let protocols = [Protocol::Raft, Protocol::Paxos];
    for fault in [Death, PowerLoss, Pause(LONG), Delay(LONG), Outage, Deletion] {
        for after_steps in 0..steps {
            let at = FaultAtStep { after_steps, fault };
            for protocol in protocols.iter().cycle().skip(after_steps as usize).take(budget(1, 2)) {
                assert!(survives(*protocol, kind, groups.clone(), at), "{at:?} never happens");
            }
        }
    }
    let beyond = FaultAtStep { after_steps: steps, fault: Death };
    assert!(!survives(Protocol::Raft, kind, groups, beyond), "there are more steps");
}

/// The start, two prepares, the decision, and two resolutions.
#[test]
fn two_phases() {
    at_every_step(CommitKind::TwoPhase, 1..=3, 6);
}

#[test]
fn two_phases_with_an_id() {
    at_every_step(CommitKind::WithId, 2..=3, 6);
}

#[test]
fn two_copies_of_a_request() {
    at_every_step(CommitKind::Twice, 2..=3, 10);
}

/// Each key space prepares, votes and resolves.
#[test]
fn three_phases() {
    at_every_step(CommitKind::ThreePhase, 2..=4, 9);
}

#[test]
fn three_phases_in_which_the_default_key_space_votes() {
    at_every_step(CommitKind::ThreePhase, 2..=3, 7);
}
