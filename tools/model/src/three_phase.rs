//! Three-phase commit of one attempt, as in `docs/internals/transactions.md`: Paxos, with groups as
//! acceptors that can be deleted and that remove their votes.
//!
//! A group is reliable, and applies one entry at a time. A request that was sent can arrive at any
//! later time, or never, and its reply can be lost. All requests but prepares can arrive again. A
//! deleted group may still answer, as its replicas do for a while; only the others must agree.

mod coordinator;
mod state;
mod voting;

pub use state::{RESOLVERS_MAX, State, VOTERS_MAX};

use crate::checker::{Model, Property, replay};
use crate::commit::{Fate, Part};
use crate::fingerprint::fingerprint;
use state::Phase;
use std::fmt;

/// A rule of the protocol that a model can violate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    /// The coordinator proposes the commit once every participant has prepared.
    PrepareAll,
    /// The coordinator aborts by itself only before it has proposed the commit.
    AbortBeforeProposal,
    /// A decision needs a majority of the voters, while there is one.
    Majority,
    /// A voter accepts nothing below the ballot that it has promised.
    KeepPromises,
    /// A voter promises each ballot once.
    PromiseOnce,
    /// A resolver proposes the decision that was accepted under the highest ballot.
    AdoptHighest,
    /// A participant that resolves also accepts the decision.
    ApplyAccepts,
    /// A participant that has promised a higher ballot does not resolve.
    ApplyKeepsPromises,
    /// A ballot with a reduced quorum is higher than every ballot with a majority.
    ReducedBallotsWin,
    /// Votes are removed when no participant has intents.
    RemoveWhenResolved,
    /// Before a vote is removed, each participant's floor is raised.
    RaiseFloors,
    /// A voter that removes its vote raises its own floor.
    RaiseOwnFloor,
    /// A participant refuses a prepare below its floor.
    FloorRefusesPrepares,
    /// A voter refuses ballot 0 below its floor.
    FloorRefusesBallotZero,
    /// A coordinator reports "unknown" if a voter of its own later ballot has a higher floor.
    UnknownBelowFloor,
}

impl Rule {
    /// All rules.
    pub const ALL: &[Self] = &[
        Self::PrepareAll,
        Self::AbortBeforeProposal,
        Self::Majority,
        Self::KeepPromises,
        Self::PromiseOnce,
        Self::AdoptHighest,
        Self::ApplyAccepts,
        Self::ApplyKeepsPromises,
        Self::ReducedBallotsWin,
        Self::RemoveWhenResolved,
        Self::RaiseFloors,
        Self::RaiseOwnFloor,
        Self::FloorRefusesPrepares,
        Self::FloorRefusesBallotZero,
        Self::UnknownBelowFloor,
    ];
}

/// The model with its bounds and the rules that it violates, if any.
#[derive(Clone, Debug)]
pub struct ThreePhase {
    /// The number of participants, at most [`VOTERS_MAX`]. If it is even, one more group votes.
    pub participants: usize,
    /// The number of ballots after ballot 0, at most [`RESOLVERS_MAX`].
    pub resolvers: usize,
    /// The maximum number of deleted participants.
    pub deletions: usize,
    /// Whether floors rise and votes are removed.
    pub cleans_up: bool,
    /// Whether the client's response must hold even after a majority of the voters was deleted.
    /// No protocol can promise that.
    pub checks_response_without_majority: bool,
    /// Steps executed before the search begins.
    pub prologue: Vec<Step>,
    /// The violated rules.
    pub without: Vec<Rule>,
}

impl ThreePhase {
    /// Returns the model with one more violated rule.
    #[must_use]
    pub fn without(mut self, rule: Rule) -> Self {
        self.without.push(rule);
        self
    }

    fn obeys(&self, rule: Rule) -> bool {
        !self.without.contains(&rule)
    }

    fn voters(&self) -> usize {
        self.participants | 1
    }

    fn majority(&self) -> usize {
        self.voters() / 2 + 1
    }

    fn has_majority(&self, state: &State) -> bool {
        self.voters() - state.deleted() >= self.majority()
    }

