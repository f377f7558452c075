//! Decides on puts, deletions and renames of objects.
//!
//! # Invariants
//! - A blob has one owner: an object, an upload, or the record that it was deleted. An entry that ends one ownership
//!   begins the next.
//! - Only an entry that requires the key of its writer creates a piece.

use crate::entry::Witness;
use crate::{
    Algorithm, Blob, ChecksumType, Conditions, Decision, Digests, Entry, Error, Etag, Headers,
    Name, Now, Object, Original, Piece, PieceId, Refusal, Run, State, check_headers, keys,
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
    /// Set for an object from a backup.
    pub original: Option<Original>,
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
            etag: Etag { md5: digests.md5, parts: 0 },
            crc64: digests.crc64(),
            checksum: checksum.map(|checksum| (checksum, ChecksumType::FullObject)),
            headers: options.headers.clone(),
            runs: match self {
                Self::Inline(..) => Vec::new(),
                Self::Piece(_) => vec![Run { first: 1, count: 1, size: digests.size }],
            },
        }
    }
}

impl State {
    /// Refuses a put before its bytes are sent, if this state would refuse it afterwards.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::MetadataTooLarge`], or a condition does not hold.
    pub fn check_put(&self, name: &Name, options: &PutOptions) -> Result<(), Error> {
        check_headers(&options.headers)?;
        self.bucket_key(name.bucket())?;
        if options.conditions == Conditions::default() {
            return Ok(());
        }
        Ok(options.conditions.check_write(self.object(name)?.as_ref())?)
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
        let mut object = content.object(blob, options, now);
        if let Some(original) = &options.original {
            object = original.applied_to(object)?;
        }
        let entry = self.replacing(name, &object, &options.conditions, now)?;
        Ok(Decision::Propose(self.storing(entry, PieceId { blob, part: 1 }, content)?, object))
    }

    /// Adds the record of bytes that were written.
    pub(crate) fn storing(
        &self,
        entry: Entry,
        id: PieceId,
        content: &Content,
    ) -> Result<Entry, Error> {
        Ok(match content {
            Content::Inline(bytes, _) if bytes.is_empty() => entry,
            Content::Inline(bytes, _) => entry.put(keys::inline(id.blob), bytes.clone()),
            Content::Piece(piece) => {
                self.while_writing(entry, piece)?.put(keys::piece(id), piece.encode())
            }
        })
    }

    /// Deletes an object. The state must have been confirmed after the request began: only then can another deletion that
    /// follows it count as this one.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], or a condition does not hold.
    pub fn delete(
        &self,
        name: &Name,
        conditions: &Conditions,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let existing = self.object(name)?;
        conditions.check_write(existing.as_ref())?;
        let Some(object) = existing else { return Ok(Decision::Done(())) };
        let is_plain = *conditions == Conditions::default();
        let witness = if is_plain { Witness::Deletion } else { Witness::ConditionalDeletion };
        let key = keys::object(name);
        let entry = Entry::new(self, key.clone(), witness).if_unchanged(key.clone()).delete(key);
        Ok(Decision::Propose(releasing(entry, &object, now), ()))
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
        let object = self.object(from)?.ok_or(Refusal::NoSuchKey)?;
        if from == to {
            conditions.check_write(Some(&object))?;
            return Ok(Decision::Done(object));
        }
        let object = Object { write_id: now.write_id, ..object };
        let entry = self.replacing(to, &object, conditions, now)?;
        Ok(Decision::Propose(
            entry.if_unchanged(keys::object(from)).delete(keys::object(from)),
            object,
        ))
    }

    /// Replaces the headers of an object, if it still has this blob: a copy onto itself. No bytes move. The result is `None`
    /// if the object was replaced.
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
        self.check_put(name, options)?;
        let old = self.object(name)?.ok_or(Refusal::NoSuchKey)?;
        if old.blob != blob {
            return Ok(Decision::Done(None));
        }
        let headers = options.headers.clone();
        let object = Object { write_id: now.write_id, modified_ms: now.time_ms, headers, ..old };
        Ok(Decision::Propose(
            Entry::putting(self, keys::object(name), object.encode()),
            Some(object),
        ))
    }

    /// The entry that puts an object, and releases the blob of the one before it.
    pub(crate) fn replacing(
        &self,
        name: &Name,
        object: &Object,
        conditions: &Conditions,
        now: Now,
    ) -> Result<Entry, Error> {
        check_headers(&object.headers)?;
        let (bucket, existing) = (self.bucket_key(name.bucket())?, self.object(name)?);
        conditions.check_write(existing.as_ref())?;
        let entry = Entry::putting(self, keys::object(name), object.encode())
            .if_created(bucket.key, bucket.create_revision);
        Ok(match existing {
            Some(old) => {
                assert_ne!(old.blob, object.blob, "a write that took effect is not decided again");
                releasing(entry, &old, now)
            }
            None => entry,
        })
    }

    /// Requires that the writer of a piece has not ended. Until then, no store frees its chunks.
    pub(crate) fn while_writing(&self, entry: Entry, piece: &Piece) -> Result<Entry, Error> {
        let writer = self.find(keys::writer(keys::WRITERS, piece.stamp.writer))?;
        let writer = writer.ok_or(Refusal::WriterEnded)?;
        Ok(entry.if_created(writer.key, writer.create_revision))
    }
}

/// Gives up the bytes of an object. Pieces stay for a while, for downloads that have begun.
pub(crate) fn releasing(entry: Entry, object: &Object, now: Now) -> Entry {
    if object.runs.is_empty() {
        entry.delete(keys::inline(object.blob))
    } else {
        entry.put(keys::deleted(now.time_ms, object.blob), Bytes::new())
    }
}
