//! Stores the bytes of an object or a part: begin, write, finish, commit.
//!
//! # Invariants
//! - Nothing is visible before the commit, and what is dropped before it is garbage.
//! - A [`Written`] exists only once a quorum has each of its chunks on disk.

use crate::files::writing;
use crate::limits::{INLINE_BYTES_MAX, PIECE_BYTES_MAX};
use crate::send::{ChunkSender, check_space, choose_slot};
use crate::shared::blocking;
use crate::writers::LeasedKey;
use crate::{Error, Files};
use bytes::Bytes;
use std::sync::Arc;
use synod_access::Access;
use synod_auth::Need;
use synod_chunk_store::{Blocks, Buffer, CHUNK_BYTES_MAX};
use synod_files_rules::{
    Algorithm, Blob, Content, Digests, Hasher, Name, Object, Piece, PieceId, PutOptions, Refusal,
};
use synod_memory::Reservation;

/// So few bytes are hashed faster than another thread is woken.
const HASHED_IN_PLACE_BYTES_MAX: usize = 16 << 10;

/// What is known of a body before it is read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Body {
    /// Its size in bytes. A body of another size is refused.
    pub size: u64,
    /// The checksums that the protocol wants to verify, beside MD5 and CRC-64/NVME. A part keeps them.
    pub algorithms: Vec<Algorithm>,
}

/// A put that takes its bytes. `T` is [`ObjectTarget`] or [`PartTarget`]. After an error it must be dropped.
#[derive(Debug)]
pub struct Put<T> {
    common: Common,
    target: T,
    /// The bytes that the client has yet to send.
    rest: u64,
    buffer: Buffer,
    /// `None` while a chunk is being hashed.
    hasher: Option<Hasher>,
    /// `None` for bytes that are stored with the metadata.
    sender: Option<(ChunkSender, Reservation)>,
}

/// The bytes of a put, once they are safe. The protocol verifies [`Written::digests`], and commits.
#[derive(Debug)]
pub struct Written<T> {
    common: Common,
    target: T,
    pub(crate) content: Content,
    _writer: Option<Arc<LeasedKey>>,
}

#[derive(Debug)]
struct Common {
    files: Files,
    access: Access,
    needs: [Need; 1],
    name: Name,
    id: PieceId,
}

/// The target of a put that creates an object.
#[derive(Debug)]
pub struct ObjectTarget(PutOptions);

/// The target of a put that adds a part to an upload.
#[derive(Debug)]
pub struct PartTarget(Option<Algorithm>);

impl Files {
    /// Begins to put an object. Refuses whatever can be refused before the body is read.
    pub async fn begin_put(
        &self,
        access: &Access,
        name: Name,
        options: PutOptions,
        mut body: Body,
    ) -> Result<Put<ObjectTarget>, Error> {
        let common =
            self.common(access, name, PieceId { blob: self.shared.cluster.new_blob()?, part: 1 });
        self.request(access, &common.needs)?
            .check(|state| state.check_put(&common.name, &options))
            .await?;
        body.algorithms.extend(options.checksum);
        let is_inline = body.size <= INLINE_BYTES_MAX as u64;
        Put::begin(common, ObjectTarget(options), body, is_inline).await
    }

    /// Begins to put a part of an upload, likewise.
    pub async fn begin_part(
        &self,
        access: &Access,
        name: Name,
        (upload, part): (Blob, u16),
        mut body: Body,
    ) -> Result<Put<PartTarget>, Error> {
        let common = self.common(access, name, PieceId { blob: upload, part });
        let request = self.request(access, &common.needs)?;
        let upload = request.check(|state| state.check_part(&common.name, common.id)).await?;
        let algorithm = upload.checksum.map(|(algorithm, _)| algorithm);
        body.algorithms.extend(algorithm);
        Put::begin(common, PartTarget(algorithm), body, false).await
    }

    /// Begins a piece of a stream, of at most `size` bytes.
    pub(crate) async fn begin_piece(
        &self,
        access: &Access,
        name: Name,
        id: PieceId,
        size: u64,
    ) -> Result<Put<()>, Error> {
        let is_inline = id.part == 1 && size <= INLINE_BYTES_MAX as u64;
        Put::begin(
            self.common(access, name, id),
            (),
            Body { size, algorithms: Vec::new() },
            is_inline,
        )
        .await
    }

    fn common(&self, access: &Access, name: Name, id: PieceId) -> Common {
        Common { files: self.clone(), access: access.clone(), needs: [writing(&name)], name, id }
    }
}

impl<T> Put<T> {
    async fn begin(common: Common, target: T, body: Body, is_inline: bool) -> Result<Self, Error> {
        if body.size > PIECE_BYTES_MAX {
            return Err(Refusal::TooLarge.into());
        }
        let shared = &common.files.shared;
        let sender = if is_inline {
            check_space(shared).await?;
            None
        } else {
            let slot = choose_slot(shared).await?;
            let piece_bytes =
                shared.options.pacer.piece_bytes(shared.cluster.group()?, CHUNK_BYTES_MAX);
            let (chunk_bytes, buffer) = shared.memory.begin_upload(body.size, piece_bytes).await?;
            Some((ChunkSender::begin(shared, common.id, slot, chunk_bytes).await?, buffer))
        };
        let hasher = Some(Hasher::new(body.algorithms));
        Ok(Self { common, target, rest: body.size, buffer: Buffer::default(), hasher, sender })
    }

