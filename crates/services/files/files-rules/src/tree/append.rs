//! Decides on appends. An append extends the current version of a file, also in a bucket with versions.
//!
//! # Invariants
//! The bytes that a blob has never change. An append adds pieces to it, or gives the file another blob.

use crate::limits::{APPEND_COPY_BYTES_MAX, APPEND_RUNS_MAX, APPEND_TIDY_BYTES_MAX};
use crate::multipart::{extend_runs, joined_crc64};
use crate::{
    Blob, Content, Decision, Error, Etag, Name, Now, Object, PieceId, Refusal, State, md5,
};

impl Object {
    /// Whether an append should copy the file to a new blob: a small one always, and one of many pieces unless that takes long.
    #[must_use]
    pub fn is_copied_by_append(&self) -> bool {
        self.size <= APPEND_COPY_BYTES_MAX
            || (self.runs.len() >= APPEND_RUNS_MAX && self.size <= APPEND_TIDY_BYTES_MAX)
    }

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
        let (history, old) = (self.history(name)?, self.appendable(name, now)?);
        if (old.blob, old.size) != (begun.blob, begun.size) {
            return Err(Refusal::ChangedDuringAppend.into());
        }
        let first = if blob == old.blob { old.last_part() + 1 } else { 1 };
        let new = match blob == old.blob {
            true => extended(old.clone(), first, contents),
            false => Object::of_contents(blob, contents, now)?,
        };
        let (headers, properties) = (old.headers.clone(), old.properties.clone());
        let new =
            Object { modified_ms: now.time_ms, headers, properties, version: old.version, ..new };
        let (mut entry, new) = history.updating(new, now);
        if blob != old.blob {
            entry = history.releasing(entry, &old, false, now)?;
        }
        let entry = entry.growing(name.bucket(), new.size.saturating_sub(old.size));
        Ok(Decision::Propose(
            self.storing(entry, (first..).map(|part| PieceId { blob, part }).zip(contents))?,
            new,
        ))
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
