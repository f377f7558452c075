//! Messages between the replicas of a group.
//!
//! Every message carries the sender's ballot. Both protocols use the same messages where the
//! meaning is the same: they differ in what makes an election safe, but hardly in replication.

use crate::{Ballot, Entries, Entry, LogIndex, PRIORITY_HIGHEST};
use std::time::Duration;

/// A message between two replicas of one group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Message {
    /// The ballot that the sender acts under; in a pre-vote request, the one it would campaign
    /// with.
    pub ballot: Ballot,
    /// The content.
    pub body: Body,
}

/// The kinds of messages.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Body {
    /// Pre-vote request: would the receiver support a campaign under this ballot? It changes
    /// nothing at the receiver (Ongaro's thesis, 9.6).
    Canvass {
        /// Raft: the last entry of the sender's log, which must be at least as up to date as the
        /// receiver's. Multi-Paxos: how far the sender's log is chosen; the receiver must still
        /// hold what follows, or phase 1 could not recover it.
        last: Position,
    },
    /// Reply to a pre-vote request. The message's ballot is the request's if it is granted, and the
    /// replier's promise if not.
    CanvassReply {
        /// Whether a campaign would find support.
        granted: bool,
    },
    /// Raft: vote request.
    Vote {
        /// The last entry of the sender's log.
        last: Position,
        /// Ballot of the leader that asked the sender to campaign, if any: stores that are bound to
        /// that leader, or to an earlier one, need not protect it.
        handover: Option<Ballot>,
    },
    /// Raft: reply to a vote request. A granted vote is durable.
    VoteReply {
        /// Whether the vote was granted.
        granted: bool,
    },
    /// Multi-Paxos phase 1a: asks for a promise of this ballot, and for the entries accepted from
    /// `from` on. The same ballot may ask again, for the next chunk.
    Prepare {
        /// The first position that the sender asks for.
        from: LogIndex,
        /// As in [`Body::Vote`].
        handover: Option<Ballot>,
    },
    /// Multi-Paxos phase 1b: a durable promise with one chunk of accepted entries.
    Promise {
        /// Echoes the request.
        from: LogIndex,
        /// Consecutive entries from `from` on. Positions that the sender's log no longer holds are
        /// missing, as `first` shows.
        accepted: Vec<Entry>,
        /// The first position that the sender's log still holds.
        first: LogIndex,
        /// The last position of the sender's log; chunks follow until it is reached.
        last: LogIndex,
        /// How far the sender knows its log to be chosen.
        committed: LogIndex,
    },
    /// Rejects an outdated ballot. The message's ballot is what the sender has promised.
    Reject,
    /// Raft's AppendEntries, Multi-Paxos phase 2a.
    Append {
        /// The position before the first entry; Raft compares its ballot, too.
        previous: Position,
        /// Consecutive entries from `previous.index + 1`; may be empty.
        entries: Entries,
        /// The leader's commit index.
        committed: LogIndex,
    },
    /// Acknowledges a durable append; Multi-Paxos phase 2b.
    Appended {
        /// The sender's log is durable and equal to the leader's up to here.
        matched: LogIndex,
    },
    /// Refuses an append that does not match the sender's log.
    AppendRefused {
        /// The `previous.index` of the refused append, which identifies outdated refusals.
        previous: LogIndex,
        /// Where the leader should try next; it need not go lower.
        hint: Position,
    },
    /// Announces a new commit index when there is nothing else to send. Not answered.
    Commit {
        /// The leader's commit index.
        committed: LogIndex,
    },
    /// Shows that the leader is alive, and asks followers to confirm its leadership.
    Heartbeat {
        /// The leader's commit index.
        committed: LogIndex,
        /// Number of the leader's confirmation round.
        round: u64,
    },
    /// Confirms that the sender has promised no higher ballot.
    HeartbeatReply {
        /// Echoes the round.
        round: u64,
        /// How far the sender knows its log to equal the leader's: less than it has acknowledged,
        /// if it restarted since.
        verified: LogIndex,
        /// The sender's priority, and how long it is bound to the leader.
        standing: Standing,
    },
    /// Leadership transfer: the leader asks the receiver to campaign at once (Raft's TimeoutNow).
    /// Valid only while the log ends at `last`, so that a late request of a transfer that was given
    /// up is ignored.
    Campaign {
        /// The end of the leader's log.
        last: LogIndex,
    },
}

/// What a follower reports in every heartbeat reply.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Standing {
    /// Its [`crate::Config::priority`], or [`Standing::DECLINES`].
    pub priority: u8,
    /// For how long after the heartbeat's arrival the follower supports no other leader, by its own
    /// clock; zero without leases ([`crate::Config::lease`]).
    pub bound_for: Duration,
}

impl Standing {
    /// The priority that a store reports after [`crate::Replica::decline_leadership`]. Releases
    /// without that call read it as the highest.
    pub const DECLINES: u8 = u8::MAX;
}

impl Default for Standing {
    /// The highest priority, and no bound.
    fn default() -> Self {
        Self { priority: PRIORITY_HIGHEST, bound_for: Duration::ZERO }
    }
}

/// A log position and the ballot of its entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Position {
    /// The ballot of the entry at `index`.
    pub ballot: Ballot,
    /// The index.
    pub index: LogIndex,
}
