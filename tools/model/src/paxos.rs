//! Multi-Paxos with phase 1 in chunks, merged logs instead of independent positions, and
//! memberships that take effect when appended (Lamport, "Paxos Made Simple", 2001, section 3;
//! memberships as in `docs/internals/consensus.md`).
//!
//! Messages are never removed: a leader's log only grows under a ballot, so a late message is a
//! prefix of its final log. [`Paxos`] delivers any prefix at any time, even after the sender has
//! moved on. What an acceptor reports of its log does not change while its promise stands, so
//! reporting and receiving are one step, and a lost response needs none. Crashes need none either,
//! since only durable state is modelled (the model [`crate::durable`] covers the rest), and any
//! store may stop forever at any time.
//!
//! The model allows more than the code: any store may campaign under any unused ballot above its
//! promise, and any store may be asked in phase 1. Safety depends only on which stores are counted.

mod change;
mod phase_one;
mod phase_two;
mod properties;
mod snapshot;
mod state;

pub use state::{Acceptor, BALLOTS_MAX, Leadership, STORES_MAX, Stage, State};

use crate::checker::{Model, Property, replay};
use crate::fingerprint::fingerprint;
use crate::membership::{Memberships, QuorumRules, StableMembership};
use std::fmt;

/// A rule of `docs/internals/consensus.md` that a model can violate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    /// Phase 1 needs a quorum of the newest membership found, not of the candidate's own.
    FollowNewestMembership,
    /// Logs are merged as logs. A different value under a newer ballot truncates an acceptor's log.
    /// Of two logs, the one with the lower ballot at their first difference ends there. Without
    /// this rule, positions are independent.
    LogsNotPositions,
    /// Only the second half of [`Self::LogsNotPositions`]: candidates merge whole logs.
    MergeAsLogs,
    /// Only the first half of [`Self::LogsNotPositions`]: acceptors truncate their logs.
    CutOtherValue,
    /// A promise counts when the whole remaining log was received, not after the first chunk.
    WholeLogs,
    /// Each entry is reported with the ballot under which it was accepted, not with the highest of
    /// its log.
    OwnAcceptedBallots,
    /// A merged log ends before a membership that does not follow from the previous one.
    CutStrayMemberships,
    /// Entries accepted after the end of a snapshot remain when the snapshot is installed.
    KeepBehindSnapshot,
    /// A store that installs a snapshot promises the ballot under which it was decided.
    BindToSnapshot,
    /// A quorum needs both halves of a joint membership.
    BothHalves,
    /// A change of voters goes through a joint membership.
    JointChanges,
    /// A joint membership ends only after it is chosen.
    LeaveChosenJoint,
    /// A change starts only after the membership in force is chosen.
    ChangeChosenMembership,
    /// A change starts only after the leader's own first entry is chosen.
    OwnFirstEntry,
    /// Learners do not count for quorums.
    VotersOnly,
    /// A leader counts every position in the newest membership of its log, not in the one in force
    /// at that position.
    CountInNewest,
    /// An acceptor accepts nothing under a ballot lower than its promise.
    KeepPromises,
}

impl Rule {
    /// All rules.
    pub const ALL: &[Self] = &[
        Self::FollowNewestMembership,
        Self::LogsNotPositions,
        Self::MergeAsLogs,
        Self::CutOtherValue,
        Self::WholeLogs,
        Self::OwnAcceptedBallots,
        Self::CutStrayMemberships,
        Self::KeepBehindSnapshot,
        Self::BindToSnapshot,
        Self::BothHalves,
        Self::JointChanges,
        Self::LeaveChosenJoint,
        Self::ChangeChosenMembership,
        Self::OwnFirstEntry,
        Self::VotersOnly,
        Self::CountInNewest,
        Self::KeepPromises,
    ];
}

/// The model with its bounds and the rules that it violates, if any.
#[derive(Clone, Debug)]
pub struct Paxos {
    /// The number of stores, at most [`STORES_MAX`].
    pub stores: usize,
    /// The number of ballots, at most [`BALLOTS_MAX`]. The first is 1.
    pub ballots: usize,
    /// The only store that may use each ballot; any store if `None`.
    pub owners: Option<Vec<usize>>,
    /// The maximum length of logs, at most [`crate::log::POSITIONS_MAX`].
    pub positions: usize,
    /// The number of commands that a leader may propose after its first entry.
    pub commands: u8,
    /// The number of entries in a chunk of phase 1.
    pub chunk: usize,
    /// Whether followers learn what is chosen. They report it to candidates, and campaign from
    /// there.
    pub learning: bool,
    /// Whether stores install snapshots of others.
    pub snapshots: bool,
    /// The memberships and the allowed changes.
    pub memberships: Memberships,
    /// Whether the search starts with the first store leading ballot 1, its first entry chosen, and
    /// all stores knowing that. Otherwise, all stores start empty.
    pub starts_with_leader: bool,
    /// Whether every log must equal one leader's log. Otherwise, only the consequences of a
    /// violation are detected.
    pub checks_logs: bool,
    /// Steps executed before the search begins.
    pub prologue: Vec<Step>,
    /// The violated rules.
    pub without: Vec<Rule>,
}

