//! Counts the owners of blobs. After a rename or an append in a bucket with versions, two versions have the same blob.
//!
//! # Invariants
//! - The owners of a blob are versions, an upload, and the records of deletions. It has one *share* key less than it has owners.
//! - A version that is deleted hands its ownership to the record of its deletion. Only `collect.rs` removes such a record, together
//!   with any one share, or else with the bytes. So no two requests write the same key, whatever blobs they have.
//! - The entry that adds a share changes the record of an owner. So an entry that takes a version for the only owner is refused.

use crate::{Blob, Entry, Error, History, Name, Now, Object, State, keys, md5};
use bytes::Bytes;

impl Object {
    /// Whether the group has inline bytes or pieces for it.
    pub(crate) fn has_stored_bytes(&self) -> bool {
        self.size > 0 || !self.runs.is_empty()
    }

    /// Differs for the owners of one blob, and for all decisions on them.
    fn owner_id(&self, name: &Name, now: Now) -> [u8; 16] {
        md5(&[&keys::version(name, self.version), &now.write_id.to_le_bytes()[..]].concat())
    }
}

impl History<'_> {
    /// Counts a further owner of a version's blob. The entry must change that version's record.
    pub(crate) fn sharing(&self, entry: Entry, object: &Object, now: Now) -> Entry {
        if !object.has_stored_bytes() {
            return entry;
        }
        let share = keys::share(object.blob, object.owner_id(&self.name, now));
        self.indexing(entry.put(share, Bytes::new()), object, now)
    }
}

impl State {
    /// Whether a blob has several owners.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn is_shared(&self, blob: Blob) -> Result<bool, Error> {
        Ok(self.first(keys::shares_of(blob))?.is_some())
    }

    /// Ends a version's ownership. Pieces stay for a while, for downloads that have begun.
    pub(crate) fn disowning(
        &self,
        entry: Entry,
        name: &Name,
        object: &Object,
        now: Now,
    ) -> Result<Entry, Error> {
        if !object.has_stored_bytes() {
            return Ok(entry);
        }
        if self.is_shared(object.blob)? {
            let key = keys::deleted_share(now.time_ms, object.owner_id(name, now), object.blob);
            return Ok(entry.put(key, Bytes::new()));
        }
        if object.runs.is_empty() {
            return Ok(entry.delete(keys::inline(object.blob)));
        }
        Ok(entry.put(keys::deleted(now.time_ms, object.blob), Bytes::new()))
    }
}
