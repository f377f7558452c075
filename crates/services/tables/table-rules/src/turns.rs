//! Takes the turn on the items of a batch at the leaders of their groups, and reads them there.
//!
//! While a batch has its turn, the leader's queue lets no other write of those items pass. That only affects speed: the commit depends
//! on all that was read, so a turn that ends early costs a retry.
//!
//! # Invariants
//! A batch takes its turns in the order of the groups' ids, and in each group on all its items at once. So no two batches wait for each other.

use crate::draft::Draft;
use crate::host::Values;
use crate::layout::{self, ITEM, OWNERSHIP};
use crate::{Cluster, Request, Result, Routed, Session};
use bytes::Bytes;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::Revision;

/// The turns that a batch has asked for. Its host ends them after it has told the clients their results.
#[derive(Debug, Default)]
#[must_use = "other writes of the items wait until the turns end"]
pub struct Turns {
    id: u64,
    groups: Vec<GroupId>,
}

impl Turns {
    /// Returns one draft for each group of the batch, with the values of as many transactions as fit.
    pub(crate) async fn take(
        &mut self,
        cluster: &dyn Cluster,
        batch: &[Arc<Routed>],
    ) -> Result<Vec<Draft>> {
        self.id = cluster.draw();
        let mut drafts = Vec::new();
        for (position, &group) in batch[0].groups().iter().enumerate() {
            // Before the request: the turn may be granted although no response arrives.
            self.groups.push(group);
            let keys = keys_to_read(batch, position);
            let request = Request::TakeTurn(self.id, keys.clone());
            let (revision, values): Values = Session::of_node(cluster).ask(group, request).await?;
            let reads = keys.into_iter().zip(values).collect();
            drafts.push(Draft::of_values(group, Revision(revision), reads));
        }
        Ok(drafts)
    }

    /// Completes once the leaders have seen the commit end, so that the next batch finds its items free.
    pub async fn end(self, cluster: &dyn Cluster) {
        let end = |group: &GroupId| cluster.ask(*group, u64::MAX, Request::EndTurn(self.id));
        // A turn that is not ended expires.
        join_all(self.groups.iter().map(end)).await;
    }
}

/// In the order of the transactions, because a host leaves out the last values of a large response. An ownership record comes before
/// the items that need it.
fn keys_to_read(batch: &[Arc<Routed>], position: usize) -> Vec<Bytes> {
    let mut seen = BTreeSet::new();
    let mut keys = Vec::new();
    let placed = batch.iter().flat_map(|routed| routed.placed_keys());
    for (_, key) in placed.filter(|(placed_at, _)| *placed_at == position) {
        let ownership = (key[0] == ITEM).then(|| layout::key(OWNERSHIP, layout::table_of(key)));
        keys.extend(
            ownership.into_iter().chain([key.clone()]).filter(|key| seen.insert(key.clone())),
        );
    }
    keys
}
