//! Finds the records of a backup that have changed since an earlier one.

use crate::definitions::definition_of;
use crate::state::{bucket_of, decoded, name_of};
use crate::{Document, Error, Object, Saved, State, keys};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_mvcc::{KeyRange, Range, ReadError, Revision};

/// The memory for changed keys: about 250,000 objects. With more, the backup compares all records.
const CHANGED_BYTES_MAX: usize = 32 << 20;

/// What an element of the set takes besides its key, roughly.
const ENTRY_BYTES: usize = 64;

/// The key of the [`Saved`] that a key of the group is a part of.
fn saved_key(key: &[u8]) -> Option<Bytes> {
    let mut kinds = [keys::BUCKETS, keys::OBJECTS, keys::DEFINITIONS, keys::VERSIONS].into_iter();
    if kinds.any(|kind| key.starts_with(kind)) {
        return Some(Bytes::copy_from_slice(key));
    }
    let bucket =
        Document::ALL.into_iter().find_map(|it| key.strip_prefix(&keys::document(it, "")[..]))?;
    Some([keys::BUCKETS, bucket].concat().into())
}

impl State {
    /// The keys of the records that have changed after a revision; `None` if that is no longer known, or they are too many.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved_keys_changed_after(
        &self,
        revision: Revision,
    ) -> Result<Option<BTreeSet<Bytes>>, Error> {
        let Some(events) = self.0.keys_changed_after(revision) else { return Ok(None) };
        let (mut changed, mut bytes) = (BTreeSet::new(), 0);
        for key in events {
            let key = key.map_err(ReadError::from)?;
            if saved_key(&key).is_some_and(|saved| changed.insert(saved)) {
                bytes += key.len() + ENTRY_BYTES;
            }
            if bytes > CHANGED_BYTES_MAX {
                return Ok(None);
            }
        }
        Ok(Some(changed))
    }

    /// The record with one of those keys; `None` if it was deleted.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved(&self, key: &Bytes) -> Result<Option<Saved>, Error> {
        let Some(found) = self.find(key.clone())? else { return Ok(None) };
        Ok(Some(if key.starts_with(keys::BUCKETS) {
            let bucket = bucket_of(&found)?;
            let documents = self.documents(&bucket.name)?;
            Saved::Bucket(bucket, documents)
        } else if key.starts_with(keys::DEFINITIONS) {
            Saved::Definition(definition_of(&found)?)
        } else {
            Saved::Object(name_of(&found)?, decoded(&found, Object::decode)?)
        }))
    }

    /// The object or old version that one of those keys had at a revision.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved_object_at(
        &self,
        key: &Bytes,
        revision: Revision,
    ) -> Result<Option<Object>, Error> {
        if !keys::ALL_VERSIONS.iter().any(|kind| key.starts_with(kind)) {
            return Ok(None);
        }
        let range = Range { revision: Some(revision), ..Range::of(KeyRange::single(key.clone())) };
        self.0
            .range_stale(&range)?
            .keys
            .first()
            .map(|found| decoded(found, Object::decode))
            .transpose()
    }
}
