//! Reads and verifies every chunk once in [`SCRUB_INTERVAL`], at an even pace, so that bit rot is found while other copies
//! are intact.

use crate::Error;
use crate::limits::{COMPARED_CHUNKS_MAX, SCRUB_INTERVAL};
use crate::shared::{Shared, blocking};
use crate::store::ChunkDisk;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::ChunkReader;
use synod_files_rules::Span;
use tokio::time::sleep;
use tracing::debug;

/// How often the scrub reads its share of the chunks.
const STEP: Duration = Duration::from_secs(10);

/// Verifies the chunks of one disk, until it is dropped.
pub(crate) async fn scrub(shared: &Shared, disk: &Arc<ChunkDisk>) -> Infallible {
    // The number of chunks that are due, times the steps of an interval.
    let mut due = 0;
    let steps = SCRUB_INTERVAL.as_secs() / STEP.as_secs();
    let mut ticks = tokio::time::interval(STEP);
    loop {
        ticks.tick().await;
        due += disk.usage().chunks;
        while due >= steps {
            match verify_next(shared, disk, due / steps).await {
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
async fn verify_next(shared: &Shared, disk: &Arc<ChunkDisk>, count: u64) -> Result<u64, Error> {
    let bookmark = disk.access(ChunkReader::bookmark).await?.transpose();
    let bookmark = bookmark.map_err(|error| Error::Internal(error.to_string()))?.flatten();
    let span = bookmark.and_then(|name| Span::ALL.after(name)).unwrap_or(Span::ALL);
    let count = count.min(COMPARED_CHUNKS_MAX as u64) as usize;
    let listed = Arc::clone(disk);
    let chunks = blocking(move || listed.list(span, count)).await?;
    for chunk in &chunks {
        if disk.verify(*chunk).await? == Some(false) {
            shared.backlog.suspect(chunk.name);
        }
    }
    let last = chunks.last().map(|chunk| chunk.name);
    disk.run(move |store| store.set_bookmark(last)).await?;
    Ok(chunks.len() as u64)
}
