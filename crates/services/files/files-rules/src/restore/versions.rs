//! Finds the places of saved versions among those that their names have now.

use crate::multipart::{joined_crc64, stored_crc64};
use crate::versions::Size;
use crate::{
    Blob, Content, Decision, Entry, Envelope, Error, History, Name, Now, Object, PieceId, Refusal,
    RestoreScope, State, Version, VersionId, keys,
};

/// A version in the cluster that has the first bytes of a saved blob.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlobOwner {
    /// Its name.
    pub name: Name,
    /// Its id.
    pub id: VersionId,
    /// The blob that the cluster has those bytes in.
    pub blob: Blob,
    /// Their number.
    pub size: u64,
}

impl BlobOwner {
    /// That of a version.
    #[must_use]
    pub fn of(name: &Name, object: &Object) -> Self {
        Self { name: name.clone(), id: object.version.id(), blob: object.blob, size: object.size }
    }
}

impl Version {
    /// Whether its name shows it without an id.
    pub(super) fn is_current(self) -> bool {
        self.replaced_ms.is_none() && !self.is_marker
    }
}

impl Object {
    /// Checks the bytes that a restore has written. It has encrypted them if there is a `new_envelope`.
    fn with_contents(
        self,
        blob: Blob,
        contents: &[Content],
        new_envelope: Option<Envelope>,
    ) -> Result<Self, Refusal> {
        let digests = contents.iter().map(Content::digests);
        let stored_crc64 = stored_crc64(digests.clone());
        let received_crc64 = match new_envelope {
            Some(_) => {
                digests.fold(0, |crc64, piece| joined_crc64(crc64, piece.crc64(), piece.size))
            }
            None => stored_crc64,
        };
        if received_crc64 != self.stored_crc64 {
            return Err(Refusal::ChecksumMismatch);
        }
        let mut object = Self { blob, stored_crc64, ..self };
        object.properties.envelope = new_envelope.or(object.properties.envelope);
        Ok(object)
    }
}

impl History<'_> {
    /// A saved version without what this bucket does not take, and with its new age.
    fn adapted(&self, mut saved: Object, scope: RestoreScope, now: Now) -> Object {
        if !self.settings().has_lock {
            saved.properties.retention = None;
            saved.properties.legal_hold = None;
        }
        match scope {
            RestoreScope::Whole => return saved,
            RestoreScope::Part => {
                saved.properties.is_public &= !self.settings().blocked().refuses_acls
            }
            RestoreScope::Copies => saved.properties = saved.properties.of_copy(),
        }
        saved.arriving(now)
    }
}