    /// Takes the next bytes. Waits while the stores are behind, and fails once the caller's right is withdrawn.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() as u64 > self.rest {
            return Err(Refusal::SizeMismatch.into());
        }
        let chunk_bytes =
            self.sender.as_ref().map_or(usize::MAX, |(sender, _)| sender.chunk_bytes());
        while !bytes.is_empty() {
            if self.buffer.is_empty() {
                self.buffer = Buffer::with_capacity(
                    usize::try_from(self.rest).unwrap_or(usize::MAX).min(chunk_bytes),
                );
            }
            let (taken, others) = bytes.split_at(bytes.len().min(chunk_bytes - self.buffer.len()));
            self.buffer.extend_from_slice(taken);
            (self.rest, bytes) = (self.rest - taken.len() as u64, others);
            if self.buffer.len() == chunk_bytes {
                self.send_buffer().await?;
            }
        }
        Ok(())
    }

    /// The number of bytes that it still takes.
    pub(crate) fn rest(&self) -> u64 {
        self.rest
    }

    /// Ends the body before its size is reached.
    pub(crate) async fn finish_early(mut self) -> Result<Written<T>, Error> {
        // The memory of a chunk on its way is counted by its length.
        if self.buffer.len() < self.buffer.capacity() / 2 {
            let mut fitting = Buffer::with_capacity(self.buffer.len());
            fitting.extend_from_slice(&self.buffer);
            self.buffer = fitting;
        }
        Self { rest: 0, ..self }.finish().await
    }

    /// Ends the body, and waits until its bytes are safe.
    pub async fn finish(mut self) -> Result<Written<T>, Error> {
        if self.rest > 0 {
            return Err(Refusal::SizeMismatch.into());
        }
        if self.sender.is_some() && !self.buffer.is_empty() {
            self.send_buffer().await?;
        }
        let Self { common, target, buffer, hasher, sender, .. } = self;
        let mut hasher = hasher.ok_or_else(interrupted)?;
        hasher.update(&buffer);
        let digests = hasher.finish();
        let Some((sender, _)) = sender else {
            return Ok(Written {
                common,
                target,
                content: Content::Inline(buffer.into_bytes(), digests),
                _writer: None,
            });
        };
        let (piece, writer) =
            sender.finish(digests, common.files.shared.cluster.clock().now_ms()).await?;
        Ok(Written { common, target, content: Content::Piece(piece), _writer: Some(writer) })
    }

    async fn send_buffer(&mut self) -> Result<(), Error> {
        let Common { files, access, needs, .. } = &self.common;
        files.request(access, needs)?.require_rights().await?;
        let (hasher, data) = (
            self.hasher.take().ok_or_else(interrupted)?,
            std::mem::take(&mut self.buffer).into_bytes(),
        );
        let (hasher, blocks) = if data.len() <= HASHED_IN_PLACE_BYTES_MAX {
            hashed(hasher, data)
        } else {
            let _thread = files.shared.memory.hashing.take(1).await;
            blocking(move || Ok::<_, Error>(hashed(hasher, data))).await?
        };
        self.sender.as_mut().expect("inline bytes are not sent").0.send(blocks).await?;
        self.hasher = Some(hasher);
        Ok(())
    }
}

fn hashed(mut hasher: Hasher, data: Bytes) -> (Hasher, Blocks) {
    hasher.update(&data);
    (hasher, Blocks::of(data))
}

fn interrupted() -> Error {
    Error::Internal("a put was used after one of its writes had failed or was given up".to_owned())
}

impl<T> Written<T> {
    /// The size and hashes of the bytes.
    #[must_use]
    pub fn digests(&self) -> &Digests {
        self.content.digests()
    }
}

impl Written<ObjectTarget> {
    /// Makes the object visible, if its conditions hold now.
    pub async fn commit(self) -> Result<Object, Error> {
        let Common { files, access, needs, name, id } = &self.common;
        let _turn = files.shared.key_locks.take_turn(name).await;
        let request = files.request(access, needs)?;
        request
            .write(|state, now| state.put(name, &self.target.0, (id.blob, &self.content), now))
            .await
    }
}

impl Written<PartTarget> {
    /// The algorithm that the upload was created with. [`Written::digests`] has its checksum.
    #[must_use]
    pub fn upload_algorithm(&self) -> Option<Algorithm> {
        self.target.0
    }

    /// Adds the part to its upload, or replaces the one with its number.
    pub async fn commit(self) -> Result<Piece, Error> {
        let Common { files, access, needs, name, id } = &self.common;
        let Content::Piece(piece) = &self.content else { unreachable!("a part is never inline") };
        files.request(access, needs)?.write(|state, _| state.put_part(name, *id, piece)).await?;
        Ok(piece.clone())
    }
}
