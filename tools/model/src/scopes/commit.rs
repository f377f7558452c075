//! Scopes for two-phase and three-phase commit.

use super::{AnyModel, Scope};
use crate::three_phase::{Reply, Step, ThreePhase};
use crate::two_phase::TwoPhase;

fn two(name: &'static str, about: &'static str, model: TwoPhase) -> Scope {
    Scope { name, about, model: AnyModel::TwoPhase(model) }
}

fn three(name: &'static str, about: &'static str, model: ThreePhase) -> Scope {
    Scope { name, about, model: AnyModel::ThreePhase(model) }
}

/// Attempts of two-phase commit with two participants each.
#[must_use]
pub fn two_phases(attempts: usize) -> TwoPhase {
    TwoPhase { attempts, participants: 2, without: Vec::new() }
}

/// Three phases without deletions and without the clean-up.
#[must_use]
pub fn ballots(participants: usize, resolvers: usize) -> ThreePhase {
    ThreePhase {
        participants,
        resolvers,
        deletions: 0,
        cleans_up: false,
        checks_response_without_majority: false,
        prologue: Vec::new(),
        without: Vec::new(),
    }
}

/// Two participants and the default key space vote. Floors rise, and votes are removed.
fn clean_up(resolvers: usize) -> ThreePhase {
    ThreePhase { cleans_up: true, ..ballots(2, resolvers) }
}

/// The same after a resolver has aborted in one participant, before the other one has got its
/// prepare; with one more ballot.
#[must_use]
pub fn late_prepare() -> ThreePhase {
    let mut prologue = vec![Step::Prepare(1), Step::Begin(1, 1, false)];
    for step in [Step::Promise, Step::Accept] {
        prologue.extend((1..=2).map(|group| step(group, 1, Reply::Arrives)));
    }
    prologue.push(Step::Apply(1, 1));
    ThreePhase { prologue, ..clean_up(2) }
}

/// Five participants have prepared, and three of them are deleted but may still answer: the fewest
/// that leave two participants without a majority.
#[must_use]
pub fn reduced(resolvers: usize) -> ThreePhase {
    let prepared = (1..=5).map(Step::Prepare).chain([Step::PreCommit]);
    let prologue = prepared.chain((1..=3).map(Step::Delete)).collect();
    ThreePhase { deletions: 3, prologue, ..ballots(5, resolvers) }
}

/// The same after those three have chosen the commit under ballot 2, with one more ballot.
#[must_use]
pub fn chosen_by_deleted() -> ThreePhase {
    let mut model = reduced(2);
    model.prologue.extend([Step::Accept(1, 0, Reply::Lost), Step::Begin(1, 2, false)]);
    for step in [Step::Promise, Step::Accept] {
        model.prologue.extend((1..=3).map(|group| step(group, 1, Reply::Arrives)));
    }
    model
}

/// Everything at once; all participants but one can be deleted.
#[must_use]
pub fn everything(participants: usize, resolvers: usize) -> ThreePhase {
    ThreePhase { deletions: participants - 1, cleans_up: true, ..ballots(participants, resolvers) }
}

pub(super) fn small() -> Vec<Scope> {
    vec![
        two("2pc-three-attempts", "three attempts, each with two participants", two_phases(3)),
        three("3pc-ballots", "two participants, two later ballots", ballots(2, 2)),
        three("3pc-two", "two participants, deletion, clean-up, one ballot", everything(2, 1)),
        three("3pc-three", "the same with three participants", everything(3, 1)),
        three("3pc-late-prepare", "a prepare arrives after the abort", late_prepare()),
        three("3pc-reduced", "three of five participants are deleted, one ballot", reduced(1)),
        three("3pc-chosen-by-deleted", "they had chosen the commit", chosen_by_deleted()),
    ]
}

pub(super) fn large() -> Vec<Scope> {
    vec![
        three("3pc-clean-up", "two participants, clean-up, two later ballots", clean_up(2)),
        three("3pc-three-twice", "three participants, also deletions", everything(3, 2)),
        three("3pc-reduced-twice", "three of five are deleted, two later ballots", reduced(2)),
    ]
}
