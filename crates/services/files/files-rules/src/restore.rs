//! The decisions of a restore.
//!
//! # Invariants
//! A restore only adds: it replaces no version, and so no lock, and it makes no existing bucket public.

use crate::codec::encode_bucket;
use crate::multipart::stored_crc64;
use crate::{
    Blob, Bucket, Content, Decision, Document, Documents, Entry, Error, Name, Now, Object, PieceId,
    Refusal, Settings, State, Version, Versioning, keys,
};
use bytes::Bytes;
use synod_mvcc::Revision;

/// How far the restore of one backup has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    /// The revision at which it first began.
    pub begun: Revision,
    /// The key up to which it has dealt with all records; empty at first.
    pub position: Bytes,
}

impl State {
    /// How far the restore of a backup has come; `None` if it has not begun.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn progress(&self, backup: u64) -> Result<Option<Progress>, Error> {
        let found = self.find(keys::restore(backup))?;
        Ok(found.map(|it| Progress { begun: it.create_revision, position: it.value }))
    }

    /// Records that the restore of a backup has reached a position, unless it is further.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn advance_restore(&self, backup: u64, position: &Bytes) -> Result<Decision<()>, Error> {
        if self.progress(backup)?.is_some_and(|progress| progress.position >= *position) {
            return Ok(Decision::Done(()));
        }
        Ok(Decision::Propose(Entry::putting(self, keys::restore(backup), position.clone()), ()))
    }

    /// Whether the [key](crate::Saved::key) of a record was written or deleted after a revision, as far as the history goes back.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_changed(&self, key: &Bytes, since: Revision) -> Result<bool, Error> {
        let since = since.max(self.0.compact_revision());
        Ok(self.0.first_change_after(key, since)?.is_some())
    }

    /// Creates a bucket as it was. One that exists only gets what it lacks of the CORS rules, versioning and object lock, which
    /// the restored versions need.
    ///
    /// # Errors
    /// As [`State::create_bucket`].
    pub fn restore_bucket(
        &self,
        saved: &Bucket,
        documents: &Documents,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let (name, mut documents) = (&saved.name, documents.clone());
        let (created_ms, settings) = match self.find_bucket(name)?.map(|it| it.bucket) {
            None => self
                .new_bucket(name, saved.settings, now)
                .map(|_| (saved.created_ms, saved.settings))?,
            Some(Bucket { created_ms, settings: old, .. }) => {
                let lacks_cors = self.document(name, Document::Cors)?.is_none();
                documents.retain(|kind, _| *kind == Document::Cors && lacks_cors);
                let has_lock = old.has_lock || saved.settings.has_lock;
                let versioning = match old.versioning {
                    _ if has_lock => Versioning::Enabled,
                    Versioning::Never => saved.settings.versioning,
                    chosen => chosen,
                };
                let settings = Settings { versioning, has_lock, ..old };
                if settings == old && documents.is_empty() {
                    return Ok(Decision::Done(()));
                }
                (created_ms, settings)
            }
        };
        let entry = Entry::putting(
            self,
            keys::bucket(name),
            encode_bucket(created_ms, now.write_id, settings),
        );
        let with_document =
            |entry: Entry, (kind, text)| entry.put(keys::document(kind, name), text);
        Ok(Decision::Propose(documents.into_iter().fold(entry, with_document), ()))
    }

    /// The place that a saved version gets; `None` if its name has that version, or a head that it would replace.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn place_of(
        &self,
        name: &Name,
        saved: Version,
        now: Now,
    ) -> Result<Option<Version>, Error> {
        let history = self.history(name)?;
        if !history.settings().is_versioned() {
            return Ok(Some(saved).filter(|it| history.head.is_none() && *it == Version::default()));
        }
        let is_taken = self.find(keys::old_version(name, saved.order))?.is_some();
        Ok(match &history.head {
            _ if is_taken || history.find(Some(saved.id()))?.is_some() => None,
            None => Some(saved),
            Some(head) => (saved.order < head.version.order).then_some(Version {
                replaced_ms: saved.replaced_ms.or(Some(now.time_ms)),
                ..saved
            }),
        })
    }

    /// Creates a version as it was, from its stored bytes in a new blob. The result says whether it did.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::ChecksumMismatch`] or [`Refusal::WriterEnded`].
    pub fn restore_version(
        &self,
        name: &Name,
        saved: &Object,
        (blob, contents): (Blob, &[Content]),
        now: Now,
    ) -> Result<Decision<bool>, Error> {
        if stored_crc64(contents.iter().map(Content::digests)) != saved.stored_crc64 {
            return Err(Refusal::ChecksumMismatch.into());
        }
        let Some(version) = self.place_of(name, saved.version, now)? else {
            return Ok(Decision::Done(false));
        };
        let (history, object) = (
            self.history(name)?,
            Object { blob, write_id: now.write_id, version, ..saved.clone() },
        );
        let mut entry = history.if_head_unchanged(Entry::putting(
            self,
            keys::version(name, version),
            object.encode(),
        ));
        if history.head.is_none() && version.replaced_ms.is_some() {
            // The backup lacks the head, or a client has deleted it.
            let next = history.next_version(true, now);
            let version = Version {
                order: next.order.max(version.order.saturating_add(1)),
                has_id: true,
                ..next
            };
            entry =
                entry.put(keys::versions(name), Object { version, ..Object::empty(now) }.encode());
        }
        let ids = object.pieces().map(|(id, _)| id).chain([PieceId { blob, part: 1 }]);
        Ok(Decision::Propose(self.storing(entry, ids.zip(contents))?, true))
    }
}
