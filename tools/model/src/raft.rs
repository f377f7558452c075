//! Raft with joint memberships that take effect when appended (Ongaro and Ousterhout, "In Search of
//! an Understandable Consensus Algorithm", 2014, sections 5 and 6; Ongaro's thesis, 2014, chapter
//! 4).
//!
//! As in [`crate::paxos`], the messages of a leader are never removed and are delivered at any
//! time, and crashes need no step. Requesting and granting a vote are one step; losing a vote needs
//! none.
//!
//! The model allows more than the code: any store may campaign in any term above its own, and a
//! change may start for a learner that has not caught up.

mod change;
mod election;
mod replication;
mod state;

pub use state::{Leadership, STORES_MAX, Server, State, TERMS_MAX};

use crate::checker::{Model, Property, replay};
use crate::fingerprint::fingerprint;
use crate::membership::{Memberships, QuorumRules, StableMembership};
use std::fmt;

/// A rule of `docs/internals/consensus.md` or of the Raft paper that a model can violate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    /// A store votes only for candidates whose log is at least as up-to-date.
    NewerLogWins,
    /// A store votes once in a term.
    OneVote,
    /// A candidate steps down when it hears from the leader of its term. Needed because memberships
    /// change: two quorums of one term need not overlap.
    FollowOwnTerm,
    /// A leader commits only entries of its own term by counting (section 5.4.2).
    CountOwnTerm,
    /// A follower truncates conflicting entries.
    CutConflicts,
    /// A follower accepts an entry only if its previous entry has the same term as the leader's.
    CheckPrevious,
    /// A quorum needs both halves of a joint membership.
    BothHalves,
    /// A change of voters goes through a joint membership.
    JointChanges,
    /// A joint membership ends only after it is committed.
    LeaveCommittedJoint,
    /// A change starts only after the membership in force is committed.
    ChangeCommittedMembership,
    /// A change starts only after the leader's own first entry is committed.
    OwnFirstEntry,
    /// When a membership is truncated, the previous one applies again.
    Rollback,
    /// A membership takes effect when it is appended, not when it is committed.
    InForceOnAppend,
    /// Learners do not count for quorums.
    VotersOnly,
}

impl Rule {
    /// All rules.
    pub const ALL: &[Self] = &[
        Self::NewerLogWins,
        Self::OneVote,
        Self::FollowOwnTerm,
        Self::CountOwnTerm,
        Self::CutConflicts,
        Self::CheckPrevious,
        Self::BothHalves,
        Self::JointChanges,
        Self::LeaveCommittedJoint,
        Self::ChangeCommittedMembership,
        Self::OwnFirstEntry,
        Self::Rollback,
        Self::InForceOnAppend,
        Self::VotersOnly,
    ];
}

/// The model with its bounds and the rules that it violates, if any.
#[derive(Clone, Debug)]
pub struct Raft {
    /// The number of stores, at most [`STORES_MAX`].
    pub stores: usize,
    /// The number of terms, at most [`TERMS_MAX`]. The first is 1.
    pub terms: usize,
    /// The only candidate of each term; any store if `None`.
    pub candidates: Option<Vec<usize>>,
    /// The maximum length of logs, at most [`crate::log::POSITIONS_MAX`].
    pub positions: usize,
    /// The number of commands that a leader may propose after its first entry.
    pub commands: u8,
    /// The memberships and the allowed changes.
    pub memberships: Memberships,
    /// Whether the search starts with store 0 leading term 1, and its first entry committed on all
    /// stores.
    pub starts_with_leader: bool,
    /// Steps executed before the search begins.
    pub prologue: Vec<Step>,
    /// The violated rules.
    pub without: Vec<Rule>,
}

impl Raft {
    /// Three stores with a fixed membership, two terms, three positions.
    #[must_use]
    pub fn small() -> Self {
        Self {
            stores: 3,
            terms: 2,
            candidates: None,
            positions: 3,
            commands: 1,
            memberships: Memberships::fixed(StableMembership::majorities(&[0, 1, 2])),
            starts_with_leader: false,
            prologue: Vec::new(),
            without: Vec::new(),
        }
    }

