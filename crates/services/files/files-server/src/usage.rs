//! Keeps the sizes of buckets up to date, and checks quotas by them.

use crate::Error;
use crate::limits::{COUNTED_IN_REQUEST_MAX, TALLY_INTERVAL};
use crate::shared::{Shared, blocking};
use std::sync::Arc;
use synod_files_rules::{Entry, Refusal, State, Tally};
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
    if last.as_ref().is_none_or(|it| it.revision < state.revision()) {
        let known = last.take();
        *last = blocking(move || advanced(known, &state)).await?;
    }
    Ok(last.as_ref().map(read))
}

fn advanced(known: Option<Tally>, state: &State) -> Result<Option<Tally>, Error> {
    let saved = state.tally_revision()?;
    // Without a saved one, a node might have hours to follow.
    let known = known.filter(|it| saved.is_some_and(|saved| saved <= it.revision));
    if let Some(mut tally) = known.map_or_else(|| state.saved_tally(), |it| Ok(Some(it)))?
        && tally.follow(state)?
    {
        return Ok(Some(tally));
    }
    let counts = state.counts()?;
    let is_small = counts.objects + counts.versions + counts.uploads <= COUNTED_IN_REQUEST_MAX;
    Ok(is_small.then(|| state.count_tally()).transpose()?)
}

/// Refuses to add so many bytes to a bucket beyond its quota. Requests that are under way at the same time do not see each other.
pub(crate) async fn check_quota(shared: &Shared, bucket: &str, bytes: u64) -> Result<(), Error> {
    let exceeded = || async {
        let found = shared.cluster.state()?.bucket(bucket).ok();
        let Some(quota) = found.and_then(|it| it.settings.quota_bytes).filter(|_| bytes > 0) else {
            return Ok::<_, Error>(None);
        };
        let used =
            read(shared, |tally| tally.buckets.get(bucket).map(|it| it.total_bytes())).await?;
        Ok((used.flatten().unwrap_or(0).saturating_add(bytes) > quota).then_some(quota))
    };
    if exceeded().await?.is_none() {
        return Ok(());
    }
    shared.cluster.confirmed_state().await?;
    exceeded().await?.map_or(Ok(()), |quota| Err(Refusal::QuotaExceeded(quota).into()))
}

/// Saves the tally from time to time, while this node leads the group of files. Runs until it is dropped.
pub(crate) async fn keep_saved(shared: Arc<Shared>) {
    loop {
        if let Err(error) = save(&shared).await {
            debug!("cannot save the sizes of buckets yet: {error}");
        }
        shared.cluster.clock().sleep(TALLY_INTERVAL).await;
    }
}

async fn save(shared: &Shared) -> Result<(), Error> {
    let Some(node) = shared.cluster.as_leader()? else { return Ok(()) };
    let state = shared.cluster.state()?;
    let is_current = match state.tally_revision()? {
        Some(revision) => revision == state.revision(),
        None => state.counts()?.buckets == 0,
    };
    if is_current || shared.cluster.require_version_4().is_err() {
        return Ok(());
    }
    let tally = match read(shared, Tally::clone).await? {
        Some(tally) => tally,
        None => blocking(move || state.count_tally()).await?,
    };
    let state = shared.cluster.state()?;
    let entry = blocking(move || state.save_tally(&tally)).await?;
    Ok(node.propose(&Entry::command(&[entry])).await.map(drop)?)
}
