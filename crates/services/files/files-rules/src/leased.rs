//! The keys that last as long as a process renews their lease.

use crate::entry::is_empty;
use crate::limits::LEASE_TTL_SECONDS;
use crate::{Error, State, WriterId, keys};
use synod_mvcc::{Command, Delete, Put};

/// A key with a lease of its own. Its id is random, and its commands are proposed once: after an unknown outcome its owner
/// takes another id. So it never exists again once it has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Leased {
    /// A gateway that may send chunks and commit pieces. No store frees its chunks.
    Writer(WriterId),
    /// A running backup. No piece is deleted.
    Hold(WriterId),
}

impl Leased {
    /// Its id.
    #[must_use]
    pub fn id(self) -> WriterId {
        match self {
            Self::Writer(id) | Self::Hold(id) => id,
        }
    }

    /// The commands that create it, in order.
    #[must_use]
    pub fn begin(self) -> [Command; 2] {
        let lease = self.id().lease();
        let grant =
            Command::LeaseGrant { lease, ttl_seconds: LEASE_TTL_SECONDS, linger_seconds: 0 };
        [grant, Command::Put(Put { key: self.key(), lease, ..Put::default() })]
    }

    /// The command that ends it.
    #[must_use]
    pub fn end(self) -> Command {
        Command::LeaseRevoke { lease: self.id().lease() }
    }

    /// Whether a state has it.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn exists(self, state: &State) -> Result<bool, Error> {
        Ok(state.find(self.key())?.is_some())
    }

    /// The command that ends all holds, and so fails their backups.
    #[must_use]
    pub fn end_all_holds() -> Command {
        Command::Delete(Delete { range: keys::prefixed(keys::HOLDS), want_previous: false })
    }

    pub(crate) fn no_hold() -> synod_mvcc::Compare {
        is_empty(keys::prefixed(keys::HOLDS))
    }

    fn key(self) -> bytes::Bytes {
        match self {
            Self::Writer(id) => keys::writer(keys::WRITERS, id),
            Self::Hold(id) => keys::writer(keys::HOLDS, id),
        }
    }
}
