//! Lets compaction wait for the services that have yet to read a group's history.

use crate::{CallFuture, Failure};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use synod_consensus::GroupId;
use synod_mvcc::Revision;

/// A service that must see every change of some groups.
pub trait HistoryReader: Send + Sync + 'static {
    /// Completes once a group that this node hosts may be compacted at `revision`. Fails within seconds with
    /// [`crate::Refused::HistoryNeeded`] otherwise.
    fn release(self: Arc<Self>, group: GroupId, revision: Revision) -> CallFuture<()>;

    /// The revision after which it would like automatic compactions to keep the history, while that is cheap.
    fn wanted_after(&self, _group: GroupId) -> Option<Revision> {
        None
    }
}

/// The history readers of a node. Clones share them. The references are weak, because the readers refer to the node.
#[derive(Clone, Debug, Default)]
pub struct SharedHistoryReader(Arc<Mutex<Vec<Weak<dyn HistoryReader>>>>);

impl SharedHistoryReader {
    /// A node does this before it serves clients.
    pub fn install(&self, reader: Weak<dyn HistoryReader>) {
        self.0.lock().push(reader);
    }

    /// The lowest [`HistoryReader::wanted_after`].
    #[must_use]
    pub fn wanted_after(&self, group: GroupId) -> Option<Revision> {
        let readers = self.0.lock().clone();
        readers.iter().filter_map(|reader| reader.upgrade()?.wanted_after(group)).min()
    }

    /// See [`HistoryReader::release`].
    ///
    /// # Errors
    /// The history is still needed.
    pub async fn release(&self, group: GroupId, revision: Revision) -> Result<(), Failure> {
        let readers = self.0.lock().clone();
        for reader in readers {
            reader
                .upgrade()
                .ok_or(Failure::Refused(crate::Refused::Stopped))?
                .release(group, revision)
                .await?;
        }
        Ok(())
    }
}
