//! Configuration and status of a group.

use synod_consensus::{Ballot, Config, GroupId, LogIndex, Membership, SoftState};

/// Configuration of one group member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupConfig {
    /// Identifies the group in log records.
    pub group: GroupId,
    /// Configuration of the replica.
    pub consensus: Config,
    /// Number of this process start. Larger than that of any earlier start of this store, and below
    /// 2³².
    pub incarnation: u64,
    /// How often this process has left the group and returned to it, below 2¹⁶. It keeps numbers apart that must not be used
    /// twice in an incarnation.
    pub returns: u64,
    /// How many bytes of applied entries the log keeps for lagging followers. A follower that was away
    /// for longer gets a snapshot.
    pub trailing_bytes: usize,
    /// An injected fault, with which the simulator proves that its checkers work. `None` everywhere
    /// else.
    pub injected_fault: Option<GroupFault>,
}

/// Faults that the simulator injects.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum GroupFault {
    /// A leader takes a forwarded proposal every time it arrives.
    TakeForwardedTwice,
    /// A confirmed read is answered before this store has applied the entries that it must see.
    ReadBeforeApplied,
}

/// Status of a group member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    /// Role, leader and ballot.
    pub soft_state: SoftState,
    /// Index of the last entry in the log, durable or not.
    pub last_index: LogIndex,
    /// Index of the last committed entry.
    pub committed: LogIndex,
    /// Index of the last applied entry.
    pub applied: LogIndex,
    /// The voters and learners.
    pub membership: Membership,
    /// See [`crate::Group::is_up_to_date`].
    pub is_up_to_date: bool,
    /// See [`synod_consensus::Replica::settled_at`].
    pub settled_at: Option<LogIndex>,
    /// Why the member has stopped, if it has.
    pub stopped: Option<&'static str>,
}

/// See [`crate::Group::status_mark`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StatusMark {
    pub(crate) soft_state: SoftState,
    pub(crate) promised: Ballot,
    pub(crate) indexes: [LogIndex; 4],
    pub(crate) settled_at: Option<LogIndex>,
    pub(crate) has_what_it_accepted: bool,
    pub(crate) is_paused: bool,
    pub(crate) is_stopped: bool,
}
