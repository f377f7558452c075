//! The interface between the tasks and their host: effects, answers, and the [`Machine`] trait.

use crate::{Found, Query};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{Applied, Command, RightsCheck};

/// Identifies an effect of one machine. A machine never uses a tag twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Tag(pub u64);

/// A request to a group, which the host answers at most once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Effect {
    /// Identifies the effect.
    pub tag: Tag,
    /// The group.
    pub group: GroupId,
    /// What to do there.
    pub request: Request,
}

/// See [`Effect`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    /// Propose a command, at most once, with what was checked of its rights.
    Propose(Command, RightsCheck),
    /// Answer a query from one state: see [`Query::needs_confirmation`].
    Query(Query),
}

/// The host's answer to an [`Effect`]. A machine ignores answers that it no longer waits for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    /// The effect's tag.
    pub tag: Tag,
    /// What became of the request.
    pub response: Response,
}

/// What became of a [`Request`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Response {
    /// The command was applied.
    Applied(Applied),
    /// The query has this result.
    Found(Found),
    /// There is no result.
    Lost(Lost),
}

/// Why a request has no result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lost {
    /// It was not carried out and never will be. Another try may succeed.
    Refused,
    /// It may have been carried out, or may still be.
    Unknown,
    /// It was not carried out, and another try would end alike.
    Rejected(Rejection),
}

/// See [`Lost::Rejected`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rejection {
    /// The group was deleted. A group that the node does not know yet is not.
    NoSuchGroup,
    /// The command, or the result of the query, is too large.
    TooLarge,
    /// The group's quota is used up.
    DiskFull,
}

/// A state machine that a host drives. The host carries out what [`Machine::take_effects`] returns,
/// passes the answers to [`Machine::handle`], and calls [`Machine::tick`] when
/// [`Machine::next_timeout`] is reached. New effects can appear on creation, after each answer and
/// after each tick.
pub trait Machine {
    /// Takes an answer.
    fn handle(&mut self, now: Instant, answer: Answer);
    /// Acts on timeouts that have passed.
    fn tick(&mut self, now: Instant);
    /// Returns the effects to carry out, in order. Each is returned once.
    fn take_effects(&mut self) -> Vec<Effect>;
    /// Returns when [`Machine::tick`] is due; [`Instant::NEVER`] once the machine is done.
    fn next_timeout(&self) -> Instant;
    /// Returns whether nothing is left to do.
    fn is_done(&self) -> bool;
}
