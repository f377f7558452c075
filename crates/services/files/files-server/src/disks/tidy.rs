//! Empties the disks that are being removed, and frees the spare copies of chunks that are on several disks.
//!
//! # Invariants
//! A chunk leaves a disk only after another one has synced it, or has a copy that was just verified.

use super::change::forget;
use super::list::Role;
use crate::Error;
use crate::limits::{DISK_PROBE_INTERVAL, MOVED_CHUNKS_MAX, MOVING_CHUNKS_MAX};
use crate::shared::{Shared, blocking};
use crate::status::Condition;
use crate::store::{ChunkDisk, Copies, DiskId, Keeper};
use futures::stream::{self, StreamExt};
use std::sync::Arc;
use synod_chunk_store::{Chunk, IndexEntry, ReadError};
use synod_files_rules::{ChunkId, Span};
use tokio::time::sleep;
use tracing::debug;

/// Runs until it is dropped.
pub(super) async fn tidy(shared: &Arc<Shared>) {
    loop {
        let emptied = empty_disks(shared).await;
        *shared.disks.obstacle.lock() = emptied.as_ref().err().map(ToString::to_string);
        match emptied.and(free_spare_copies(shared).await) {
            Ok(()) => shared.store.needs_tidying.notified().await,
            Err(error) => {
                debug!("cannot tidy the disks yet: {error}");
                sleep(DISK_PROBE_INTERVAL).await;
            }
        }
    }
}

async fn empty_disks(shared: &Arc<Shared>) -> Result<(), Error> {
    let mut result = Ok(());
    for id in shared.disks.list().disks.into_keys() {
        // One that is out of service comes here again when it returns.
        if let Some(disk) = shared.store.disk(id).filter(|_| is_removing(shared, id)) {
            result = result.and(empty(shared, id, &disk).await);
        }
    }
    result
}

fn is_removing(shared: &Shared, id: DiskId) -> bool {
    shared.disks.list.borrow().disks.get(&id).is_some_and(|entry| entry.role == Role::Removing)
}

async fn empty(shared: &Arc<Shared>, id: DiskId, disk: &Arc<ChunkDisk>) -> Result<(), Error> {
    disk.settle().await?;
    let mut rest = Some(Span::ALL);
    while let Some(span) = rest.filter(|_| is_removing(shared, id)) {
        let listed = Arc::clone(disk);
        let chunks = blocking(move || listed.list(span, MOVED_CHUNKS_MAX)).await?;
        rest = chunks.last().and_then(|last| span.after(last.name));
        keep_all(shared, chunks.into_iter().map(|chunk| move_chunk(shared, disk, chunk)).collect())
            .await?;
    }

    // No operator can let the disk take chunks again between the count and the removal.
    let _changing = shared.disks.changing.lock().await;
    if !is_removing(shared, id) {
        return Ok(());
    }
    disk.settle_unless_stalled().await?;
    if disk.usage().chunks > 0 {
        return Err(Error::Internal(
            "some of its chunks cannot be read. If repair does not replace them, --force gives them up".into(),
        ));
    }
    forget(shared, id).await
}

/// Finds the keepers of chunks, several at a time, and frees the other copies of those that have one.
async fn keep_all(
    shared: &Shared,
    searches: Vec<impl Future<Output = Result<Option<Keeper>, Error>>>,
) -> Result<(), Error> {
    let mut found = stream::iter(searches).buffer_unordered(MOVING_CHUNKS_MAX);
    let (mut kept, mut result) = (Vec::new(), Ok(()));
    while let Some(keeper) = found.next().await {
        match keeper {
            Ok(keeper) => kept.extend(keeper),
            Err(error) => {
                result = Err(error);
                break;
            }
        }
    }
    drop(found);
    shared.store.keep_only(kept).await.and(result)
}

async fn move_chunk(
    shared: &Shared,
    from: &Arc<ChunkDisk>,
    chunk: IndexEntry,
) -> Result<Option<Keeper>, Error> {
    let disks = shared.store.likely_holders(chunk.name).await?;
    if disks.len() > 1 {
        return choose_keeper(shared, Copies { chunk, disks }).await;
    }
    let _memory = shared.memory.fetching.take(chunk.length as usize).await;
    let blocks = match from.read(chunk.name, 0, u32::MAX).await? {
        Ok(blocks) => blocks,
        Err(ReadError::Missing) => return Ok(None),
        Err(ReadError::Damaged(_)) => {
            shared.backlog.suspect(chunk.name);
            return Ok(None);
        }
        Err(error) => return Err(Error::Internal(error.to_string())),
    };
    // A damaged copy moves, too: its other blocks may be the last intact ones.
    let is_intact = blocks.is_intact();
    shared.store.admitted().await;
    let moved = Chunk { name: chunk.name, slot: chunk.slot, blocks };
    let keeper = shared.store.write(moved, false).await.map_err(unwritten)?;
    if !is_intact {
        shared.backlog.suspect(chunk.name);
    }
    // If it was freed or repaired after it was read, the new copy must be freed, too.
    if !is_intact || from.read(chunk.name, 0, 1).await? == Err(ReadError::Missing) {
        shared.backlog.hint(ChunkId::from(chunk.name).piece);
    }
    Ok(Some(Keeper::instead_of(chunk.name, keeper, Arc::clone(from))))
}

fn unwritten(condition: Condition) -> Error {
    Error::Internal(match condition {
        Condition::Full => "the other disks are full".into(),
        _ => "the other disks take no chunks now".into(),
    })
}

async fn choose_keeper(shared: &Shared, copies: Copies) -> Result<Option<Keeper>, Error> {
    let _memory = shared.memory.fetching.take(copies.chunk.length as usize).await;
    let keeper = copies.best_intact().await?;
    if keeper.is_none() {
        shared.backlog.suspect(copies.chunk.name);
    }
    Ok(keeper.map(|keeper| Keeper::only(copies.chunk.name, keeper)))
}

async fn free_spare_copies(shared: &Shared) -> Result<(), Error> {
    let mut rest = shared.store.take_spare_copies();
    while let Some(span) = rest {
        let freed = free_first_spare_copies(shared, span).await;
        rest = freed.inspect_err(|_| shared.store.note_spare_copies(span))?;
    }
    Ok(())
}

/// Returns what is left of the span.
async fn free_first_spare_copies(shared: &Shared, span: Span) -> Result<Option<Span>, Error> {
    let listed = shared.store.list_copies(span).await?;
    let rest = listed.last().and_then(|last| span.after(last.chunk.name));
    let doubled = listed.into_iter().filter(|copies| copies.disks.len() > 1);
    keep_all(shared, doubled.map(|copies| choose_keeper(shared, copies)).collect()).await?;
    Ok(rest)
}
