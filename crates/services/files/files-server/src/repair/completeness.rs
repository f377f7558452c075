//! Tells whether this store has every chunk that it should have, and notices segments that vanish from its disk.

use super::follow::{follow, missing_in};
use crate::Error;
use crate::limits::{
    LAST_COPY_GRACE, RECHECKED_PIECES_MAX, SLOW_TIMEOUT, SURVEY_INTERVAL_MIN, SURVEY_REST_FACTOR,
};
use crate::shared::{Shared, blocking};
use crate::status::Problems;
use crate::store::ChunkDisk;
use crate::stores::{self, Request, Response};
use futures::future::join_all;
use std::sync::Arc;
use synod_access::{FindingKind, MemberProblem};
use synod_catalog::StoreFacts;
use synod_chunk_store::{ChunkStore, ReadError};
use synod_consensus::StoreId;
use synod_files_rules::PieceId;
use tokio::time::{Instant, sleep, timeout};

/// The kind of the finding that the store cannot use its disk.
const UNUSABLE: FindingKind = FindingKind::new("files-unusable");

/// What the store has of the pieces that this node's replica had at the call. Later ones do not count, so that a store is complete
/// during uploads.
pub(crate) async fn store_facts(shared: &Arc<Shared>) -> Result<StoreFacts, Error> {
    let problems = shared.cluster.meta.environment().problems.current();
    let is_unusable = problems.iter().any(|problem| problem.kind == UNUSABLE);
    let is_unsure = shared.store.is_opening() || !shared.store.is_responsive();
    if is_unusable || is_unsure || follow(shared).await? {
        return Ok(StoreFacts::default());
    }
    // In this order: a piece stops being awaited only once its problems are counted.
    let mut awaited = shared.backlog.awaited();
    let mut facts = shared.backlog.facts();
    if (1..=RECHECKED_PIECES_MAX).contains(&awaited.len()) {
        sleep(LAST_COPY_GRACE).await;
        awaited = still_awaited(shared, awaited).await?;
    }
    facts.lacking += awaited.len() as u64;
    Ok(facts)
}

/// Whether every other member responds, and has all the chunks that it should have and can get.
pub(crate) async fn are_others_complete(shared: &Arc<Shared>) -> bool {
    let Ok(placement) = shared.cluster.placement() else { return false };
    let is_complete = async |member: &StoreId| {
        let asked = timeout(SLOW_TIMEOUT, stores::ask(shared, *member, Request::Status)).await;
        let Ok(Some(Response::Status(status))) = asked else { return false };
        let Problems { missing, damaged, lost, .. } = status.problems;
        !status.is_comparing && missing + damaged <= lost
    };
    let others = placement.members().iter().filter(|member| **member != shared.cluster.own);
    join_all(others.map(is_complete)).await.into_iter().all(|is_complete| is_complete)
}

async fn still_awaited(shared: &Arc<Shared>, pieces: Vec<PieceId>) -> Result<Vec<PieceId>, Error> {
    let shared = Arc::clone(shared);
    blocking(move || missing_in(&shared, &shared.cluster.state()?, pieces)).await
}

/// Runs until it is dropped.
pub(crate) async fn watch_segments(shared: Arc<Shared>) {
    let problems = &shared.cluster.meta.environment().problems;
    loop {
        let begun = Instant::now();
        match survey_segments(&shared).await {
            Err(Error::Internal(cause)) => problems.raise(MemberProblem {
                kind: UNUSABLE,
                subject: String::new(),
                is_critical: true,
                text: format!("Its store of chunks cannot use its disk: {cause}."),
                remedy: "Check the disk, and the permissions of chunks/ in the data directory. If that \
                         directory is gone, restart the node: it then fetches its chunks again.",
            }),
            _ => problems.clear(UNUSABLE, ""),
        }
        sleep(SURVEY_INTERVAL_MIN.max(begun.elapsed() * SURVEY_REST_FACTOR)).await;
    }
}

/// If a segment has vanished or shrunk, the store is incomplete until a walk has found the chunks that were in it.
pub(crate) async fn survey_segments(shared: &Shared) -> Result<(), Error> {
    let disks = shared.store.disks();
    join_all(disks.iter().map(|disk| survey_disk(shared, disk))).await.into_iter().collect()
}

async fn survey_disk(shared: &Shared, disk: &ChunkDisk) -> Result<(), Error> {
    disk.room().map_err(|error| Error::Internal(error.to_string()))?;
    let backlog = Arc::clone(&shared.backlog);
    let surveyed = disk.access_unless_stalled(move |reader| {
        let has_lost_bytes = reader.has_lost_bytes()?;
        // Here, because the caller does not wait for a disk that stalls, and no later survey finds this loss again.
        if has_lost_bytes {
            backlog.require_walk();
        }
        Ok(has_lost_bytes)
    });
    match surveyed.await?.transpose() {
        Ok(Some(true)) => {
            let left = disk.run(ChunkStore::begin_anew).await;
            // Chunks may have gone to a file without a name until now.
            shared.backlog.require_walk();
            left
        }
        Ok(Some(false) | None) => Ok(()),
        Err(ReadError::Damaged(cause) | ReadError::Failed(cause)) if disk.is_guarded() => {
            disk.guard().fail(cause);
            Ok(())
        }
        Err(error) => Err(Error::Internal(error.to_string())),
    }
}
