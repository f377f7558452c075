//! Deletes the pieces of deleted objects, and old receipts, while this node leads the group of files.

use crate::Error;
use crate::limits::{COLLECT_PAUSE, KEEP_DELETED_WHEN_FULL, TICK};
use crate::shared::{Shared, blocking};
use crate::status::Condition;
use crate::stores;
use std::sync::Arc;
use synod_files_rules::Leased;
use tracing::{debug, warn};

/// Runs until it is dropped.
pub(crate) async fn collect(shared: Arc<Shared>) {
    loop {
        let has_deleted = step(&shared).await.unwrap_or_else(|error| {
            debug!("cannot delete pieces yet: {error}");
            false
        });
        shared.cluster.clock().sleep(if has_deleted { COLLECT_PAUSE } else { 2 * TICK }).await;
    }
}

/// Proposes one entry if something is due, and returns whether it did.
async fn step(shared: &Arc<Shared>) -> Result<bool, Error> {
    let Some(node) = shared.cluster.as_leader()? else { return Ok(false) };
    let state = shared.cluster.state()?;
    let confirmed_ms = shared.cluster.clock().confirmed_ms();
    if let Some(now_ms) = confirmed_ms
        && let Some(command) = state.collect_receipts(now_ms)?
    {
        node.propose(&command).await?;
        return Ok(true);
    }
    let counts = state.counts()?;
    if counts.deleted == 0 {
        return Ok(false);
    }
    let conditions = stores::conditions(shared, &*shared.cluster.placement()?).await;
    let is_full = conditions.values().any(|it| *it == Condition::Full);
    let keep = shared.options.keep_deleted;
    let keep = if is_full { keep.min(KEEP_DELETED_WHEN_FULL) } else { keep };
    // These files were deleted, and wait only for downloads. A full disk matters more than a time in doubt.
    let Some(now_ms) = confirmed_ms.or(is_full.then(|| shared.cluster.clock().now_ms())) else {
        return Ok(false);
    };
    let before_ms = now_ms.saturating_sub(u64::try_from(keep.as_millis()).unwrap_or(u64::MAX));
    if counts.holds > 0 && !is_full {
        return Ok(false);
    }
    let Some(command) = blocking(move || state.collect(before_ms)).await? else { return Ok(false) };
    if counts.holds > 0 {
        warn!("a member is short of space: ending the running backups, which keep deleted files");
        node.propose(&Leased::end_all_holds()).await?;
    }
    node.propose(&command).await?;
    Ok(true)
}
