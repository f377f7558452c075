//! Reads blocks of a chunk from whichever member has them intact.

use crate::Error;
use crate::limits::{SLOW_TIMEOUT, STORE_TIMEOUT};
use crate::memory::READ_BYTES_MAX;
use crate::shared::Shared;
use crate::status::Condition;
use crate::stores::{self, Request, Response};
use std::sync::Arc;
use synod_chunk_store::{BLOCK_BYTES, Blocks, Buffer, Chunk, IndexEntry};
use synod_consensus::StoreId;
use synod_files_rules::Placement;
use tokio::time::timeout;

/// Reads up to `count` blocks from `first` on, and at least one. They are verified.
pub(crate) async fn read_blocks(
    shared: &Arc<Shared>,
    chunk: IndexEntry,
    first: u32,
    count: u32,
) -> Result<Blocks, Error> {
    let mut placement = shared.cluster.placement()?;
    let mut all_responded = true;
    // A second round is patient, knows new members, and finds a chunk that was handed over during the first.
    for is_second in [false, true] {
        if is_second {
            (placement, all_responded) = (shared.cluster.confirmed_placement().await?, true);
        }
        for member in sources(shared, &placement, chunk.slot) {
            let asked =
                stores::ask(shared, member, Request::Read { name: chunk.name, first, count });
            match timeout(if is_second { STORE_TIMEOUT } else { SLOW_TIMEOUT }, asked).await {
                Ok(Some(Response::Blocks(blocks))) => {
                    let wanted = (chunk.length as usize - first as usize * BLOCK_BYTES)
                        .min(count as usize * BLOCK_BYTES);
                    let intact =
                        if blocks.data.len() == wanted { blocks.intact_blocks() } else { 0 };
                    if intact < wanted.div_ceil(BLOCK_BYTES) {
                        report(shared, member, chunk);
                    }
                    if intact > 0 {
                        let data = blocks.data.slice(..wanted.min(intact * BLOCK_BYTES));
                        return Ok(Blocks { data, checksums: blocks.checksums[..intact].to_vec() });
                    }
                }
                Ok(Some(Response::NoCopy)) => {}
                Ok(_) => all_responded = false,
                Err(_) => {
                    shared.stores.note_slow(member);
                    all_responded = false;
                }
            }
        }
    }
    // The row may have moved once more.
    all_responded &=
        shared.cluster.placement()?.row_version(chunk.slot) == placement.row_version(chunk.slot);
    Err(if all_responded {
        Error::Lost
    } else {
        Error::Unavailable("no member with a copy can be reached")
    })
}

/// Reads a whole chunk, with the checksums of its writer. Its blocks may come from several damaged copies.
pub(crate) async fn read_chunk(shared: &Arc<Shared>, chunk: IndexEntry) -> Result<Chunk, Error> {
    let (mut data, mut checksums) = (Buffer::with_capacity(chunk.length as usize), Vec::new());
    while data.len() < chunk.length as usize {
        let blocks = read_blocks(
            shared,
            chunk,
            checksums.len() as u32,
            (READ_BYTES_MAX / BLOCK_BYTES) as u32,
        )
        .await?;
        data.extend_from_slice(&blocks.data);
        checksums.extend(blocks.checksums);
    }
    Ok(Chunk {
        name: chunk.name,
        slot: chunk.slot,
        blocks: Blocks { data: data.into_bytes(), checksums },
    })
}

/// All members, the most promising first. Those outside the row may not have handed the chunk over yet.
fn sources(shared: &Shared, placement: &Placement, slot: u16) -> Vec<StoreId> {
    let mut holders = placement.holders(slot).to_vec();
    let turn = usize::from(slot).checked_rem(holders.len()).unwrap_or(0);
    holders.rotate_left(turn);
    holders.sort_by_key(|it| *it != shared.cluster.own);
    let others = placement.members().iter().filter(|it| !placement.holders(slot).contains(it));
    holders.extend(others);
    holders.sort_by_cached_key(|it| shared.stores.condition(*it) == Condition::Slow);
    holders
}

/// Tells a store that its copy fails a checksum. If that is lost, the next read or the scrub finds the damage.
fn report(shared: &Arc<Shared>, member: StoreId, chunk: IndexEntry) {
    let reporter = Arc::clone(shared);
    shared.spawn(async move {
        let _ = timeout(SLOW_TIMEOUT, stores::ask(&reporter, member, Request::Suspect(chunk.name)))
            .await;
    });
}
