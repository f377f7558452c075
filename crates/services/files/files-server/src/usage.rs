//! Keeps the sizes of buckets up to date, and checks quotas by them. A task of the leader saves them.

use crate::Error;
use crate::limits::{COUNTED_IN_REQUEST_MAX, INDEXING_STEPS_MAX, TALLY_INTERVAL};
use crate::shared::{Shared, blocking};
use synod_access::Access;
use synod_files_rules::{Entry, Refusal, State, Tally};
use synod_service::Leader;
use tokio::sync::Mutex;
use tracing::debug;

/// The tally that this node last brought up to date.
#[derive(Debug, Default)]
pub(crate) struct LastTally(Mutex<Option<Tally>>);

/// Reads the tally of the local state; `None` until the leader has counted what an older release has stored.
pub(crate) async fn read<T>(
    shared: &Shared,
    read: impl FnOnce(&Tally) -> T,
) -> Result<Option<T>, Error> {
    let mut last = shared.tally.0.lock().await;
    let state = shared.cluster.state()?;
    if last.as_ref().is_none_or(|tally| tally.revision < state.revision()) {
        let known = last.take();
        *last = blocking(move || tally_of(&state, known)).await?;
    }
    Ok(last.as_ref().map(read))
}

/// Follows the history from the `known` or the saved tally, whichever is newer. Without that history, it counts a small state.
fn tally_of(state: &State, known: Option<Tally>) -> Result<Option<Tally>, Error> {
    // While none is saved, the known one does not count either: it may have hours to follow.
    let start = match (known, state.tally_revision()?) {
        (Some(known), Some(saved)) if saved <= known.revision => Some(known),
        _ => state.saved_tally()?,
    };
    if let Some(mut tally) = start
        && tally.follow(state)?
    {
        return Ok(Some(tally));
    }
    let counts = state.counts()?;
    if counts.objects + counts.versions + counts.uploads > COUNTED_IN_REQUEST_MAX {
        return Ok(None);
    }
    Ok(Some(state.count_tally()?))
}

/// Refuses to add so many bytes to a bucket beyond its quota. Requests that are under way at the same time do not see each other.
pub(crate) async fn check_quota(shared: &Shared, bucket: &str, bytes: u64) -> Result<(), Error> {
    check_quota_with_credit(shared, bucket, bytes, 0).await
}

/// Like [`check_quota`], with a quota that is higher by [`Entry::credit_bytes`].
pub(crate) async fn check_quota_with_credit(
    shared: &Shared,
    bucket: &str,
    bytes: u64,
    credit_bytes: u64,
) -> Result<(), Error> {
    if exceeded_quota(shared, bucket, bytes, credit_bytes).await?.is_none() {
        return Ok(());
    }
    // The local state may lack a deletion or a new quota that was acknowledged.
    shared.cluster.confirmed_state().await?;
    match exceeded_quota(shared, bucket, bytes, credit_bytes).await? {
        Some(quota_bytes) => Err(Refusal::QuotaExceeded(quota_bytes).into()),
        None => Ok(()),
    }
}

/// The bucket's quota in bytes, if adding `bytes` would exceed it by the local state.
async fn exceeded_quota(
    shared: &Shared,
    bucket: &str,
    bytes: u64,
    credit_bytes: u64,
) -> Result<Option<u64>, Error> {
    let Ok(found) = shared.cluster.state()?.bucket(bucket) else { return Ok(None) };
    let Some(quota_bytes) = found.settings.quota_bytes else { return Ok(None) };
    if bytes == 0 {
        return Ok(None);
    }
    let bytes_in = |tally: &Tally| tally.buckets.get(bucket).map_or(0, |usage| usage.total_bytes());
    let used_bytes = read(shared, bytes_in).await?.unwrap_or(0);
    let needed_bytes = used_bytes.saturating_add(bytes).saturating_sub(credit_bytes);
    Ok((needed_bytes > quota_bytes).then_some(quota_bytes))
}

/// Saves the tally from time to time, while this node leads. Runs until it is dropped.
///
/// It is not bound to a term, because a first count may take longer than one. A former leader's entry has no effect once another
/// tally is saved, because it compares the one that it replaces.
pub(crate) async fn keep_saved(shared: &Shared, node: &Access) {
    loop {
        if Leader::of(node).is_some()
            && let Err(error) = save(shared, node).await
        {
            debug!("cannot save the sizes of buckets yet: {error}");
        }
        shared.cluster.clock().sleep(TALLY_INTERVAL).await;
    }
}

/// Takes some steps of [`State::index_old_sharers`].
async fn index_old_sharers(shared: &Shared, node: &Access) -> Result<(), Error> {
    for _ in 0..INDEXING_STEPS_MAX {
        let state = shared.cluster.state()?;
        let now = shared.cluster.now().await?;
        let Some(entry) = blocking(move || state.index_old_sharers(now)).await? else { break };
        node.propose(&Entry::command(&[entry])).await?;
    }
    Ok(())
}

async fn save(shared: &Shared, node: &Access) -> Result<(), Error> {
    index_old_sharers(shared, node).await?;
    let state = shared.cluster.state()?;
    let is_current = match state.tally_revision()? {
        Some(revision) => revision == state.revision(),
        None => state.counts()?.buckets == 0,
    };
    if is_current {
        return Ok(());
    }
    let tally = match read(shared, Tally::clone).await? {
        Some(tally) => tally,
        None => blocking(move || state.count_tally()).await?,
    };
    let state = shared.cluster.state()?;
    let entry = blocking(move || state.save_tally(&tally)).await?;
    node.propose(&Entry::command(&[entry])).await?;
    Ok(())
}
