//! Carries what a store knows about its completeness from a stop to the next start, which then need not walk all chunks to be ready.
//!
//! The stop writes a *checkpoint*: the rows of the last walk, the revision up to which the store has followed the pieces, the pieces
//! that it had yet to look at, and a fingerprint of each disk. The start follows the history from that revision on.
//!
//! # Invariants
//! A checkpoint counts only for the same member, rows, members and disks, with the same chunks in segments of the same lengths. If
//! anything differs, or the history is compacted, the store walks.

use super::backlog::LastWalk;
use super::follow::{Followed, follow, missing_in};
use crate::Error;
use crate::limits::WALK_INTERVAL;
use crate::shared::{Shared, blocking};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::ChunkReader;
use synod_codec::{DecodeError, Reader, Writer, checksum};
use synod_files_rules::{Blob, PieceId, Placement};
use synod_mvcc::Revision;
use tokio::time::Instant;
use tracing::{debug, info};

const VERSION: u8 = 1;

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Checkpoint {
    /// See [`circumstances`].
    circumstances: Bytes,
    followed: Revision,
    next_walk_in: Duration,
    pieces: Vec<PieceId>,
}

impl Checkpoint {
    fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new();
        out.u8(VERSION).bytes(&self.circumstances).signed(self.followed.0);
        out.varint(self.next_walk_in.as_secs()).varint(self.pieces.len() as u64);
        for piece in &self.pieces {
            out.raw(&piece.blob.0).u16(piece.part);
        }
        let sum = checksum(out.as_slice());
        out.u32(sum);
        out.into_vec()
    }

    /// `None` if it is damaged, or of another version.
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Self> {
        let sum = bytes.split_off(bytes.len().checked_sub(size_of::<u32>())?);
        let is_intact = Reader::new(sum).u32().ok()? == checksum(&bytes);
        let fields = &mut Reader::new(bytes);
        (is_intact && fields.u8().ok()? == VERSION).then(|| Self::read(fields).ok())?
    }

    fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let circumstances = fields.bytes()?;
        let followed = Revision(fields.signed()?);
        let next_walk_in = Duration::from_secs(fields.varint()?).min(WALK_INTERVAL);
        let mut pieces = Vec::new();
        for _ in 0..fields.count("pieces")? {
            let blob = fields
                .take(size_of::<Blob>())?
                .as_ref()
                .try_into()
                .map_err(|_| DecodeError::Truncated)?;
            pieces.push(PieceId { blob: Blob(blob), part: fields.u16()? });
        }
        Ok(Self { circumstances, followed, next_walk_in, pieces })
    }
}

/// All that must be unchanged. `None` if a disk is absent, or has lost bytes.
async fn circumstances(shared: &Shared, placement: &Placement) -> Option<Bytes> {
    let mut out = Writer::new();
    out.u64(shared.options.cluster).u64(shared.cluster.own.0).signed(placement.version().0);
    out.varint(placement.members().len() as u64);
    for member in placement.members() {
        out.u64(member.0);
    }
    for (id, disk) in shared.store.all_disks()? {
        let fingerprint = match disk.access_unless_stalled(ChunkReader::fingerprint).await.ok()? {
            Some(fingerprint) => fingerprint.ok().flatten(),
            None => Some(0),
        };
        let Some(fingerprint) = fingerprint else {
            // No survey will find the loss again.
            shared.backlog.require_walk();
            return None;
        };
        let usage = disk.usage();
        out.u64(id.0).varint(usage.chunks).varint(usage.bytes).u32(fingerprint);
    }
    Some(out.into_bytes())
}

/// The checkpoint of a store whose tasks have ended and whose writers are closed, if it is worth one.
pub(crate) async fn checkpoint(shared: &Shared) -> Option<Vec<u8>> {
    if shared.store.usage().chunks == 0 {
        return None;
    }
    let LastWalk { placement, next_at } = shared.backlog.last_walk()?;
    let circumstances = circumstances(shared, &placement).await?;
    // In this order: the backlog has every piece that has changed up to the revision.
    let followed = shared.backlog.changes.lock().as_ref()?.revision;
    let pieces = shared.backlog.all_that_is_open()?;
    let next_walk_in = next_at.saturating_duration_since(Instant::now());
    Some(Checkpoint { circumstances, followed, next_walk_in, pieces }.encode())
}

/// Lets a checkpoint stand for the first walk, if it still holds. The store follows the pieces already, and has not begun to walk.
pub(super) async fn resume(shared: &Arc<Shared>, checkpoint: &Checkpoint) -> Result<(), Error> {
    let state = shared.cluster.confirmed_state().await?;
    let placement = shared.cluster.placement()?;
    // Whatever requires a walk from now on still gets one.
    let Some(wanted) = shared.backlog.walk_of_start() else { return Ok(()) };
    let is_unchanged =
        circumstances(shared, &placement).await.as_ref() == Some(&checkpoint.circumstances);
    if !is_unchanged || state.0.revision() < checkpoint.followed {
        debug!("the store has changed since its checkpoint");
        return Ok(());
    }

    let (of_task, followed, pieces) =
        (Arc::clone(shared), checkpoint.followed, checkpoint.pieces.clone());
    blocking(move || {
        *of_task.backlog.changes.lock() = Some(Followed::from(followed, &state));
        pieces.iter().for_each(|piece| of_task.backlog.hint(*piece));
        of_task.backlog.await_chunks(missing_in(&of_task, &state, pieces)?);
        Ok::<_, Error>(())
    })
    .await?;
    while follow(shared).await? {}

    info!("the store of chunks is as it was at the stop, and needs no walk");
    let next_at = Instant::now() + checkpoint.next_walk_in;
    shared.backlog.end_walk(wanted, placement.version());
    shared.backlog.set_last_walk(LastWalk { placement, next_at });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_read_whole_or_not_at_all() {
        let checkpoint = Checkpoint {
            circumstances: Bytes::from_static(b"c"),
            followed: Revision(3),
            next_walk_in: Duration::from_secs(9),
            pieces: vec![PieceId { blob: Blob([7; 16]), part: 2 }],
        };
        let bytes = checkpoint.encode();
        assert_eq!(
            bytes[..bytes.len() - 4],
            [&[1, 1, b'c', 6, 9, 1][..], &[7; 16], &[2, 0]].concat()
        );
        for length in 0..bytes.len() {
            assert_eq!(Checkpoint::decode(Bytes::copy_from_slice(&bytes[..length])), None);
        }
        assert_eq!(Checkpoint::decode(bytes.into()), Some(checkpoint));
    }
}
