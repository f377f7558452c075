//! Reads objects.
//!
//! # Invariants
//! - Stored bytes come from a [`PieceReader`], which verifies them.
//! - A block that is decrypted is returned only if its tag matches.

use crate::local_node::LocalNode;
use crate::memory::Share;
use crate::{Error, Files};
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;
use synod_access::Access;
use synod_chunk_store::BLOCK_BYTES;
use synod_files_rules::procedures::PieceReader;
use synod_files_rules::{
    Action, Cipher, Key, Name, Object, PLAIN_BLOCK_BYTES, Piece, PieceId, Refusal, Right, Settings,
    State, VersionId, sealed_range,
};
use tracing::error;

/// An object as it was when it was opened. It stays readable for a while after it is replaced or deleted.
#[derive(Clone, Debug)]
pub struct OpenObject {
    files: Files,
    access: Access,
    rights: Vec<Right>,
    name: Name,
    object: Object,
    inline: Option<Bytes>,
    /// Set once an encrypted object is [unlocked](OpenObject::unlock).
    cipher: Option<Cipher>,
    /// The settings of its bucket.
    pub settings: Settings,
}

/// The bytes of a range of an object.
#[derive(Debug)]
pub struct Download {
    source: OpenObject,
    /// Verified bytes that were not returned yet.
    ready: Option<Bytes>,
    /// The pieces that follow, with the bytes that are wanted of each.
    pieces: VecDeque<(PieceId, Range<u64>)>,
    current: Option<CurrentPiece>,
    _turn: Option<Share>,
}

#[derive(Debug)]
struct CurrentPiece {
    reader: PieceReader,
    /// The bytes that the client wants of the piece. They differ from the stored ones if those are decrypted.
    wanted: Range<u64>,
}

impl Files {
    /// Looks an object up. The protocol evaluates [conditions](synod_files_rules::Conditions::check_read) and ranges on it.
    pub async fn open(&self, access: &Access, name: Name) -> Result<OpenObject, Error> {
        let found = self.open_for(access, name, None, &[Action::GET_OBJECT]).await?;
        if found.object.version.is_marker { Err(Refusal::NoSuchKey.into()) } else { Ok(found) }
    }

    /// Looks a version up, by default the newest one, for a caller who may do this with it. It may be a delete marker.
    pub async fn open_for(
        &self,
        access: &Access,
        name: Name,
        version: Option<VersionId>,
        actions: &[Action],
    ) -> Result<OpenObject, Error> {
        let rights: Vec<_> = actions.iter().map(|it| Right { version, ..it.on(&name) }).collect();
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let history = state.history(&name)?;
        let absent = if version.is_some() && history.settings().is_versioned() {
            Refusal::NoSuchVersion
        } else {
            Refusal::NoSuchKey
        };
        let object = history.find(version)?.ok_or(absent)?;
        Ok(OpenObject {
            settings: history.settings(),
            ..OpenObject::new(self, (access, rights), name, object, &state)?
        })
    }
}

impl OpenObject {
    /// Opens an object of a state.
    pub(crate) fn new(
        files: &Files,
        caller: (&Access, Vec<Right>),
        name: Name,
        object: Object,
        state: &State,
    ) -> Result<Self, Error> {
        let inline = state.inline_bytes(&object)?;
        Ok(Self::with_inline(files, caller, name, object, inline))
    }

    /// Opens an object whose [inline bytes](State::inline_bytes) were read.
    pub(crate) fn with_inline(
        files: &Files,
        (access, rights): (&Access, Vec<Right>),
        name: Name,
        object: Object,
        inline: Option<Bytes>,
    ) -> Self {
        let (files, access) = (files.clone(), access.clone());
        let rights = rights.into_iter().map(|right| right.of_opened(&object)).collect();
        Self {
            files,
            access,
            rights,
            name,
            object,
            inline,
            cipher: None,
            settings: Settings::default(),
        }
    }

    /// Refuses a request unless it has brought the customer's key that the object needs, or none if it needs none.
    pub fn unlock(self, key: Option<&Key>) -> Result<Self, Error> {
        let cipher =
            self.files.cipher(&self.access, self.object.properties.envelope.as_ref(), key)?;
        Ok(Self { cipher, ..self })
    }

    /// The records of its pieces from a position on.
    pub fn parts(&self, skipped: usize, count: usize) -> Result<Vec<Piece>, Error> {
        let state = self.files.shared.cluster.state()?;
        let part = |(id, _): (PieceId, _)| Ok(state.piece(id)?.ok_or(Refusal::NoSuchKey)?);
        self.object.pieces().skip(skipped).take(count).map(part).collect()
    }

