//! The state of the model.
//!
//! # Invariants
//! All that concerns one group is in its [`Group`], so that sorting the participants renames them.

use crate::commit::{Fate, Part};

/// The maximum number of voters.
pub const VOTERS_MAX: usize = 5;
/// The maximum number of ballots after ballot 0.
pub const RESOLVERS_MAX: usize = 2;
const PROPOSERS_MAX: usize = RESOLVERS_MAX + 1;

/// A decision with the ballot under which it was accepted. The default, no decision, is the lowest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) struct Vote {
    pub(super) ballot: u8,
    pub(super) fate: Fate,
}

/// A voter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) struct Group {
    pub(super) part: Part,
    /// The highest ballot that it has promised or accepted.
    pub(super) promised: u8,
    pub(super) accepted: Vote,
    /// Whether its floor is above the attempt's start.
    pub(super) has_floor: bool,
    pub(super) is_deleted: bool,
    /// For each proposer: whether it counts a reply of this group in its present phase.
    pub(super) is_counted: [bool; PROPOSERS_MAX],
    /// For each proposer with a reduced quorum: whether it knew that this group was deleted.
    pub(super) is_left_out: [bool; PROPOSERS_MAX],
}

/// How far a proposer has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[repr(u8)]
pub(super) enum Phase {
    #[default]
    Unused,
    Promising,
    Accepting,
    Chosen,
}

/// The one ballot of a proposer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Ballot {
    pub(super) phase: Phase,
    pub(super) number: u8,
    pub(super) quorum: u8,
    /// The highest vote among the promises; from then on, what it proposes.
    pub(super) vote: Vote,
    /// Whether a counted reply came from a group whose floor is above the attempt's start.
    pub(super) saw_floor: bool,
}

/// The state of all groups and proposers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct State {
    /// The participants come first.
    pub(super) groups: [Group; VOTERS_MAX],
    /// By proposer.
    pub(super) ballots: [Ballot; PROPOSERS_MAX],
    /// Whether the coordinator has aborted by itself.
    pub(super) has_given_up: bool,
    /// Whether a participant has refused its prepare.
    pub(super) has_refusal: bool,
}

impl State {
    pub(super) fn deleted(&self) -> usize {
        self.groups.iter().filter(|it| it.is_deleted).count()
    }

    /// Returns the state after a change.
    pub(super) fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }
}
