//! Reads objects.
//!
//! # Invariants
//! - Every block is verified against the checksum that the writing gateway computed, before it is returned.
//! - The last bytes of a piece that is read whole are returned only if its CRC-64 matches.

use crate::fetch::read_blocks;
use crate::files::reading;
use crate::memory::Share;
use crate::{Error, Files};
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;
use synod_access::Access;
use synod_auth::Need;
use synod_chunk_store::{BLOCK_BYTES, IndexEntry};
use synod_files_rules::{
    Algorithm, Blob, ChecksumHasher, Name, Object, Piece, PieceId, Refusal, State,
};
use tracing::error;

/// An object as it was when it was opened. It stays readable for a while after it is replaced or deleted.
#[derive(Clone, Debug)]
pub struct OpenObject {
    files: Files,
    access: Access,
    needs: [Need; 1],
    name: Name,
    object: Object,
    inline: Option<Bytes>,
}

/// The bytes of a range of an object.
#[derive(Debug)]
pub struct Download {
    source: OpenObject,
    /// Verified bytes that were not returned yet.
    ready: Option<Bytes>,
    /// The pieces that follow, with the bytes that are wanted of each.
    pieces: VecDeque<(PieceId, Range<u64>)>,
    current: Option<PieceReader>,
    _turn: Option<Share>,
}

#[derive(Debug)]
struct PieceReader {
    id: PieceId,
    piece: Piece,
    rest: Range<u64>,
    /// Set if the whole piece is read.
    crc64: Option<ChecksumHasher>,
}

impl Files {
    /// Looks an object up. The protocol evaluates [conditions](synod_files_rules::Conditions::check_read) and ranges on it.
    pub async fn open(&self, access: &Access, name: Name) -> Result<OpenObject, Error> {
        let needs = [reading(name.bucket(), name.key())];
        let state = self.request(access, &needs)?.confirmed_state().await?;
        let object = state.object(&name)?.ok_or(Refusal::NoSuchKey)?;
        let inline = state.inline_bytes(&object)?;
        Ok(OpenObject::new(self, access, name, object, inline))
    }

    /// Opens the version of an object that has this blob; `None` if the name has another one. The bytes of a blob never change,
    /// so this asks no other node if the local state has it.
    pub async fn open_version(
        &self,
        access: &Access,
        name: Name,
        blob: Blob,
    ) -> Result<Option<OpenObject>, Error> {
        let needs = [reading(name.bucket(), name.key())];
        let find = |state: &State| {
            let object =
                state.object(&name)?.filter(|it| it.blob == blob).ok_or(Refusal::NoSuchKey)?;
            Ok((state.inline_bytes(&object)?, object))
        };
        match self.request(access, &needs)?.check(find).await {
            Ok((inline, object)) => Ok(Some(OpenObject::new(self, access, name, object, inline))),
            Err(Error::Refused(Refusal::NoSuchKey | Refusal::NoSuchBucket)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl OpenObject {
    pub(crate) fn new(
        files: &Files,
        access: &Access,
        name: Name,
        object: Object,
        inline: Option<Bytes>,
    ) -> Self {
        let needs = [reading(name.bucket(), name.key())];
        Self { files: files.clone(), access: access.clone(), needs, name, object, inline }
    }

    /// Its metadata.
    #[must_use]
    pub fn object(&self) -> &Object {
        &self.object
    }

    /// Begins to read a range, which is cut at the object's end. Returns once the first bytes are verified, so that a
    /// protocol can still report an object that cannot be read.
    pub async fn read(self, range: Range<u64>) -> Result<Download, Error> {
        let end = range.end.min(self.object.size);
        let range = range.start.min(end)..end;
        if let Some(inline) = &self.inline {
            let ready = Some(inline.slice(range.start as usize..range.end as usize))
                .filter(|it| !it.is_empty());
            return Ok(Download {
                source: self,
                ready,
                pieces: VecDeque::new(),
                current: None,
                _turn: None,
            });
        }
        let wanted = |(id, has): (PieceId, Range<u64>)| {
            let (start, end) = (range.start.max(has.start), range.end.min(has.end));
            (start < end).then(|| (id, start - has.start..end - has.start))
        };
        let pieces = self.object.pieces().filter_map(wanted).collect();
        let _turn = Some(self.files.shared.memory.begin_download().await?);
        let mut download = Download { source: self, ready: None, pieces, current: None, _turn };
        download.ready = download.next().await?;
        Ok(download)
    }
}

impl Download {
    /// The next bytes, at most 1 MiB; `None` at the end. Fails once the caller's right is withdrawn. After an error the
    /// protocol must break the response off.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if let Some(ready) = self.ready.take() {
            return Ok(Some(ready));
        }
        if self.current.as_ref().is_none_or(|reader| reader.rest.is_empty()) {
            let Some((id, rest)) = self.pieces.front().cloned() else { return Ok(None) };
            let piece = self.piece(id)?;
            let crc64 = (rest == (0..piece.digests.size))
                .then(|| ChecksumHasher::new(Algorithm::Crc64Nvme));
            self.current = Some(PieceReader { id, piece, rest, crc64 });
            self.pieces.pop_front();
        }
        let OpenObject { files, access, needs, name, .. } = &self.source;
        files.request(access, needs)?.require_rights().await?;
        let reader = self.current.as_mut().expect("it was just set");
        let (id, read) = (reader.id, reader.next(files).await);
        if read == Err(Error::Lost) {
            // The chunks of a deleted object are gone rightly.
            files.shared.cluster.confirmed_state().await?.piece(id)?.ok_or(Refusal::NoSuchKey)?;
            files.shared.backlog.count_lost_read();
            error!(object = ?name.to_string(), part = id.part, "no member has an intact copy of an object");
        }
        read.map(Some)
    }

    /// Takes a new state for each piece: an old one keeps the engine from freeing space.
    fn piece(&self, id: PieceId) -> Result<Piece, Error> {
        Ok(self.source.files.shared.cluster.state()?.piece(id)?.ok_or(Refusal::NoSuchKey)?)
    }
}

impl PieceReader {
    async fn next(&mut self, files: &Files) -> Result<Bytes, Error> {
        let (chunk_bytes, block_bytes) = (u64::from(self.piece.chunk_bytes), BLOCK_BYTES as u64);
        let found = u32::try_from(self.rest.start / chunk_bytes)
            .ok()
            .and_then(|it| self.piece.chunk(self.id, it));
        let (chunk, length) = found.ok_or_else(|| {
            Error::Internal(format!("{:?} is shorter than its object says", self.id))
        })?;
        let start = self.rest.start % chunk_bytes;
        let end = (start + self.rest.end - self.rest.start).min(length.into());
        let first = (start / block_bytes) as u32;
        let count =
            (end.div_ceil(block_bytes) as u32 - first).min(files.shared.memory.blocks_per_read());
        let chunk = IndexEntry { name: chunk.into(), slot: self.piece.slot, length };
        let data = read_blocks(&files.shared, chunk, first, count).await?.data;
        let skipped = (start % block_bytes) as usize;
        let bytes = data.slice(skipped..data.len().min(skipped + (end - start) as usize));
        let is_last = self.rest.start + bytes.len() as u64 == self.rest.end;
        if let Some(crc64) = &mut self.crc64 {
            crc64.update(&bytes);
            if is_last
                && Some(&crc64.clone().finish())
                    != self.piece.digests.checksum(Algorithm::Crc64Nvme)
            {
                return Err(Error::Lost);
            }
        }
        self.rest.start += bytes.len() as u64;
        Ok(bytes)
    }
}
