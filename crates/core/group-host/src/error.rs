//! The errors that keep a node from hosting a group.

use std::io;
use synod_consensus::{GroupId, LogIndex};
use synod_mvcc::Fatal;
use synod_storage::EngineError;

/// Why a group cannot be opened or left. The node words the message, which names its data directory.
#[derive(Debug)]
pub enum HostError {
    /// The engine cannot be opened.
    Engine(EngineError),
    /// The engine lacks entries that the log has already compacted.
    EngineLost {
        /// The group.
        group: GroupId,
        /// The last entry that the engine's state contains.
        engine: LogIndex,
        /// The entry after which the log begins.
        log: LogIndex,
    },
    /// The log lacks entries that the engine has applied.
    LogShort {
        /// The group.
        group: GroupId,
        /// The last entry that the engine's state contains.
        engine: LogIndex,
        /// The last entry of the log.
        log: LogIndex,
    },
    /// The group's state cannot be continued.
    State(Fatal),
    /// The node is stopping.
    Stopped,
    /// The recording cannot be created.
    Recording(io::Error),
    /// The operating system provided no randomness or no thread.
    System(io::Error),
}
