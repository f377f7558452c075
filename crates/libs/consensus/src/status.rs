//! Getters for the state of a replica.

use crate::replica::{Replica, State};
use crate::{Ballot, Config, Entry, LogIndex, Membership, Role, SoftState};

impl Replica {
    /// The role, the known leader and its ballot.
    #[must_use]
    pub fn soft_state(&self) -> SoftState {
        SoftState { role: self.role(), leader: self.leader, ballot: self.leader_ballot }
    }

    fn role(&self) -> Role {
        match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate { .. } => Role::Canvasser,
            State::Candidate { .. } | State::Preparing(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// The highest ballot that was promised, durable or not.
    #[must_use]
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// The highest ballot whose promise is durable.
    #[must_use]
    pub fn promised_on_disk(&self) -> Ballot {
        self.writer.promised_on_disk()
    }

    /// The commit index.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        self.committed
    }

    /// The first position that the log still holds.
    #[must_use]
    pub fn first_index(&self) -> LogIndex {
        self.log.first()
    }

    /// The first position whose entry is in memory; after [`Replica::last_index`] if there is none.
    /// Earlier entries are on disk only.
    #[must_use]
    pub fn first_in_memory(&self) -> LogIndex {
        self.log.first_in_memory()
    }

    /// The last position of the log, durable or not.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        self.log.last()
    }

    /// The ballot of the entry at [`Replica::last_index`].
    #[must_use]
    pub fn last_ballot(&self) -> Ballot {
        self.log.last_position().ballot
    }

    /// The entry at `index`, if it is in memory.
    #[must_use]
    pub fn entry(&self, index: LogIndex) -> Option<&Entry> {
        self.log.get(index)
    }

    /// The last position up to which the log is durable on this store, as it is in memory.
    #[must_use]
    pub fn durable(&self) -> LogIndex {
        self.writer.durable(self.log.last())
    }

    /// The membership in force.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.log.membership()
    }

    /// Whether the replica has stopped permanently.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// The configuration that the replica was started with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }
}