impl Paxos {
    /// Three stores with a fixed membership, two ballots, three positions.
    #[must_use]
    pub fn small() -> Self {
        Self {
            stores: 3,
            ballots: 2,
            owners: None,
            positions: 3,
            commands: 1,
            chunk: 1,
            learning: true,
            snapshots: false,
            memberships: Memberships::fixed(StableMembership::majorities(&[0, 1, 2])),
            starts_with_leader: false,
            checks_logs: true,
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

/// A step. Stores and ballots are numbered from 1, as in the scripts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// A store starts phase 1.
    Campaign(usize, usize),
    /// A store promises, and reports the next chunk of its log.
    Tell(usize, usize),
    /// Phase 1 of a ballot ends, and its owner becomes leader.
    Lead(usize),
    /// A leader proposes a command.
    Propose(usize),
    /// A leader starts a change to a stable membership, given by its index.
    Change(usize, usize),
    /// A leader ends a joint membership.
    Leave(usize),
    /// A store accepts the next position from a ballot's leader.
    Accept(usize, usize),
    /// A leader counts one more position as chosen.
    Choose(usize),
    /// A store learns what a leader knows to be chosen.
    Learn(usize, usize),
    /// A store installs a snapshot of the chosen entries up to a position.
    Install(usize, usize),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Campaign(store, ballot) => write!(f, "store {store} campaigns, ballot {ballot}"),
            Self::Tell(store, ballot) => write!(f, "store {store} promises {ballot} and reports"),
            Self::Lead(ballot) => write!(f, "phase 1 of {ballot} ends"),
            Self::Propose(ballot) => write!(f, "the leader of {ballot} proposes"),
            Self::Change(ballot, stable) => {
                write!(f, "the leader of {ballot} changes to C{stable}")
            }
            Self::Leave(ballot) => write!(f, "the leader of {ballot} leaves the joint membership"),
            Self::Accept(store, ballot) => write!(f, "store {store} accepts from {ballot}"),
            Self::Choose(ballot) => write!(f, "the leader of {ballot} counts one more as chosen"),
            Self::Learn(store, ballot) => write!(f, "store {store} learns what {ballot} chose"),
            Self::Install(store, position) => {
                write!(f, "store {store} installs a snapshot of position {position}")
            }
        }
    }
}

impl Model for Paxos {
    type State = State;
    type Step = Step;

    fn initial(&self) -> State {
        assert!(self.stores <= STORES_MAX && self.ballots <= BALLOTS_MAX, "the arrays have room");
        let state = if self.starts_with_leader {
            State::with_leader(self.stores)
        } else {
            State::default()
        };
        replay(self, state, &self.prologue)
    }

    fn steps(&self, state: &State, out: &mut Vec<(Step, State)>) {
        for ballot in 1..=self.ballots {
            self.ballot_steps(state, ballot, out);
        }
        for store in (0..self.stores).filter(|_| self.snapshots) {
            for position in 1..=self.positions {
                let installed = self.install(state, store, position);
                out.extend(installed.map(|it| (Step::Install(store + 1, position), it)));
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

impl Paxos {
    /// Appends all steps that are possible under a ballot.
    fn ballot_steps(&self, state: &State, ballot: usize, out: &mut Vec<(Step, State)>) {
        let mut add = |step: Step, next: Option<State>| out.extend(next.map(|it| (step, it)));
        let number = |store: usize| store + 1;
        match state.leadership(ballot).stage {
            Stage::Free => {
                for store in 0..self.stores {
                    add(Step::Campaign(number(store), ballot), self.campaign(state, store, ballot));
                }
            }
            Stage::Preparing => {
                for store in 0..self.stores {
                    add(Step::Tell(number(store), ballot), self.report_log(state, store, ballot));
                }
                add(Step::Lead(ballot), self.lead(state, ballot));
            }
            Stage::Leading => {
                add(Step::Propose(ballot), self.propose(state, ballot));
                for stable in 0..self.memberships.stable.len() {
                    add(Step::Change(ballot, stable), self.change(state, ballot, stable));
                }
                add(Step::Leave(ballot), self.leave(state, ballot));
                add(Step::Choose(ballot), self.choose(state, ballot));
                self.delivery_steps(state, ballot, out);
            }
            Stage::Over => self.delivery_steps(state, ballot, out),
        }
    }

    /// Appends the deliveries of messages from a ballot's leader, however late.
    fn delivery_steps(&self, state: &State, ballot: usize, out: &mut Vec<(Step, State)>) {
        for store in 0..self.stores {
            let accepted = self.accept(state, store, ballot);
            out.extend(accepted.map(|it| (Step::Accept(store + 1, ballot), it)));
            let learned = self.learn(state, store, ballot);
            out.extend(learned.map(|it| (Step::Learn(store + 1, ballot), it)));
        }
    }
}
