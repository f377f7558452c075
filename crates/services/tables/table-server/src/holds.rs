//! Keeps a host from compacting the revisions that snapshots read.

use crate::limits::HOLD_LEASE;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use synod_access::{CallFuture, Failure, HistoryReader, Refused};
use synod_consensus::GroupId;
use synod_mvcc::Revision;
use tokio::time::Instant;

/// Until when each revision of a group must stay readable on this node.
#[derive(Default)]
pub(crate) struct Holds(Mutex<BTreeMap<(GroupId, Revision), Instant>>);

impl Holds {
    /// Keeps a revision readable for [`HOLD_LEASE`] from now.
    pub(crate) fn hold(&self, group: GroupId, revision: Revision) {
        let mut holds = self.0.lock();
        let now = Instant::now();
        holds.retain(|_, until| now < *until);
        holds.insert((group, revision), now + HOLD_LEASE);
    }

    fn has_hold_before(&self, group: GroupId, revision: Revision) -> bool {
        let now = Instant::now();
        self.0.lock().iter().any(|(&(held_group, held_revision), &until)| {
            held_group == group && held_revision < revision && now < until
        })
    }
}

impl HistoryReader for Holds {
    fn release(self: Arc<Self>, group: GroupId, revision: Revision) -> CallFuture<()> {
        if self.has_hold_before(group, revision) {
            return Box::pin(ready(Err(Failure::Refused(Refused::HistoryNeeded))));
        }
        Box::pin(ready(Ok(())))
    }
}
