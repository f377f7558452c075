//! Disables each rule and expects the shortest trace to a violation, so that no rule is
//! superfluous. `--nocapture` prints every trace.
//!
//! Some rules of membership changes can be disabled without a violation, as long as changes of
//! voters use joint memberships; the tests named `joint_changes_carry_the_rest` show that.

use synod_model::checker::{End, Model, Property, search};
use synod_model::{durable, paxos, raft, scopes, three_phase, two_phase};

/// A few times what any of these searches needs.
const STATES_MAX: usize = 4_000_000;

/// Searches a model that lacks a rule, and says what broke after how many steps.
fn found<M: Model>(model: &M, what: impl std::fmt::Debug) -> Option<(Property, usize)> {
    let outcome = search(model, STATES_MAX);
    println!("without {what:?}: {} states, {:?}", outcome.states, outcome.broken());
    match &outcome.end {
        End::Broken { trace, state, .. } => println!("  {}\n{state}\n", trace.join("\n  ")),
        End::Complete => {}
        End::LimitReached => panic!("{what:?}: {STATES_MAX} states are not enough"),
    }
    outcome.broken()
}

fn breaks<M: Model>(model: &M, what: impl std::fmt::Debug, property: Property, steps: usize) {
    let name = format!("{what:?}");
    assert_eq!(found(model, what), Some((property, steps)), "{name}");
}

#[test]
fn durable_writes_every_rule_is_needed() {
    use Property::{ElectionSafety, LeaderCompleteness, Monotonic};
    use durable::Rule;
    let plain = scopes::durable::back_again(1);
    let overwritten = scopes::durable::overwritten();
    for (model, rule, property, steps) in [
        (&plain, Rule::VoteAfterWrite, ElectionSafety, 6),
        (&plain, Rule::AcknowledgeAfterWrite, LeaderCompleteness, 17),
        (&plain, Rule::CountDurable, LeaderCompleteness, 15),
        (&plain, Rule::ReportAfterWrite, LeaderCompleteness, 17),
        (&plain, Rule::WritesInOrder, Monotonic, 4),
        (&overwritten, Rule::OldReportsExpire, LeaderCompleteness, 18),
    ] {
        let model = durable::Durable { checks_assertions: false, ..model.clone() };
        breaks(&model.without(rule), rule, property, steps);
    }
}

#[test]
fn durable_writes_an_assertion_is_judged_when_it_is_made() {
    use durable::Rule;
    let model = scopes::durable::back_again(1);
    for (rule, steps) in [(Rule::VoteAfterWrite, 1), (Rule::AcknowledgeAfterWrite, 7)] {
        breaks(&model.clone().without(rule), rule, Property::AssertedIsDurable, steps);
    }
}

#[test]
fn raft_every_rule_is_needed() {
    use Property::{Agreement, ElectionSafety, LeaderCompleteness, OneLeadersLog};
    use raft::Rule;
    let terms = scopes::raft::three_terms();
    let replace = scopes::raft::replace();
    let anyone = scopes::raft::replace_by_anyone();
    for (model, rule, property, steps) in [
        (&terms, Rule::NewerLogWins, LeaderCompleteness, 8),
        (&terms, Rule::OneVote, ElectionSafety, 6),
        (&terms, Rule::CutConflicts, OneLeadersLog, 8),
        (&terms, Rule::CheckPrevious, OneLeadersLog, 8),
        (&scopes::raft::figure_eight(), Rule::CountOwnTerm, LeaderCompleteness, 12),
        (&replace, Rule::BothHalves, LeaderCompleteness, 6),
        (&replace, Rule::JointChanges, LeaderCompleteness, 6),
        (&replace, Rule::LeaveCommittedJoint, LeaderCompleteness, 7),
        (&anyone, Rule::InForceOnAppend, Agreement, 13),
        (&anyone, Rule::FollowOwnTerm, ElectionSafety, 13),
        (&scopes::raft::learners(), Rule::VotersOnly, LeaderCompleteness, 7),
    ] {
        breaks(&model.clone().without(rule), rule, property, steps);
    }
}

#[test]
fn raft_joint_changes_carry_the_rest() {
    use Property::LeaderCompleteness;
    use raft::Rule::{ChangeCommittedMembership, JointChanges, OwnFirstEntry, Rollback};
    // The mistake of 2015 and its like, where one store comes or goes without a joint membership.
    let single = scopes::raft::two_of_four_begin().without(JointChanges);
    assert_eq!(found(&single, "JointChanges, one store at a time"), None);
    breaks(&single.clone().without(OwnFirstEntry), OwnFirstEntry, LeaderCompleteness, 7);
    breaks(&single.clone().without(Rollback), Rollback, LeaderCompleteness, 10);
    // With joint memberships none of the three is needed for safety, nor all of them together.
    let joint = scopes::raft::replace().without(Rollback);
    let joint = joint.without(OwnFirstEntry).without(ChangeCommittedMembership);
    assert_eq!(found(&joint, "the three, with joint memberships"), None);
}

