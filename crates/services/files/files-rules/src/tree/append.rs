//! Decides on appends. In a bucket with versions, an append adds one, which shares the bytes of the one before.
//!
//! # Invariants
//! The bytes that a blob has never change. An append adds pieces to it, or gives the file another blob.

use crate::limits::{APPEND_COPY_BYTES_MAX, APPEND_PIECES_MAX, APPEND_TIDY_BYTES_MAX};
use crate::multipart::{extend_runs, joined_crc64};
use crate::versions::Size;
use crate::{
    Action, Blob, Content, Decision, Entry, Error, Etag, Name, Now, Object, PieceId, Properties,
    Refusal, State, keys, md5,
};

impl Object {
    /// The number of its last piece.
    #[must_use]
    pub fn last_part(&self) -> u16 {
        self.pieces().last().map_or(0, |(id, _)| id.part)
    }
}

impl State {
    /// The file that an append extends.
    ///
    /// # Errors
    /// [`Refusal::NoSuchKey`], [`Refusal::NotEncrypted`], or the file is locked.
    pub fn appendable(&self, name: &Name, now: Now) -> Result<Object, Error> {
        let history = self.history(name)?;
        let object = history.object(None)?;
        if history.settings().encrypts && object.properties.envelope.is_none() {
            return Err(Refusal::NotEncrypted.into());
        }
        object.properties.check_unlocked(false, now)?;
        Ok(object)
    }

    /// Whether an append should copy the file to a new blob: a small one unless its old version would keep the bytes too, and one
    /// of many pieces unless that takes long.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn is_copied_by_append(&self, name: &Name, object: &Object) -> Result<bool, Error> {
        let is_inline = object.runs.is_empty();
        let is_small = object.size <= APPEND_COPY_BYTES_MAX && !self.history(name)?.keeps_head();
        let is_untidy =
            object.last_part() >= APPEND_PIECES_MAX && object.size <= APPEND_TIDY_BYTES_MAX;
        Ok(is_inline || is_small || is_untidy || self.has_further_pieces(object)?)
    }

    /// Whether an object's blob has pieces behind its own, such as those of another version. An append must then copy it.
    fn has_further_pieces(&self, object: &Object) -> Result<bool, Error> {
        let mut further = self.parts(object.blob, object.last_part().saturating_add(1));
        Ok(further.next().transpose()?.is_some())
    }

    /// Extends a file that was `begun` when the append began. With its own blob, `contents` follow its pieces. With another one,
    /// they are the whole file.
    ///
    /// # Errors
    /// As [`State::appendable`], [`Refusal::ChangedDuringAppend`] and [`Refusal::WriterEnded`].
    pub fn append(
        &self,
        name: &Name,
        begun: &Object,
        (blob, contents): (Blob, &[Content]),
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let (entry, object) = self.appending(name, begun, (blob, contents), now)?;
        Ok(Decision::Propose(entry, object))
    }

    pub(super) fn appending(
        &self,
        name: &Name,
        begun: &Object,
        (blob, contents): (Blob, &[Content]),
        now: Now,
    ) -> Result<(Entry, Object), Error> {
        let (history, old) = (self.history(name)?, self.appendable(name, now)?);
        if (old.blob, old.size) != (begun.blob, begun.size) {
            return Err(Refusal::ChangedDuringAppend.into());
        }
        let is_same_blob = blob == old.blob;
        if is_same_blob && self.has_further_pieces(&old)? {
            return Err(Refusal::ChangedDuringAppend.into());
        }
        let first = if is_same_blob { old.last_part() + 1 } else { 1 };
        let bytes = match is_same_blob {
            true => extended(old.clone(), first, contents),
            false => Object::of_contents(blob, contents, now)?,
        };
        let mut new = Object {
            modified_ms: now.time_ms,
            arrived_ms: None,
            headers: old.headers.clone(),
            properties: old.properties.clone(),
            version: old.version,
            ..bytes
        };
        let mut entry;
        if history.keeps_head() {
            let is_public = new.properties.is_public && !history.settings().blocked().refuses_acls;
            new.properties = Properties { is_public, ..new.properties.of_copy() };
            let size = if is_same_blob { Size::beside(old.size, now) } else { Size::Added };
            (entry, new) = history.writing(Entry::blank(self), new, size, now)?;
            // The name has had these tags and this ACL before.
            entry.rights.retain(|right| right.action == Action::PUT_OBJECT);
            if is_same_blob {
                entry = history.sharing(entry, &old, now);
            }
        } else {
            (entry, new) = history.updating(new, [Action::PUT_OBJECT.on(name)], now);
            if is_same_blob {
                entry = entry.growing(name.bucket(), new.size - old.size);
                if self.find(keys::sharer(name, &old))?.is_some() {
                    entry = history.indexing(entry, &new, now);
                }
                entry = history.unindexing(entry, &old);
            } else {
                entry =
                    entry.growing(name.bucket(), new.size.saturating_sub(history.freed_bytes()?));
                entry = history.releasing(entry, &old, false, now)?;
            }
        }
        // Another owner of the blob may be extending it too.
        let entry = entry.if_unchanged(keys::piece(PieceId { blob, part: first }));
        let ids = (first..).map(|part| PieceId { blob, part });
        Ok((self.storing(entry, ids.zip(contents))?, new))
    }
}

/// Its ETag becomes that of a multipart upload, which no client takes for an MD5.
fn extended(mut object: Object, first: u16, contents: &[Content]) -> Object {
    for (part, digests) in (first..).zip(contents.iter().map(Content::digests)) {
        object.crc64 = joined_crc64(object.crc64, digests.crc64(), digests.size);
        object.stored_crc64 =
            joined_crc64(object.stored_crc64, digests.stored_crc64(), digests.stored_size());
        object.size += digests.size;
        let md5 = md5(&[object.etag.md5, digests.md5].concat());
        object.etag = Etag { md5, parts: object.etag.parts.max(1) + 1 };
        extend_runs(&mut object.runs, part, digests.size);
    }
    Object { checksum: None, ..object }
}
