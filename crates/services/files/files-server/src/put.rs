//! Stores the bytes of an object or a part: begin, write, finish, commit.
//!
//! # Invariants
//! - Nothing is visible before the commit, and what is dropped before it is garbage.
//! - A [`Written`] exists only once a quorum has each of its chunks on disk.

use crate::limits::{INLINE_BYTES_MAX, PIECE_BYTES_MAX};
use crate::local_node::LocalNode;
use crate::shared::blocking;
use crate::{Error, Files, usage};
use bytes::Bytes;
use std::sync::Arc;
use synod_access::{Access, draw};
use synod_chunk_store::{BLOCK_BYTES, Blocks, Buffer, CHUNK_BYTES_MAX};
use synod_files_rules::procedures::{ChunkSender, LeasedKey, check_space, choose_slot};
use synod_files_rules::{
    Action, Algorithm, Blob, ChecksumHasher, Cipher, Content, Digests, Hasher, Key, Name, Object,
    PLAIN_BLOCK_BYTES, Piece, PieceId, PutOptions, Refusal, Right, State, Upload, sealed_size,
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

impl Body {
    /// One of this size, without further checksums.
    #[must_use]
    pub fn of(size: u64) -> Self {
        Self { size, algorithms: Vec::new() }
    }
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
    encoder: Option<Encoder>,
    /// How many of the client's bytes fill a chunk.
    chunk_bytes: usize,
    /// `None` for bytes that are stored with the metadata.
    sender: Option<(ChunkSender<LocalNode>, Reservation)>,
}

/// The bytes of a put, once they are safe. The protocol verifies [`Written::digests`], and commits.
#[derive(Debug)]
pub struct Written<T> {
    common: Common,
    target: T,
    pub(crate) content: Content,
    _writer: Option<Arc<LeasedKey<LocalNode>>>,
}

#[derive(Debug)]
struct Common {
    files: Files,
    access: Access,
    rights: Vec<Right>,
    name: Name,
    id: PieceId,
    cipher: Option<Cipher>,
}

/// Hashes the bytes of a put in their order, and encrypts them if that is wanted.
#[derive(Debug)]
struct Encoder {
    hasher: Hasher,
    sealer: Option<Sealer>,
}

#[derive(Debug)]
struct Sealer {
    cipher: Cipher,
    /// The part, and the number of its next block.
    next: (u16, u32),
    attempt: [u8; 8],
    crc64: ChecksumHasher,
}

impl Encoder {
    /// Returns the bytes to store. All but the last ones must fill their blocks.
    fn encode(&mut self, data: Bytes) -> Bytes {
        self.hasher.update(&data);
        let Some(Sealer { cipher, next, attempt, crc64 }) = &mut self.sealer else { return data };
        let mut sealed = Buffer::with_capacity(sealed_size(data.len() as u64) as usize);
        cipher.seal(*next, *attempt, &data, |bytes| {
            crc64.update(bytes);
            sealed.extend_from_slice(bytes);
        });
        next.1 += data.len().div_ceil(PLAIN_BLOCK_BYTES) as u32;
        sealed.into_bytes()
    }

    fn finish(self) -> Digests {
        Digests {
            sealed_crc64: self.sealer.map(|it| it.crc64.finish().crc()),
            ..self.hasher.finish()
        }
    }
}

/// The target of a put that creates an object.
#[derive(Debug)]
pub struct ObjectTarget(PutOptions);

/// The target of a put that adds a part to an upload.
#[derive(Debug)]
pub struct PartTarget(Upload);

impl Files {
    /// Begins to put an object. Refuses whatever can be refused before the body is read.
    pub async fn begin_put(
        &self,
        access: &Access,
        name: Name,
        mut options: PutOptions,
        mut body: Body,
    ) -> Result<Put<ObjectTarget>, Error> {
        let rights = self.rights_to_put(&name, &options.properties)?;
        let check = |state: &_| {
            let history = State::check_put(state, &name, &options)?;
            Ok((history.settings(), body.size.saturating_sub(history.freed_bytes()?)))
        };
        let (settings, growth) = self.request(access, &rights)?.check(check).await?;
        if settings.quota_bytes.is_some() {
            usage::check_quota(&self.shared, name.bucket(), growth).await?;
        }
        let (envelope, cipher) = self.new_envelope(&options.encryption, settings).await?.unzip();
        options.properties.envelope = envelope;
        body.algorithms.extend(options.checksum);
        let (id, is_inline) = (
            PieceId { blob: self.shared.cluster.new_blob()?, part: 1 },
            body.size <= INLINE_BYTES_MAX as u64,
        );
        let common =
            Common { files: self.clone(), access: access.clone(), rights, name, id, cipher };
        Put::begin(common, ObjectTarget(options), body, is_inline).await
    }

    /// Begins to put a part of an upload, likewise. `key` is the customer's key that the request has brought.
    pub async fn begin_part(
        &self,
        access: &Access,
        name: Name,
        (blob, part): (Blob, u16),
        mut body: Body,
        key: Option<&Key>,
    ) -> Result<Put<PartTarget>, Error> {
        let (id, early) = (PieceId { blob, part }, [Action::PUT_OBJECT.on(&name).deferring_tags()]);
        let upload =
            self.request(access, &early)?.check(|state| state.check_part(&name, id)).await?;
        let rights = vec![Action::PUT_OBJECT.on(&name).setting_tags(&upload.properties.tags)];
        let growth = |state: &State| {
            let replaced_bytes = state.piece(id)?.map_or(0, |piece| piece.digests.size);
            Ok((body.size.saturating_sub(replaced_bytes), state.credit_of_parts(&name, &upload)?))
        };
        let (growth, credit_bytes) = self.request(access, &rights)?.check(growth).await?;
        usage::check_quota_with_credit(&self.shared, name.bucket(), growth, credit_bytes).await?;
        body.algorithms.extend(upload.checksum.map(|(algorithm, _)| algorithm));
        let cipher = self.cipher(access, upload.properties.envelope.as_ref(), key)?;
        let common =
            Common { files: self.clone(), access: access.clone(), rights, name, id, cipher };
        Put::begin(common, PartTarget(upload), body, false).await
    }

    /// Begins a piece that its caller commits.
    pub(crate) async fn begin_piece(
        &self,
        (access, right): (&Access, Right),
        (name, id): (&Name, PieceId),
        (body, is_inline): (Body, bool),
        cipher: Option<Cipher>,
    ) -> Result<Put<()>, Error> {
        let rights = vec![right];
        let name = name.clone();
        let common =
            Common { files: self.clone(), access: access.clone(), rights, name, id, cipher };
        Put::begin(common, (), body, is_inline).await
    }
}

impl<T> Put<T> {
    async fn begin(common: Common, target: T, body: Body, is_inline: bool) -> Result<Self, Error> {
        let shared = &common.files.shared;
        // A restore has the stored bytes of an encrypted piece.
        let is_of_node = *common.access.caller() == synod_auth::Caller::Node;
        if body.size > if is_of_node { sealed_size(PIECE_BYTES_MAX) } else { PIECE_BYTES_MAX } {
            return Err(Refusal::TooLarge.into());
        }
        let node = LocalNode::new(shared);
        let (sender, chunk_bytes) = if is_inline {
            check_space(&node).await?;
            (None, usize::MAX)
        } else {
            let slot = choose_slot(&node).await?;
            let piece_bytes =
                shared.options.pacer.piece_bytes(shared.cluster.group()?, CHUNK_BYTES_MAX);
            let (chunk_bytes, buffer) = shared.memory.begin_upload(body.size, piece_bytes).await?;
            let sender = ChunkSender::begin(node, common.id, slot, chunk_bytes).await?;
            let block_bytes = if common.cipher.is_some() { PLAIN_BLOCK_BYTES } else { BLOCK_BYTES };
            (Some((sender, buffer)), chunk_bytes / BLOCK_BYTES * block_bytes)
        };
        let sealer = |cipher| {
            let crc64 = ChecksumHasher::new(Algorithm::Crc64Nvme);
            Ok::<_, Error>(Sealer { cipher, next: (common.id.part, 0), attempt: draw()?, crc64 })
        };
        let sealer = common.cipher.clone().map(sealer).transpose()?;
        let encoder = Some(Encoder { hasher: Hasher::new(body.algorithms), sealer });
        Ok(Self {
            common,
            target,
            rest: body.size,
            buffer: Buffer::default(),
            encoder,
            chunk_bytes,
            sender,
        })
    }

    /// Takes the next bytes. Waits while the stores are behind, and fails once the caller's right is withdrawn.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() as u64 > self.rest {
            return Err(Refusal::SizeMismatch.into());
        }
        let chunk_bytes = self.chunk_bytes;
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

    pub(crate) fn encrypts(&self) -> bool {
        self.common.cipher.is_some()
    }

    /// The number of bytes that it still takes.
    pub(crate) fn rest(&self) -> u64 {
        self.rest
    }

    /// Ends the body before its size is reached.
    pub async fn finish_early(mut self) -> Result<Written<T>, Error> {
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
        let Self { common, target, buffer, encoder, sender, .. } = self;
        let mut encoder = encoder.ok_or_else(interrupted)?;
        let (inline, digests) = (encoder.encode(buffer.into_bytes()), encoder.finish());
        let Some((sender, _)) = sender else {
            return Ok(Written {
                common,
                target,
                content: Content::Inline(inline, digests),
                _writer: None,
            });
        };
        let (piece, writer) =
            sender.finish(digests, common.files.shared.cluster.clock().now_ms()).await?;
        Ok(Written { common, target, content: Content::Piece(piece), _writer: Some(writer) })
    }

    async fn send_buffer(&mut self) -> Result<(), Error> {
        let is_full = self.buffer.len() == self.chunk_bytes;
        assert!(is_full || self.rest == 0, "only the last chunk of a piece is short");
        let Common { files, access, rights, .. } = &self.common;
        files.require(access, rights).await?;
        let (encoder, data) = (
            self.encoder.take().ok_or_else(interrupted)?,
            std::mem::take(&mut self.buffer).into_bytes(),
        );
        let (encoder, blocks) = if data.len() <= HASHED_IN_PLACE_BYTES_MAX {
            encoded(encoder, data)
        } else {
            let _thread = files.shared.memory.hashing.take(1).await;
            blocking(move || Ok::<_, Error>(encoded(encoder, data))).await?
        };
        self.sender.as_mut().expect("inline bytes are not sent").0.send(blocks).await?;
        self.encoder = Some(encoder);
        Ok(())
    }
}

