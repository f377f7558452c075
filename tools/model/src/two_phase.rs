//! Two-phase commit, as in `docs/internals/transactions.md`: attempts share the numbers `sequence`,
//! `closed` and `forgotten` of the default key space, an abort has no record, and the record of a
//! commit is removed.
//!
//! A group is reliable, and applies one entry at a time. A request that was sent can arrive at any
//! later time, or never. Prepares and commits arrive at most once. Attempts have no keys in common.

use crate::checker::{Model, Property};
use crate::commit::{Fate, Part};
use crate::fingerprint::fingerprint;
use std::fmt;

/// The maximum number of attempts.
pub const ATTEMPTS_MAX: usize = 3;
/// The maximum number of participants of an attempt.
pub const PARTICIPANTS_MAX: usize = 2;

/// A rule of the protocol that a model can violate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    /// The coordinator proposes the commit once every participant has prepared.
    PrepareAll,
    /// The coordinator aborts by itself only before it has proposed the commit.
    AbortBeforeProposal,
    /// A commit whose start is below `closed` is refused.
    RefuseClosed,
    /// The start is a `sequence` that the default key space has reached.
    StartInThePast,
    /// A record is removed when no participant has intents.
    RemoveWhenResolved,
    /// Without a record, a coordinator reports an abort only if `forgotten` is at most its start.
    UnknownIfForgotten,
}

impl Rule {
    /// All rules.
    pub const ALL: &[Self] = &[
        Self::PrepareAll,
        Self::AbortBeforeProposal,
        Self::RefuseClosed,
        Self::StartInThePast,
        Self::RemoveWhenResolved,
        Self::UnknownIfForgotten,
    ];
}

/// The model with its bounds and the rules that it violates, if any.
#[derive(Clone, Debug)]
pub struct TwoPhase {
    /// The number of attempts, at most [`ATTEMPTS_MAX`].
    pub attempts: usize,
    /// The number of participants of each, at most [`PARTICIPANTS_MAX`].
    pub participants: usize,
    /// The violated rules.
    pub without: Vec<Rule>,
}

/// How far a coordinator has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[repr(u8)]
enum Phase {
    #[default]
    Unused,
    Preparing,
    /// Its commit is on the way.
    Proposed,
    Committed,
    /// It has given up before its proposal, or that was refused.
    Aborted,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
struct Attempt {
    phase: Phase,
    start: u8,
    parts: [Part; PARTICIPANTS_MAX],
    /// The sequence in its record; 0 without one.
    record: u8,
    /// Whether anyone may have sent the abort to the participants.
    is_abort_sent: bool,
    /// Whether the coordinator may have reported an abort, or have started again.
    is_abort_reported: bool,
}

/// The default key space's numbers, and all attempts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct State {
    sequence: u8,
    closed: u8,
    forgotten: u8,
    attempts: [Attempt; ATTEMPTS_MAX],
}

/// A step of an attempt. Participants are numbered from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// The coordinator takes a start from its replica, which may be behind.
    Start(usize, u8),
    /// A participant prepares.
    Prepare(usize, usize),
    /// The coordinator proposes the commit.
    Propose(usize),
    /// The coordinator aborts by itself, for example after a refused prepare.
    GiveUp(usize),
    /// The default key space commits.
    Commit(usize),
    /// The default key space refuses the commit.
    Refuse(usize),
    /// The default key space finds no record for a resolver or the coordinator.
    Settle(usize),
    /// A participant follows a decision.
    Resolve(usize, usize, Fate),
    /// The default key space removes the record.
    Forget(usize),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(attempt, start) => write!(f, "attempt {attempt} starts at {start}"),
            Self::Prepare(attempt, group) => write!(f, "attempt {attempt} prepares in {group}"),
            Self::Propose(attempt) => write!(f, "attempt {attempt} proposes its commit"),
            Self::GiveUp(attempt) => write!(f, "attempt {attempt} aborts by itself"),
            Self::Commit(attempt) => write!(f, "attempt {attempt} is committed"),
            Self::Refuse(attempt) => write!(f, "the commit of attempt {attempt} is refused"),
            Self::Settle(attempt) => write!(f, "attempt {attempt} is settled without a record"),
            Self::Resolve(attempt, group, fate) => {
                write!(f, "attempt {attempt} is resolved in {group} as {fate:?}")
            }
            Self::Forget(attempt) => write!(f, "the record of attempt {attempt} is removed"),
        }
    }
}

type Steps = Vec<(Step, State)>;

impl State {
    fn with(mut self, at: usize, attempt: Attempt) -> Self {
        self.attempts[at] = attempt;
        self
    }
}

impl Attempt {
    fn aborted(self) -> Self {
        Self { is_abort_sent: true, is_abort_reported: true, ..self }
    }
}

impl TwoPhase {
    /// Returns the model with one more violated rule.
    #[must_use]
    pub fn without(mut self, rule: Rule) -> Self {
        self.without.push(rule);
        self
    }

    fn obeys(&self, rule: Rule) -> bool {
        !self.without.contains(&rule)
    }

