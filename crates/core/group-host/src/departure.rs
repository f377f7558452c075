//! What the threads pass on while the node leaves a group.

use synod_consensus::{LogIndex, SnapshotMeta};
use synod_storage::Generation;
use tokio::sync::oneshot;

/// How the node leaves a group.
#[derive(Debug)]
pub(crate) struct Departure {
    /// See [`HostHandle::leave`](crate::HostHandle::leave).
    pub(crate) removed: Option<LogIndex>,
    /// Gets what is left of the group; nothing if the node stays.
    pub(crate) left: oneshot::Sender<Option<Leftover>>,
}

/// What is left of a group that the node gives up.
#[derive(Debug)]
pub(crate) struct Leftover {
    /// How far the log went, and what was promised.
    pub(crate) end: SnapshotMeta,
    pub(crate) generation: Generation,
    /// See [`synod_catalog::LeftGroup`].
    pub(crate) removed_before: LogIndex,
    /// How often this process has left the group.
    pub(crate) departures: u64,
}