    /// Returns the model with one more violated rule.
    #[must_use]
    pub fn without(mut self, rule: Rule) -> Self {
        self.without.push(rule);
        self
    }

    fn obeys(&self, rule: Rule) -> bool {
        !self.without.contains(&rule)
    }

    fn quorum_rules(&self) -> QuorumRules {
        QuorumRules {
            both_halves: self.obeys(Rule::BothHalves),
            voters_only: self.obeys(Rule::VotersOnly),
        }
    }
}

/// A step. Stores and terms are numbered from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// A store starts an election.
    Campaign(usize, usize),
    /// A store votes for another.
    Vote(usize, usize, usize),
    /// A candidate with a quorum becomes leader.
    Lead(usize, usize),
    /// A leader proposes a command.
    Propose(usize),
    /// A leader starts a change to a stable membership, given by its index.
    Change(usize, usize),
    /// A leader ends a joint membership.
    Leave(usize),
    /// A store accepts the entry after a position.
    Append(usize, usize, usize),
    /// A leader commits up to a position.
    Commit(usize, usize),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Campaign(store, term) => write!(f, "store {store} campaigns in term {term}"),
            Self::Vote(store, other, term) => {
                write!(f, "store {store} votes for {other} in term {term}")
            }
            Self::Lead(store, term) => write!(f, "store {store} leads term {term}"),
            Self::Propose(term) => write!(f, "the leader of term {term} proposes"),
            Self::Change(term, stable) => {
                write!(f, "the leader of term {term} changes to C{stable}")
            }
            Self::Leave(term) => write!(f, "the leader of term {term} leaves the joint membership"),
            Self::Append(store, term, behind) => {
                write!(f, "store {store} accepts term {term}'s entry after position {behind}")
            }
            Self::Commit(term, position) => {
                write!(f, "the leader of term {term} commits to position {position}")
            }
        }
    }
}

impl Model for Raft {
    type State = State;
    type Step = Step;

    fn initial(&self) -> State {
        assert!(self.stores <= STORES_MAX && self.terms <= TERMS_MAX, "the arrays have room");
        let state = if self.starts_with_leader {
            State::with_leader(self.stores)
        } else {
            State::default()
        };
        replay(self, state, &self.prologue)
    }

    fn steps(&self, state: &State, out: &mut Vec<(Step, State)>) {
        for term in 1..=self.terms {
            for store in 0..self.stores {
                self.store_steps(state, store, term, out);
            }
            if state.leads(term) {
                self.leader_steps(state, term, out);
            }
        }
    }

    fn broken(&self, state: &State) -> Option<Property> {
        self.broken_property(state)
    }

    fn fingerprint(&self, state: &State) -> u64 {
        fingerprint(state)
    }
}

impl Raft {
    /// Appends the steps of a store in a term: campaign, vote, win, and accept entries from the
    /// leader.
    fn store_steps(&self, state: &State, store: usize, term: usize, out: &mut Vec<(Step, State)>) {
        let mut add = |step: Step, next: Option<State>| out.extend(next.map(|it| (step, it)));
        let number = store + 1;
        add(Step::Campaign(number, term), self.campaign(state, store, term));
        for other in 0..self.stores {
            let voted = self.vote(state, store, other, term);
            add(Step::Vote(number, other + 1, term), voted);
        }
        add(Step::Lead(number, term), self.lead(state, store, term));
        for behind in 0..state.leadership(term).proposed.length() {
            let taken = self.append(state, store, term, behind);
            add(Step::Append(number, term, behind), taken);
        }
    }

    fn leader_steps(&self, state: &State, term: usize, out: &mut Vec<(Step, State)>) {
        let mut add = |step: Step, next: Option<State>| out.extend(next.map(|it| (step, it)));
        add(Step::Propose(term), self.propose(state, term));
        for stable in 0..self.memberships.stable.len() {
            add(Step::Change(term, stable), self.change(state, term, stable));
        }
        add(Step::Leave(term), self.leave(state, term));
        for position in state.leadership(term).proposed.positions() {
            add(Step::Commit(term, position), self.commit(state, term, position));
        }
    }
}
