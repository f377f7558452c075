//! Decides on puts, deletions and renames of objects.
//!
//! # Invariants
//! Only an entry that requires the key of its writer creates a piece.

use crate::entry::Witness;
use crate::multipart::assemble;
use crate::staging::is_staged;
use crate::versions::Size;
use crate::{
    Algorithm, Blob, ChecksumType, Conditions, Decision, Digests, Encryption, Entry, Error, Etag,
    Hasher, Headers, History, Name, Now, Object, Piece, PieceId, Properties, Refusal, Run, State,
    Upload, Version, check_headers, keys,
};
use bytes::Bytes;

/// What a client says of an object that it puts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PutOptions {
    /// The object's headers.
    pub headers: Headers,
    /// The conditions on the object that it replaces.
    pub conditions: Conditions,
    /// The checksum to store with it.
    pub checksum: Option<Algorithm>,
    /// The object's properties. The gateway sets their envelope, by `encryption`.
    pub properties: Properties,
    /// How to encrypt it.
    pub encryption: Encryption,
    /// Whether it is the copy of an object. Like a renamed one, it then has an [arrival](Object::arrived_ms), by which events tell.
    pub is_copy: bool,
}

/// The bytes of a put.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    /// At most [`INLINE_BYTES_MAX`](crate::limits::INLINE_BYTES_MAX), which are stored with the metadata.
    Inline(Bytes, Digests),
    /// Part 1 of the blob. A majority of its holders has each of its chunks on disk.
    Piece(Piece),
}

impl Content {
    /// The size and hashes.
    #[must_use]
    pub fn digests(&self) -> &Digests {
        match self {
            Self::Inline(_, digests) | Self::Piece(Piece { digests, .. }) => digests,
        }
    }

    /// The object that has these bytes alone.
    pub(crate) fn object(&self, blob: Blob, options: &PutOptions, now: Now) -> Object {
        let digests = self.digests();
        let checksum = options.checksum.and_then(|algorithm| digests.checksum(algorithm).cloned());
        Object {
            blob,
            write_id: now.write_id,
            size: digests.size,
            modified_ms: now.time_ms,
            arrived_ms: options.is_copy.then_some(now.time_ms),
            etag: Etag { md5: digests.md5, parts: 0 },
            crc64: digests.crc64(),
            checksum: checksum.map(|checksum| (checksum, ChecksumType::FullObject)),
            headers: options.headers.clone(),
            runs: match self {
                Self::Inline(..) => Vec::new(),
                Self::Piece(_) => vec![Run { first: 1, count: 1, size: digests.size }],
            },
            version: Version::default(),
            properties: options.properties.clone(),
            stored_crc64: digests.stored_crc64(),
        }
    }
}

impl Object {
    /// An object without bytes, for a directory or a delete marker. Those of one decision share a blob, which nothing is stored for.
    pub(crate) fn empty(now: Now) -> Self {
        let mut random = [0; 10];
        random[..8].copy_from_slice(&now.write_id.to_le_bytes());
        let empty = Content::Inline(Bytes::new(), Hasher::new([]).finish());
        empty.object(Blob::new(now.time_ms, random), &PutOptions::default(), now)
    }

    /// The object of one content, or of several pieces.
    pub(crate) fn of_contents(blob: Blob, contents: &[Content], now: Now) -> Result<Self, Refusal> {
        if let [content] = contents {
            return Ok(content.object(blob, &PutOptions::default(), now));
        }
        let piece = |content: &Content| match content {
            Content::Piece(piece) => piece.clone(),
            Content::Inline(..) => unreachable!("inline bytes are a whole object"),
        };
        let parts: Vec<_> = (1..).zip(contents.iter().map(piece)).collect();
        assemble(blob, Upload::default(), &parts, now)
    }
}

impl History<'_> {
    /// The entry that writes an object if the conditions hold, and the object as it is stored.
    pub(crate) fn replacing(
        &self,
        state: &State,
        object: Object,
        size: Size,
        conditions: &Conditions,
        now: Now,
    ) -> Result<(Entry, Object), Error> {
        check_headers(&object.headers)?;
        conditions.check_write(self.current())?;
        let old = self.current().map(|it| it.blob);
        assert_ne!(old, Some(object.blob), "a write that took effect is not decided again");
        self.writing(Entry::blank(state), object, size, now)
    }
}

