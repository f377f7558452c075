//! Errors that stop a replica, so that it does not diverge from the others.

use std::fmt;
use synod_codec::DecodeError;
use synod_consensus::{GroupId, LogIndex};
use synod_storage::{EngineError, Generation};

/// The key space cannot continue. The error is final: the host must stop this replica and keep its
/// data as it is. The other replicas are not affected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fatal {
    /// The engine failed.
    Engine(String),
    /// The engine holds data that no key space writes.
    Corrupt(String),
    /// An entry's command is damaged, or of a later version.
    UnknownCommand {
        /// The entry's position in the log.
        index: LogIndex,
        /// Why the command cannot be decoded.
        cause: DecodeError,
    },
    /// The state was written by another version of Synod.
    UnknownFormat {
        /// The format's version on disk.
        found: u64,
    },
    /// The generation has records, but not the state record that every complete one has.
    IncompleteGeneration {
        /// The group.
        group: GroupId,
        /// The generation.
        generation: Generation,
    },
}

impl Fatal {
    /// A damaged record.
    pub(crate) fn corrupt(what: impl Into<String>) -> Self {
        Self::Corrupt(what.into())
    }
}

impl From<EngineError> for Fatal {
    fn from(error: EngineError) -> Self {
        Self::Engine(error.0)
    }
}

impl fmt::Display for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Engine(cause) => write!(
                f,
                "the key space stopped because its engine failed ({cause}); check the disk, then restart the node"
            ),
            Self::Corrupt(what) => write!(
                f,
                "the key space stopped because its data is damaged ({what}); replace this replica from its peers"
            ),
            Self::UnknownCommand { index, cause } => write!(
                f,
                "the key space stopped before entry {index}, which this version cannot read ({cause}); upgrade this node"
            ),
            Self::UnknownFormat { found } => write!(
                f,
                "the key space was written in format {found}, which this version does not know; start the version that wrote it"
            ),
            Self::IncompleteGeneration { group, generation } => write!(
                f,
                "generation {generation} of group {group} was never completed; drop it and take a new snapshot"
            ),
        }
    }
}

impl std::error::Error for Fatal {}