#[test]
fn paxos_every_rule_is_needed() {
    use Property::{CommittedIsChosen, LeaderCompleteness, OneLeadersLog};
    use paxos::Rule;
    let between = scopes::paxos::snapshot_between_chunks();
    let plain = scopes::paxos::no_change(3);
    let again = scopes::paxos::accepted_again();
    let replace = scopes::paxos::replace(2);
    let back = scopes::paxos::comes_back();
    let behind = scopes::paxos::asks_behind_a_change();
    let snapshots = scopes::paxos::snapshots_behind_a_change();
    for (model, rule, property, steps) in [
        (&plain, Rule::KeepPromises, LeaderCompleteness, 8),
        (&plain, Rule::WholeLogs, LeaderCompleteness, 11),
        (&again, Rule::OwnAcceptedBallots, LeaderCompleteness, 14),
        (&replace, Rule::FollowNewestMembership, LeaderCompleteness, 10),
        (&replace, Rule::BothHalves, LeaderCompleteness, 6),
        (&replace, Rule::JointChanges, LeaderCompleteness, 6),
        (&replace, Rule::LeaveChosenJoint, LeaderCompleteness, 7),
        (&scopes::paxos::learners(), Rule::VotersOnly, LeaderCompleteness, 7),
        (&scopes::paxos::one_commits(2), Rule::JointChanges, LeaderCompleteness, 5),
        (&behind, Rule::CutStrayMemberships, LeaderCompleteness, 11),
        (&snapshots, Rule::CutStrayMemberships, LeaderCompleteness, 11),
        (&snapshots, Rule::KeepBehindSnapshot, LeaderCompleteness, 8),
        (&between, Rule::BindToSnapshot, CommittedIsChosen, 10),
    ] {
        let model = paxos::Paxos { checks_logs: false, ..model.clone() };
        breaks(&model.without(rule), rule, property, steps);
    }
    breaks(&back.clone().without(Rule::CutOtherValue), Rule::CutOtherValue, OneLeadersLog, 1);
    let back = paxos::Paxos { checks_logs: false, ..back };
    let rule = Rule::LogsNotPositions;
    breaks(&back.without(rule), rule, LeaderCompleteness, 13);
}

#[test]
fn paxos_quorums_that_need_not_meet_lose_what_is_chosen() {
    let mut model = scopes::paxos::no_change(2);
    let stable = &mut model.memberships.stable[0];
    *stable = stable.with_sizes(2, 1);
    breaks(&model, "quorums that meet", Property::LeaderCompleteness, 7);
}

#[test]
fn paxos_joint_changes_carry_the_rest() {
    use paxos::Rule::{ChangeChosenMembership, CountInNewest, OwnFirstEntry};
    let model = scopes::paxos::chain(3).without(OwnFirstEntry).without(ChangeChosenMembership);
    assert_eq!(found(&model.without(CountInNewest), "three, with joint memberships"), None);
}

#[test]
fn paxos_of_the_rules_against_stray_memberships_one_carries_the_others() {
    use paxos::Rule::{CutOtherValue, CutStrayMemberships, MergeAsLogs};
    let model = paxos::Paxos { checks_logs: false, ..scopes::paxos::comes_back() };
    let without =
        |rules: [paxos::Rule; 2]| paxos::Paxos { without: rules.to_vec(), ..model.clone() };
    let both = [CutOtherValue, MergeAsLogs];
    assert_eq!(found(&without(both), both), None);
    for other in both {
        let rules = [other, CutStrayMemberships];
        breaks(&without(rules), rules, Property::LeaderCompleteness, 13);
    }
}

#[test]
fn two_phases_every_rule_is_needed() {
    use Property::{Atomicity, TrueResponse};
    use two_phase::Rule;
    for (rule, property, steps) in [
        (Rule::PrepareAll, Atomicity, 3),
        (Rule::AbortBeforeProposal, TrueResponse, 6),
        (Rule::RefuseClosed, TrueResponse, 6),
        (Rule::StartInThePast, TrueResponse, 9),
        (Rule::RemoveWhenResolved, Atomicity, 8),
        (Rule::UnknownIfForgotten, TrueResponse, 9),
    ] {
        breaks(&scopes::commit::two_phases(2).without(rule), rule, property, steps);
    }
}

#[test]
fn three_phases_every_rule_is_needed() {
    use Property::{Atomicity, TrueResponse};
    use three_phase::Rule;
    let ballots = scopes::commit::ballots(2, 2);
    let (once, late) = (scopes::commit::everything(2, 1), scopes::commit::late_prepare());
    let reduced = scopes::commit::reduced(1);
    for (model, rule, property, steps) in [
        (&ballots, Rule::PrepareAll, TrueResponse, 3),
        (&ballots, Rule::AbortBeforeProposal, TrueResponse, 7),
        (&ballots, Rule::Majority, TrueResponse, 8),
        (&ballots, Rule::KeepPromises, TrueResponse, 11),
        (&ballots, Rule::PromiseOnce, TrueResponse, 15),
        (&ballots, Rule::AdoptHighest, TrueResponse, 15),
        (&once, Rule::RemoveWhenResolved, TrueResponse, 14),
        (&once, Rule::RaiseOwnFloor, TrueResponse, 14),
        (&once, Rule::FloorRefusesBallotZero, TrueResponse, 14),
        (&once, Rule::UnknownBelowFloor, TrueResponse, 14),
        (&reduced, Rule::ApplyAccepts, Atomicity, 10),
        (&reduced, Rule::ApplyKeepsPromises, Atomicity, 10),
        (&scopes::commit::chosen_by_deleted(), Rule::ReducedBallotsWin, Atomicity, 7),
        (&late, Rule::RaiseFloors, Atomicity, 10),
        (&late, Rule::FloorRefusesPrepares, Atomicity, 12),
    ] {
        breaks(&model.clone().without(rule), rule, property, steps);
    }
}

#[test]
fn three_phases_the_deletion_of_most_voters_can_undo_what_the_client_was_told() {
    let mut model = scopes::commit::ballots(3, 1);
    (model.deletions, model.checks_response_without_majority) = (2, true);
    breaks(&model, "a majority of the voters", Property::TrueResponse, 12);
}