impl State {
    /// Refuses a put before its bytes are sent, if this state would refuse it afterwards. Returns the versions of its name.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::MetadataTooLarge`], or a condition does not hold.
    pub fn check_put(&self, name: &Name, options: &PutOptions) -> Result<History<'_>, Error> {
        check_headers(&options.headers)?;
        let history = self.history(name)?;
        options.properties.check(&history.settings())?;
        options.conditions.check_write(history.current())?;
        Ok(history)
    }

    /// Creates or replaces an object, with a blob that nothing else has.
    ///
    /// # Errors
    /// As [`State::check_put`], and [`Refusal::WriterEnded`].
    pub fn put(
        &self,
        name: &Name,
        options: &PutOptions,
        (blob, content): (Blob, &Content),
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let (history, object) =
            (self.check_put(name, options)?, content.object(blob, options, now));
        history.settings().check_encrypted(&object).map_err(|_| Refusal::EncryptionBegan)?;
        let (entry, object) =
            history.replacing(self, object, Size::Added, &options.conditions, now)?;
        let entry = self.storing(entry, [(PieceId { blob, part: 1 }, content)])?;
        Ok(Decision::Propose(entry, object))
    }

    /// Adds the records of bytes that were written.
    pub(crate) fn storing<'a>(
        &self,
        mut entry: Entry,
        contents: impl IntoIterator<Item = (PieceId, &'a Content)>,
    ) -> Result<Entry, Error> {
        let mut writer = None;
        for (id, content) in contents {
            match content {
                Content::Inline(bytes, _) if bytes.is_empty() => {}
                Content::Inline(bytes, _) => {
                    entry = entry.put(keys::inline(id.blob), bytes.clone())
                }
                Content::Piece(piece) => {
                    if writer.replace(piece.stamp.writer) != Some(piece.stamp.writer) {
                        entry = self.while_writing(entry, piece)?;
                    }
                    entry = entry.put(keys::piece(id), piece.encode());
                }
            }
        }
        Ok(entry)
    }

    /// Deletes an object, and returns its delete marker if it gets one. The state must have been confirmed after the request began: only then can another deletion that
    /// follows it count as this one.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], or a condition does not hold.
    pub fn delete(
        &self,
        name: &Name,
        conditions: &Conditions,
        now: Now,
    ) -> Result<Decision<Option<Version>>, Error> {
        let history = self.history(name)?;
        conditions.check_write(history.current())?;
        let entry = match (history.current(), *conditions == Conditions::default()) {
            _ if history.deletes_with_marker() => Entry::blank(self),
            (None, _) => return Ok(Decision::Done(None)),
            (_, true) => Entry::new(self, keys::object(name), Witness::Deletion),
            (_, false) => Entry::new(self, keys::object(name), Witness::ConditionalDeletion),
        };
        let (entry, marker) = history.deleting(entry, now)?;
        Ok(Decision::Propose(entry, marker))
    }

    /// Gives an object another name. No bytes move. `conditions` are those on the object that it replaces.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::NoSuchKey`], or a condition does not hold.
    pub fn rename(
        &self,
        from: &Name,
        to: &Name,
        conditions: &Conditions,
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let source = self.history(from)?;
        let (object, target) = (source.object(None)?, self.history(to)?);
        conditions.check_write(target.current())?;
        if from == to {
            return Ok(Decision::Done(object));
        }
        let (entry, object) = source.moving(Entry::blank(self), &target, now)?;
        Ok(Decision::Propose(entry, object))
    }

    /// Replaces the headers, tags and ACL of an object, if it still has this blob: a copy onto itself. No bytes move. The result is `None`
    /// if the object was replaced, or must be kept as a version.
    ///
    /// # Errors
    /// As [`State::check_put`], and [`Refusal::NoSuchKey`].
    pub fn replace_headers(
        &self,
        name: &Name,
        blob: Blob,
        options: &PutOptions,
        now: Now,
    ) -> Result<Decision<Option<Object>>, Error> {
        let history = self.check_put(name, options)?;
        let old = history.object(None)?;
        if old.blob != blob || (history.keeps_head() && !is_staged(name.key())) {
            return Ok(Decision::Done(None));
        }
        old.properties.check_unlocked(false, now)?;
        let properties =
            Properties { envelope: old.properties.envelope, ..options.properties.clone() };
        let object = Object {
            modified_ms: now.time_ms,
            arrived_ms: None,
            headers: options.headers.clone(),
            properties,
            ..old
        };
        let (entry, object) = history.updating(object, options.properties.rights(name), now);
        Ok(Decision::Propose(entry, Some(object)))
    }

    /// Requires that the writer of a piece has not ended. Until then, no store frees its chunks.
    pub(crate) fn while_writing(&self, entry: Entry, piece: &Piece) -> Result<Entry, Error> {
        let writer = self.find(keys::writer(keys::WRITERS, piece.stamp.writer))?;
        let writer = writer.ok_or(Refusal::WriterEnded)?;
        Ok(entry.if_created(writer.key, writer.create_revision))
    }
}
