//! Reads and verifies every chunk once in [`SCRUB_INTERVAL`], at an even pace, so that bit rot is found while other copies
//! are intact.

use crate::Error;
use crate::limits::SCRUB_INTERVAL;
use crate::shared::Shared;
use std::sync::Arc;
use std::time::Duration;
use synod_files_rules::Span;
use tokio::time::sleep;
use tracing::debug;

/// How often the scrub reads its share of the chunks.
const STEP: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub(crate) async fn scrub(shared: Arc<Shared>) {
    // The number of chunks that are due, times the steps of an interval.
    let mut due = 0;
    let steps = SCRUB_INTERVAL.as_secs() / STEP.as_secs();
    let mut ticks = tokio::time::interval(STEP);
    loop {
        ticks.tick().await;
        due += shared.store.usage().chunks;
        while due >= steps {
            match verify_next(&shared, due / steps).await {
                Ok(verified) => due -= verified.max(1) * steps,
                Err(error) => {
                    debug!("cannot verify chunks: {error}");
                    sleep(STEP).await;
                }
            }
        }
    }
}

/// Verifies up to `count` chunks behind the bookmark, and moves it. Returns their number.
async fn verify_next(shared: &Shared, count: u64) -> Result<u64, Error> {
    let span = shared.store.bookmark()?.and_then(|name| Span::ALL.after(name)).unwrap_or(Span::ALL);
    let (_, mut chunks) = shared.store.list(vec![span]).await?.remove(0);
    chunks.truncate(usize::try_from(count).unwrap_or(usize::MAX));
    for chunk in &chunks {
        if shared.store.is_damaged(*chunk).await? {
            shared.backlog.suspect(chunk.name);
        }
    }
    let last = chunks.last().map(|chunk| chunk.name);
    shared.store.run(move |store| store.set_bookmark(last)).await?;
    Ok(chunks.len() as u64)
}