fn encoded(mut encoder: Encoder, data: Bytes) -> (Encoder, Blocks) {
    let blocks = Blocks::of(encoder.encode(data));
    (encoder, blocks)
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

    /// Replaces the MD5, which the protocol has verified, by what the ETag shows.
    fn with_shown_md5(mut self) -> Self {
        let (Content::Inline(_, digests) | Content::Piece(Piece { digests, .. })) =
            &mut self.content;
        digests.md5 =
            self.common.cipher.as_ref().map_or(digests.md5, |it| it.shown_md5(digests.md5));
        self
    }
}

impl Written<ObjectTarget> {
    /// Makes the object visible, if its conditions hold now.
    pub async fn commit(self) -> Result<Object, Error> {
        let Self {
            common: Common { files, access, rights, name, id, .. }, target, content, ..
        } = &self.with_shown_md5();
        let _turn = files.shared.key_locks.take_turn(name).await;
        files
            .request(access, rights)?
            .write(|state, now| state.put(name, &target.0, (id.blob, content), now))
            .await
    }
}

impl Put<PartTarget> {
    /// The upload that the part is for.
    #[must_use]
    pub fn upload(&self) -> &Upload {
        &self.target.0
    }
}

impl Written<PartTarget> {
    /// The upload. [`Written::digests`] has the checksum that it was created with.
    #[must_use]
    pub fn upload(&self) -> &Upload {
        &self.target.0
    }

    /// Adds the part to its upload, or replaces the one with its number.
    pub async fn commit(self) -> Result<Piece, Error> {
        let Self { common: Common { files, access, rights, name, id, .. }, content, .. } =
            &self.with_shown_md5();
        let Content::Piece(piece) = content else { unreachable!("a part is never inline") };
        files.request(access, rights)?.write(|state, _| state.put_part(name, *id, piece)).await?;
        Ok(piece.clone())
    }
}