    fn start_steps(&self, state: &State, at: usize, out: &mut Steps) {
        for start in 0..=state.sequence + u8::from(!self.obeys(Rule::StartInThePast)) {
            let attempt = Attempt { phase: Phase::Preparing, start, ..Attempt::default() };
            out.push((Step::Start(at + 1, start), state.with(at, attempt)));
        }
    }

    fn coordinator_steps(&self, state: &State, at: usize, out: &mut Steps) {
        let attempt = state.attempts[at];
        if attempt.phase == Phase::Preparing {
            let have_prepared = !attempt.parts[..self.participants].contains(&Part::Waiting);
            if have_prepared || !self.obeys(Rule::PrepareAll) {
                let proposed = Attempt { phase: Phase::Proposed, ..attempt };
                out.push((Step::Propose(at + 1), state.with(at, proposed)));
            }
            let aborted = Attempt { phase: Phase::Aborted, ..attempt.aborted() };
            out.push((Step::GiveUp(at + 1), state.with(at, aborted)));
        }
        if attempt.phase == Phase::Proposed && !self.obeys(Rule::AbortBeforeProposal) {
            out.push((Step::GiveUp(at + 1), state.with(at, attempt.aborted())));
        }
    }

    fn default_key_space_steps(&self, state: &State, at: usize, out: &mut Steps) {
        let attempt = state.attempts[at];
        if attempt.phase == Phase::Proposed {
            if attempt.start >= state.closed || !self.obeys(Rule::RefuseClosed) {
                let sequence = state.sequence + 1;
                let committed = Attempt { phase: Phase::Committed, record: sequence, ..attempt };
                out.push((Step::Commit(at + 1), State { sequence, ..state.with(at, committed) }));
            }
            let refused = Attempt { phase: Phase::Aborted, ..attempt.aborted() };
            out.push((Step::Refuse(at + 1), state.with(at, refused)));
        }
        let has_intents = attempt.parts.contains(&Part::Prepared);
        if attempt.record == 0 {
            out.push((Step::Settle(at + 1), self.settled(state, at)));
        } else if !has_intents || !self.obeys(Rule::RemoveWhenResolved) {
            let forgotten = state.forgotten.max(attempt.record);
            let removed = state.with(at, Attempt { record: 0, ..attempt });
            out.push((Step::Forget(at + 1), State { forgotten, ..removed }));
        }
    }

    /// A resolver aborts also if the record may have been removed: then no intents are left.
    fn settled(&self, state: &State, at: usize) -> State {
        let mut attempt = Attempt { is_abort_sent: true, ..state.attempts[at] };
        attempt.is_abort_reported |=
            state.forgotten <= attempt.start || !self.obeys(Rule::UnknownIfForgotten);
        let closed = state.closed.max(attempt.start + 1);
        State { closed, sequence: state.sequence.max(closed), ..state.with(at, attempt) }
    }

    fn participant_steps(state: &State, at: usize, group: usize, out: &mut Steps) {
        let attempt = state.attempts[at];
        let with_part = |part| {
            let mut after = *state;
            after.attempts[at].parts[group] = part;
            after
        };
        let sent = [
            (Fate::Committed, attempt.phase == Phase::Committed),
            (Fate::Aborted, attempt.is_abort_sent),
        ];
        match attempt.parts[group] {
            Part::Waiting => {
                out.push((Step::Prepare(at + 1, group + 1), with_part(Part::Prepared)))
            }
            part @ Part::Prepared => {
                for (fate, _) in sent.into_iter().filter(|(_, is_sent)| *is_sent) {
                    let resolved = with_part(part.resolved(fate));
                    out.push((Step::Resolve(at + 1, group + 1, fate), resolved));
                }
            }
            Part::Aborted | Part::Committed => {}
        }
    }
}

impl Model for TwoPhase {
    type State = State;
    type Step = Step;

    fn initial(&self) -> State {
        let fits = self.attempts <= ATTEMPTS_MAX && self.participants <= PARTICIPANTS_MAX;
        assert!(fits, "the arrays have room");
        State::default()
    }

    fn steps(&self, state: &State, out: &mut Steps) {
        for at in 0..self.attempts {
            if state.attempts[at].phase == Phase::Unused {
                return self.start_steps(state, at, out);
            }
            self.coordinator_steps(state, at, out);
            self.default_key_space_steps(state, at, out);
            (0..self.participants).for_each(|group| Self::participant_steps(state, at, group, out));
        }
    }

    /// The default key space's own part takes effect with the entry that commits.
    fn broken(&self, state: &State) -> Option<Property> {
        let mut committed = state.attempts.iter().filter(|it| it.phase == Phase::Committed);
        let is_torn = |attempt: &Attempt| {
            attempt.parts[..self.participants].iter().any(|it| it.contradicts(Fate::Committed))
        };
        if committed.clone().any(is_torn) {
            return Some(Property::Atomicity);
        }
        committed.any(|it| it.is_abort_reported).then_some(Property::TrueResponse)
    }

    fn fingerprint(&self, state: &State) -> u64 {
        let mut renamed = *state;
        renamed.attempts.iter_mut().for_each(|it| it.parts.sort_unstable());
        renamed.attempts.sort_unstable();
        fingerprint(&renamed)
    }
}