    /// Its metadata.
    #[must_use]
    pub fn object(&self) -> &Object {
        &self.object
    }

    /// Begins to read a range, which is cut at the object's end. Returns once the first bytes are verified, so that a
    /// protocol can still report an object that cannot be read.
    pub async fn read(self, range: Range<u64>) -> Result<Download, Error> {
        let source = if self.cipher.is_some() { self } else { self.unlock(None)? };
        let end = range.end.min(source.object.size);
        let range = range.start.min(end)..end;
        let wanted = |(id, has): (PieceId, Range<u64>)| {
            let (start, end) = (range.start.max(has.start), range.end.min(has.end));
            (start < end).then(|| (id, start - has.start..end - has.start))
        };
        let pieces = source.object.pieces().filter_map(wanted).collect();
        let inline =
            source.inline.clone().map(|stored| source.decrypted((1, 0), stored)).transpose()?;
        source
            .begin(inline.map(|it| it.slice(range.start as usize..range.end as usize)), pieces)
            .await
    }

    /// Begins to read the bytes as they are stored, which needs no key. Only an object in pieces can have `skipped` ones.
    pub(crate) async fn read_stored(self, mut skipped: u64) -> Result<Download, Error> {
        let whole = |(id, has): (PieceId, Range<u64>)| {
            let size = self.object.stored_size_of(has.end - has.start);
            let start = skipped.min(size);
            skipped -= start;
            (id, start..size)
        };
        let pieces =
            self.object.pieces().map(whole).filter(|(_, bytes)| !bytes.is_empty()).collect();
        let inline = self.inline.clone();
        self.begin(inline, pieces).await
    }

    /// The bytes of whole blocks from a part's block `first` on, as the client gets them.
    fn decrypted(&self, first: (u16, u32), stored: Bytes) -> Result<Bytes, Error> {
        let Some(cipher) = &self.cipher else { return Ok(stored) };
        let changed = || {
            Error::Internal(format!(
                "{} does not decrypt: its stored bytes or its record were changed",
                self.name
            ))
        };
        cipher.open(first, &stored).ok_or_else(changed)
    }

    async fn begin(
        self,
        inline: Option<Bytes>,
        pieces: VecDeque<(PieceId, Range<u64>)>,
    ) -> Result<Download, Error> {
        if let Some(inline) = inline {
            let ready = Some(inline).filter(|it| !it.is_empty());
            return Ok(Download { source: self, ready, pieces, current: None, _turn: None });
        }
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
        if self.current.as_ref().is_none_or(|current| current.reader.rest().is_empty()) {
            let Some((id, wanted)) = self.pieces.front().cloned() else { return Ok(None) };
            let piece = self.piece(id)?;
            let rest = if self.source.cipher.is_some() {
                sealed_range(&wanted, piece.digests.size)
            } else {
                wanted.clone()
            };
            self.current = Some(CurrentPiece { reader: PieceReader::new(id, piece, rest), wanted });
            self.pieces.pop_front();
        }
        let OpenObject { files, access, rights, name, cipher, .. } = &self.source;
        files.require(access, rights).await?;
        let CurrentPiece { reader, wanted } = self.current.as_mut().expect("it was just set");
        let id = reader.id();
        let first = reader.rest().start / BLOCK_BYTES as u64;
        let node = LocalNode::new(&files.shared);
        let read = reader.next(&node, files.shared.memory.blocks_per_read()).await;
        if read == Err(Error::Lost) {
            files.shared.backlog.count_lost_read();
            error!(object = ?name.to_string(), part = id.part, "no member has an intact copy of an object");
        }
        if cipher.is_none() {
            return read.map(Some);
        }
        let (plain, start) = (
            self.source.decrypted((id.part, first as u32), read?)?,
            first * PLAIN_BLOCK_BYTES as u64,
        );
        let end = (wanted.end - start).min(plain.len() as u64);
        Ok(Some(plain.slice(wanted.start.saturating_sub(start) as usize..end as usize)))
    }

    /// Takes a new state for each piece: an old one keeps the engine from freeing space.
    fn piece(&self, id: PieceId) -> Result<Piece, Error> {
        Ok(self.source.files.shared.cluster.state()?.piece(id)?.ok_or(Refusal::NoSuchKey)?)
    }
}