impl State {
    /// The place that a saved version gets; `None` if its name has that version, or a head that it would replace.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn place_of(
        &self,
        name: &Name,
        saved: Version,
        scope: RestoreScope,
        now: Now,
    ) -> Result<Option<Version>, Error> {
        let history = self.history(name)?;
        let is_new_head = scope == RestoreScope::Copies && saved.is_current();
        if is_new_head || !history.settings().is_versioned() {
            let version = history.next_version(false, now);
            // While versioning is suspended, a new head would replace the version `null`.
            let replaced =
                history.find(Some(version.id()))?.filter(|found| !found.version.is_marker);
            let is_free = history.current().is_none() && replaced.is_none();
            return Ok((is_free && saved.is_current()).then_some(version));
        }
        let is_taken = self.find(keys::old_version(name, saved.order))?.is_some();
        if is_taken || history.find(Some(saved.id()))?.is_some() {
            return Ok(None);
        }
        let Some(head) = &history.head else { return Ok(Some(saved)) };
        if scope == RestoreScope::Part && head.precedes(saved) {
            // The head is current again because this version was deleted. A delete marker would hide it.
            return Ok((!saved.is_marker).then_some(Version { replaced_ms: None, ..saved }));
        }
        // A head from before the bucket had versions has no order yet. `head_above` gives it one.
        let is_older = saved.order < head.version.order || head.version.order == 0;
        let replaced_ms = saved.replaced_ms.or(Some(now.time_ms));
        Ok(is_older.then_some(Version { replaced_ms, ..saved }))
    }

    /// Creates a version from its stored bytes in a new blob, and returns it unless it has no place.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::ChecksumMismatch`], [`Refusal::EncryptionBegan`] or [`Refusal::WriterEnded`].
    pub fn restore_version(
        &self,
        (name, saved): (&Name, &Object),
        (blob, contents, new_envelope): (Blob, &[Content], Option<Envelope>),
        scope: RestoreScope,
        now: Now,
    ) -> Result<Decision<Option<Object>>, Error> {
        let saved = saved.clone().with_contents(blob, contents, new_envelope)?;
        let Some(version) = self.place_of(name, saved.version, scope, now)? else {
            return Ok(Decision::Done(None));
        };
        let ids = saved.pieces().map(|(id, _)| id).chain([PieceId { blob, part: 1 }]);
        let entry = self.storing(Entry::blank(self), ids.zip(contents))?;
        let placed = Object { version, ..saved };
        let (entry, object) =
            self.history(name)?.restoring(entry, placed, Size::Added, scope, now)?;
        Ok(Decision::Propose(entry, Some(object)))
    }

    /// Creates a version that shares the bytes of `owner`, as it did in the backup, and returns it unless it has no place.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`]. [`Refusal::NoSuchVersion`] if the version needs its own bytes, as when the owner is gone.
    pub fn restore_shared_version(
        &self,
        (name, saved): (&Name, &Object),
        owner: &BlobOwner,
        scope: RestoreScope,
        now: Now,
    ) -> Result<Decision<Option<Object>>, Error> {
        let Some(version) = self.place_of(name, saved.version, scope, now)? else {
            return Ok(Decision::Done(None));
        };
        let history = self.history(name)?;
        let owners_history = self.history_in_any_bucket(&owner.name)?;
        let found = owners_history.find(Some(owner.id))?.filter(|found| found.blob == owner.blob);
        let mut found = found.ok_or(Refusal::NoSuchVersion)?;
        let shared = self.with_bytes_of(saved, &found)?.ok_or(Refusal::NoSuchVersion)?;
        let is_own_head = owner.name == *name && found.version.replaced_ms.is_none();
        if is_own_head && version.is_current() {
            // The entry moves the owner's record, so it cannot also note the sharing in it.
            return Err(Refusal::NoSuchVersion.into());
        }
        if scope != RestoreScope::Whole {
            history.settings().check_encrypted(&shared).map_err(|_| Refusal::NoSuchVersion)?;
        }
        let is_in_same_bucket = owner.name.bucket() == name.bucket();
        let counted_bytes =
            if is_in_same_bucket { found.size } else { history.counted_bytes(found.blob)? };
        let size = Size::beside(counted_bytes, now);
        let placed = Object { version, ..shared };
        let (mut entry, object) =
            history.restoring(Entry::blank(self), placed, size, scope, now)?;
        match head_above(&history, version, now).filter(|_| is_own_head) {
            // The entry writes that record already.
            Some(head) => found = head,
            None => {
                let key = keys::version(&owner.name, found.version);
                entry = entry.if_unchanged(key.clone()).put(key, found.encode());
            }
        }
        Ok(Decision::Propose(owners_history.sharing(entry, &found, now), Some(object)))
    }

    /// A saved version with the first bytes of another one; `None` if those are not its bytes.
    fn with_bytes_of(&self, saved: &Object, owner: &Object) -> Result<Option<Object>, Error> {
        let new_envelope = match saved.properties.envelope {
            None => owner.properties.envelope,
            same if same == owner.properties.envelope => None,
            Some(_) => return Ok(None),
        };
        if saved.runs.is_empty() {
            let is_same =
                owner.runs.is_empty() && (owner.size, owner.crc64) == (saved.size, saved.crc64);
            let mut object =
                Object { blob: owner.blob, stored_crc64: owner.stored_crc64, ..saved.clone() };
            object.properties.envelope = owner.properties.envelope;
            return Ok(is_same.then_some(object));
        }
        let mut owners_pieces = owner.pieces();
        let mut contents = Vec::new();
        for (saved_id, bytes) in saved.pieces() {
            let id = PieceId { blob: owner.blob, part: saved_id.part };
            if owners_pieces.next() != Some((id, bytes)) {
                return Ok(None);
            }
            let Some(piece) = self.piece(id)? else { return Ok(None) };
            contents.push(Content::Piece(piece));
        }
        Ok(saved.clone().with_contents(owner.blob, &contents, new_envelope).ok())
    }
}

impl History<'_> {
    /// Writes the record of a saved version in the place that it has got, and returns it as it is stored.
    fn restoring(
        &self,
        mut entry: Entry,
        placed: Object,
        size: Size,
        scope: RestoreScope,
        now: Now,
    ) -> Result<(Entry, Object), Error> {
        let version = placed.version;
        let mut object = Object { write_id: now.write_id, ..self.adapted(placed, scope, now) };
        if scope != RestoreScope::Whole {
            self.settings().check_encrypted(&object).map_err(|_| Refusal::EncryptionBegan)?;
        }
        if scope == RestoreScope::Copies && version.is_current() {
            return self.writing(entry, object, size, now);
        }
        if scope == RestoreScope::Copies && !version.is_marker {
            entry = self.guarding(entry, &mut object, now)?;
            entry = entry.growing(self.name.bucket(), size.added_bytes(&object));
        }
        let key = keys::version(&self.name, version);
        entry = self
            .if_head_unchanged(entry)
            .if_unchanged(key.clone())
            .put_unique(key, object.encode());
        if let Size::Shared(_) = size {
            entry = self.indexing(entry, &object, now);
        }
        if let Some(head) = self.head.as_ref().filter(|_| version.is_current()) {
            entry = self.keeping(entry, head, now.time_ms);
            if head.version.is_marker {
                entry = entry.delete(keys::version(&self.name, head.version));
            }
        }
        if let Some(head) = head_above(self, version, now) {
            entry = entry.put(keys::version(&self.name, head.version), head.encode());
            if let Some(unordered) = &self.head {
                entry = self.unindexing(entry, unordered);
            }
        }
        Ok((entry, object))
    }
}

/// The head that a name must get, so that this version is older.
fn head_above(history: &History<'_>, restored: Version, now: Now) -> Option<Object> {
    restored.replaced_ms?;
    let marker = history.next_version(true, now);
    let order = marker.order.max(restored.order.saturating_add(1));
    match &history.head {
        // The backup lacks the head, or a client has deleted it.
        None => Some(Object {
            version: Version { order, has_id: true, ..marker },
            ..Object::empty(now)
        }),
        Some(head) if head.version.order == 0 => {
            Some(Object { version: Version { order, ..head.version }, ..head.clone() })
        }
        Some(_) => None,
    }
}