    /// The states of the participants that were not deleted.
    fn parts<'a>(&self, state: &'a State) -> impl Iterator<Item = Part> + Clone + use<'a> {
        state.groups[..self.participants].iter().filter(|it| !it.is_deleted).map(|it| it.part)
    }

    /// Everything that the coordinator may tell its client. It may run any of the later ballots.
    fn responses<'a>(&'a self, state: &'a State) -> impl Iterator<Item = Fate> + use<'a> {
        let may_tell = |saw_floor: bool| !saw_floor || !self.obeys(Rule::UnknownBelowFloor);
        let has_proposed = state.ballots[0].phase != Phase::Unused;
        let chosen = state
            .ballots
            .iter()
            .filter(move |it| has_proposed && it.phase == Phase::Chosen && may_tell(it.saw_floor));
        chosen.map(|it| it.vote.fate).chain(state.has_given_up.then_some(Fate::Aborted))
    }
}

/// Whether a reply reaches whoever has asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reply {
    /// It does.
    Arrives,
    /// It does not.
    Lost,
}

/// A step. Groups are numbered from 1; proposer 0 is the coordinator, the others are resolvers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// A participant prepares.
    Prepare(usize),
    /// A participant refuses the prepare.
    Refuse(usize),
    /// The coordinator proposes the commit under ballot 0.
    PreCommit,
    /// The coordinator aborts by itself.
    GiveUp,
    /// A participant follows that abort.
    Drop(usize),
    /// A resolver begins a ballot, and says whether its quorum is reduced.
    Begin(usize, u8, bool),
    /// A group promises a proposer's ballot.
    Promise(usize, usize, Reply),
    /// A group accepts a proposer's decision.
    Accept(usize, usize, Reply),
    /// A participant applies the decision that a proposer's quorum has accepted.
    Apply(usize, usize),
    /// A group raises its floor above the attempt's start.
    RaiseFloor(usize),
    /// A group removes its vote.
    RemoveVote(usize),
    /// A participant is deleted.
    Delete(usize),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lost = |reply: &Reply| if *reply == Reply::Lost { "; the reply is lost" } else { "" };
        match self {
            Self::Prepare(group) => write!(f, "group {group} prepares"),
            Self::Refuse(group) => write!(f, "group {group} refuses the prepare"),
            Self::PreCommit => write!(f, "proposer 0, the coordinator, proposes the commit"),
            Self::GiveUp => write!(f, "the coordinator aborts by itself"),
            Self::Drop(group) => write!(f, "group {group} follows the coordinator's abort"),
            Self::Begin(proposer, number, is_reduced) => {
                let quorum = if *is_reduced { "all voters that are left" } else { "a majority" };
                write!(f, "proposer {proposer} begins ballot {number} with {quorum}")
            }
            Self::Promise(group, proposer, reply) => {
                write!(f, "group {group} promises proposer {proposer}'s ballot{}", lost(reply))
            }
            Self::Accept(group, proposer, reply) => {
                write!(f, "group {group} accepts proposer {proposer}'s decision{}", lost(reply))
            }
            Self::Apply(group, proposer) => {
                write!(f, "group {group} applies proposer {proposer}'s decision")
            }
            Self::RaiseFloor(group) => write!(f, "group {group} raises its floor"),
            Self::RemoveVote(group) => write!(f, "group {group} removes its vote"),
            Self::Delete(group) => write!(f, "group {group} is deleted"),
        }
    }
}

impl Model for ThreePhase {
    type State = State;
    type Step = Step;

    fn initial(&self) -> State {
        let fits = self.voters() <= VOTERS_MAX && self.resolvers <= RESOLVERS_MAX;
        assert!(fits, "the arrays have room");
        replay(self, State::default(), &self.prologue)
    }

    fn steps(&self, state: &State, out: &mut Vec<(Step, State)>) {
        self.coordinator_steps(state, out);
        self.begin_steps(state, out);
        for group in 0..self.participants {
            self.participant_steps(state, group, out);
        }
        for group in 0..self.voters() {
            for proposer in 0..=self.resolvers {
                self.voter_steps(state, group, proposer, out);
            }
            if self.cleans_up {
                self.clean_up_steps(state, group, out);
            }
        }
    }

    fn broken(&self, state: &State) -> Option<Property> {
        let parts = self.parts(state);
        let is_ruled_out = |fate| parts.clone().any(|part| part.contradicts(fate));
        if is_ruled_out(Fate::Committed) && is_ruled_out(Fate::Aborted) {
            return Some(Property::Atomicity);
        }
        let is_binding = self.has_majority(state) || self.checks_response_without_majority;
        (is_binding && self.responses(state).any(is_ruled_out)).then_some(Property::TrueResponse)
    }

    fn fingerprint(&self, state: &State) -> u64 {
        let mut renamed = *state;
        renamed.groups[..self.participants].sort_unstable();
        fingerprint(&renamed)
    }
}
