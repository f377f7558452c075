//! Lets compaction wait for the services that have yet to read a group's history.

use crate::{CallFuture, Failure};
use std::sync::{Arc, OnceLock, Weak};
use synod_consensus::GroupId;
use synod_mvcc::Revision;

/// A service that must see every change of some groups.
pub trait HistoryReader: Send + Sync + 'static {
    /// Completes once a group that this node hosts may be compacted at `revision`. Fails within seconds with
    /// [`crate::Refused::HistoryNeeded`] otherwise.
    fn release(self: Arc<Self>, group: GroupId, revision: Revision) -> CallFuture<()>;
}

/// The history reader of a node. Clones share it. The reference is weak, because the reader refers to the node.
#[derive(Clone, Debug, Default)]
pub struct SharedHistoryReader(Arc<OnceLock<Weak<dyn HistoryReader>>>);

impl SharedHistoryReader {
    /// A node does this before it serves clients. Only the first call counts.
    pub fn install(&self, reader: Weak<dyn HistoryReader>) {
        self.0.get_or_init(|| reader);
    }

    /// See [`HistoryReader::release`].
    ///
    /// # Errors
    /// The history is still needed.
    pub async fn release(&self, group: GroupId, revision: Revision) -> Result<(), Failure> {
        let Some(reader) = self.0.get() else { return Ok(()) };
        reader
            .upgrade()
            .ok_or(Failure::Refused(crate::Refused::Stopped))?
            .release(group, revision)
            .await
    }
}
