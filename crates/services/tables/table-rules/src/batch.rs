//! Commits the transactions that wait for the same groups together: as one entry, or in one two-phase commit.

use crate::commit::has_committed_before;
use crate::draft::Draft;
use crate::layout::OWNERSHIP;
use crate::{Cluster, Error, Result, Routed, Session, TableFault, Turns, Written};
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::RightsCheck;

/// The result of each transaction of a batch.
type Results = Vec<Result<Vec<Written>>>;

/// A commit that is ready to be proposed.
struct Decided {
    /// One for each group.
    drafts: Vec<Draft>,
    /// The oldest version of the rights that a transaction in it relies on.
    rights: u64,
    /// They hold if it commits.
    results: Results,
}

/// Applies transactions with the same groups one after the other, on a host of the first group. Returns a result for each.
///
/// The commit depends on everything that was read, so it also confirms the results that write nothing.
pub async fn commit_batch(cluster: &dyn Cluster, batch: &[Arc<Routed>]) -> (Results, Turns) {
    let groups = batch[0].groups();
    assert!(batch.iter().all(|routed| routed.groups() == groups), "a batch has one set of groups");
    let mut turns = Turns::default();
    let committed = match groups {
        [group] => commit_in_group(cluster, *group, batch).await,
        // Boxed, so that the future of a batch in one group stays small.
        _ => Box::pin(commit_in_groups(cluster, batch, &mut turns)).await,
    };
    let results = committed.unwrap_or_else(|error| vec![Err(error); batch.len()]);
    assert_eq!(results.len(), batch.len(), "each transaction has a result");
    (results, turns)
}

async fn commit_in_group(
    cluster: &dyn Cluster,
    group: GroupId,
    batch: &[Arc<Routed>],
) -> Result<Results> {
    let Decided { mut drafts, rights, results } = decide_confirmed(cluster, group, batch).await?;
    let session = Session { cluster, check: RightsCheck::at(rights) };
    let draft = drafts.pop().expect("the group has a draft");
    let proposed = session.with_injected_fault(draft).propose(session).await;
    Ok(results_after(&proposed, results, batch))
}

/// Decides on a batch so that stale state cannot give a wrong result. If there are writes, the preconditions of their entry ensure that.
/// Otherwise there will be no entry, so it decides again on a confirmed state.
async fn decide_confirmed(
    cluster: &dyn Cluster,
    group: GroupId,
    batch: &[Arc<Routed>],
) -> Result<Decided> {
    let on_local_state = || {
        let state = cluster.state(group)?;
        Ok::<_, Error>(decide(
            cluster,
            vec![Draft::on(group, &state)],
            state.required_rights(),
            batch,
        ))
    };
    let decided = on_local_state()?;
    if !decided.drafts[0].writes.is_empty() {
        return Ok(decided);
    }
    cluster.confirm(group).await?;
    on_local_state()
}

async fn commit_in_groups(
    cluster: &dyn Cluster,
    batch: &[Arc<Routed>],
    turns: &mut Turns,
) -> Result<Results> {
    let drafts = turns.take(cluster, batch).await?;
    let required_rights = cluster.state(drafts[0].group)?.required_rights();
    let Decided { mut drafts, rights, results } = decide(cluster, drafts, required_rights, batch);
    forget_deferred(&mut drafts, &results, batch);

    let needs_commit = results.iter().flatten().any(|written| !has_committed_before(written));
    if !needs_commit {
        if cluster.injected_fault() == Some(TableFault::UnconfirmedCancellation) {
            return Ok(results);
        }
        return Ok(results.into_iter().map(without_commit).collect());
    }
    let session = Session { cluster, check: RightsCheck::at(rights) };
    let committed = session.commit(session.parts_of(drafts)).await;
    Ok(results_after(&committed, results, batch))
}

/// Keeps the items that only deferred transactions need out of the commit, where each would be a guard and a precondition.
fn forget_deferred(drafts: &mut [Draft], results: &Results, batch: &[Arc<Routed>]) {
    let is_deferred = |result: &Result<_>| matches!(result, Err(Error::Deferred));
    if !results.iter().any(is_deferred) {
        return;
    }
    let evaluated = batch.iter().zip(results).filter(|(_, result)| !is_deferred(result));
    let placed = evaluated.flat_map(|(routed, _)| routed.placed_keys());
    let needed: BTreeSet<_> = placed.map(|(_, key)| key).collect();
    for draft in drafts {
        draft.reads.retain(|key, _| key[0] == OWNERSHIP || needed.contains(key));
    }
}

/// The values were read at different moments, by leaders that have not confirmed that they lead.
fn without_commit(result: Result<Vec<Written>>) -> Result<Vec<Written>> {
    match result {
        Err(Error::Cancelled(_)) => Err(Error::Unconfirmed),
        result => result,
    }
}

/// Evaluates the transactions in order. Each sees the writes of those before it.
fn decide(
    cluster: &dyn Cluster,
    mut drafts: Vec<Draft>,
    required_rights: u64,
    batch: &[Arc<Routed>],
) -> Decided {
    let (now_ms, token_time) = (cluster.now_ms(), cluster.token_time());
    let mut rights = u64::MAX;
    let mut results = Vec::new();
    for routed in batch {
        let transaction = &routed.transaction;
        let result = if transaction.rights < required_rights {
            Err(Error::OldRights(required_rights))
        } else if !results.is_empty() && !fits(routed, &drafts) {
            Err(Error::Deferred)
        } else {
            rights = rights.min(transaction.rights);
            transaction.apply(&mut drafts, |write| routed.position_of(write), now_ms, token_time)
        };
        results.push(result);
    }
    Decided { drafts, rights, results }
}

/// Whether the drafts have room for a transaction, and all its values.
fn fits(routed: &Routed, drafts: &[Draft]) -> bool {
    !drafts.iter().any(Draft::is_full)
        && routed.placed_keys().all(|(position, key)| drafts[position].can_read(key))
}

fn results_after(outcome: &Result<()>, results: Results, batch: &[Arc<Routed>]) -> Results {
    let Err(error) = outcome else { return results };
    let is_shared = batch.len() > 1;
    let fail = |(decided, routed): (_, &Arc<Routed>)| {
        Err(error_after_failed_commit(decided, routed, error, is_shared))
    };
    results.iter().zip(batch).map(fail).collect()
}

/// The error for one transaction of a commit that has failed with `error`. After [`Error::Conflict`], its host tries it again.
fn error_after_failed_commit(
    decided: &Result<Vec<Written>>,
    routed: &Routed,
    error: &Error,
    is_shared: bool,
) -> Error {
    if decided.is_err() {
        // It has no write in the commit, but nothing has confirmed the state on which it failed.
        return Error::Conflict;
    }
    match error {
        // Another transaction may be the cause.
        Error::DiskFull | Error::Invalid(_) if is_shared => Error::Conflict,
        Error::OldRights(required) if routed.transaction.rights >= *required => Error::Conflict,
        _ => error.clone(),
    }
}
