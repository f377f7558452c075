//! Gives the readiness probe and the removal of members their verdict.

use super::{Asking, Monitor, Shared};
use crate::monitoring::own_problems::expired_for_clients;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use synod_access::{CallFuture, Failure, Judge};
use synod_consensus::{GroupId, StoreId};

impl Monitor {
    /// Notes whether the node has yet to apply its file. The readiness probe fails meanwhile.
    pub fn set_applying(&self, is_applying: bool) {
        self.0.is_applying.store(is_applying, Ordering::Relaxed);
    }
}

impl Judge for Shared {
    /// A member stays ready: a change of rows would otherwise take all members out of their load balancer at once.
    fn incompleteness(self: Arc<Self>) -> CallFuture<Option<String>> {
        Box::pin(async move {
            if self.is_applying.load(Ordering::Relaxed) {
                return Ok(Some("the file of --apply is not applied yet".to_owned()));
            }
            if self.was_complete.load(Ordering::Relaxed) {
                return Ok(None);
            }
            // An old state of group 0 may not say what this member should have.
            self.node.in_group(GroupId::META).linearize().await?;
            let gaps = self.own_gaps.get(|_| Arc::clone(&self).find_own_gaps()).await?;
            self.was_complete.fetch_or(gaps.is_empty(), Ordering::Relaxed);
            Ok(clauses(&gaps))
        })
    }

    fn expired_certificate(&self) -> Option<String> {
        expired_for_clients(&self.meter.certificates())
    }

    fn risk_of_removal(self: Arc<Self>, member: u64) -> CallFuture<Option<String>> {
        Box::pin(async move {
            let cluster = self.observe(None, Asking::QUICKLY).await?;
            // One that has not joined has no verdict, and no data.
            let verdict = cluster.verdicts().remove(&StoreId(member)).unwrap_or_default();
            Ok(clauses(&cluster.explain_risks(&verdict.against_removal)))
        })
    }
}

impl Shared {
    /// Names no key spaces, because the probe needs no login.
    async fn find_own_gaps(self: Arc<Self>) -> Result<Vec<String>, Failure> {
        let cluster = self.observe(None, Asking::QUICKLY).await?;
        Ok(match cluster.verdicts().get(&self.peers.store()) {
            Some(verdict) => cluster.explain_gaps(&verdict.gaps, false),
            None => vec!["it is not a member".to_owned()],
        })
    }
}

pub(super) fn clauses(clauses: &[String]) -> Option<String> {
    (!clauses.is_empty()).then(|| clauses.join("; "))
}
