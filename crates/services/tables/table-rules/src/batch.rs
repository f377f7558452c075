//! Commits the transactions that wait for one group as one entry.

use crate::draft::Draft;
use crate::{Cluster, Error, Result, Session, Transaction, Written};
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::RightsCheck;

/// Applies transactions one after the other, on a host of their group. Returns a result for each.
///
/// The entry depends on everything that was read, so it also confirms the results that write nothing.
pub async fn commit_batch(
    cluster: &dyn Cluster,
    group: GroupId,
    batch: &[Arc<Transaction>],
) -> Vec<Result<Vec<Written>>> {
    let committed = async {
        let mut decided = decide(cluster, group, batch)?;
        if decided.0.writes.is_empty() {
            cluster.confirm(group).await?;
            decided = decide(cluster, group, batch)?;
        }
        let (draft, rights, results) = decided;
        let session = Session { cluster, check: RightsCheck::at(rights) };
        let Err(error) = session.with_injected_fault(draft).propose(session).await else {
            return Ok(results);
        };
        let failed = |result: &Result<_>| match &error {
            _ if result.is_err() => Error::Conflict,
            // Another transaction may be the cause.
            Error::DiskFull | Error::Invalid(_) if batch.len() > 1 => Error::Conflict,
            error => error.clone(),
        };
        Ok(results.iter().map(failed).map(Err).collect())
    };
    committed.await.unwrap_or_else(|error| vec![Err(error); batch.len()])
}

/// The entry, the oldest version of the rights that it relies on, and the results if it commits.
type Decided = (Draft, u64, Vec<Result<Vec<Written>>>);

fn decide(cluster: &dyn Cluster, group: GroupId, batch: &[Arc<Transaction>]) -> Result<Decided> {
    let state = cluster.state(group)?;
    let now_ms = cluster.now_ms();
    let (mut draft, mut rights, mut results) = (Draft::on(group, &state), u64::MAX, Vec::new());
    for transaction in batch {
        results.push(if transaction.rights < state.required_rights() {
            Err(Error::OldRights(state.required_rights()))
        } else if draft.is_full() {
            Err(Error::Deferred)
        } else {
            rights = rights.min(transaction.rights);
            transaction.apply(std::slice::from_mut(&mut draft), |_| 0, now_ms)
        });
    }
    Ok((draft, rights, results))
}
