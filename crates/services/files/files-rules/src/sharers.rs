//! The index by which a bucket counts the bytes once that its versions share.
//!
//! A *sharer* is a version in a bucket with versions whose blob has had further owners. Each has the first bytes of the blob. So of
//! a blob's sharers, the bucket counts only the largest.
//!
//! # Invariants
//! - The key of a sharer exists only while that version does, with that size. The entry that adds the key requires the version's
//!   record unchanged, and every entry that ends the version deletes the key.
//! - A version without such a key counts in full. So a key that is missing never lets a bucket exceed its quota.

use crate::limits::{ENTRY_KEYS_MAX, PAGE_RESULTS_MAX};
use crate::state::{decoded, name_of};
use crate::{Blob, Entry, Error, History, Now, Object, State, keys};
use bytes::Bytes;
use synod_mvcc::{KeyRange, Range, Revision};

impl History<'_> {
    fn may_have_sharer_key(&self, object: &Object) -> bool {
        self.settings().is_versioned() && object.size > 0
    }

    /// Adds a version of this name to the index.
    pub(crate) fn indexing(&self, entry: Entry, object: &Object, now: Now) -> Entry {
        if !now.indexes_sharing || !self.may_have_sharer_key(object) {
            return entry;
        }
        entry.put(keys::sharer(&self.name, object), Bytes::new())
    }

    /// Removes a version of this name from the index, also if it gets there only after this state.
    pub(crate) fn unindexing(&self, entry: Entry, object: &Object) -> Entry {
        if !self.may_have_sharer_key(object) {
            return entry;
        }
        entry.delete(keys::sharer(&self.name, object))
    }

    /// How many bytes of a blob the bucket counts by its index.
    pub(crate) fn counted_bytes(&self, blob: Blob) -> Result<u64, Error> {
        self.state.largest_sharer(&keys::sharers(self.name.bucket(), blob), self.state.revision())
    }

    /// By how many bytes the bucket shrinks when the name is written or deleted.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn freed_bytes(&self) -> Result<u64, Error> {
        let Some(head) = self.head.as_ref().filter(|_| !self.keeps_head()) else { return Ok(0) };
        let own_key = keys::sharer(&self.name, head);
        if !self.may_have_sharer_key(head) || self.state.find(own_key.clone())?.is_none() {
            return Ok(head.size);
        }
        let sharers = keys::prefixed(&keys::sharers(self.name.bucket(), head.blob));
        let largest = self.state.page(sharers, 2)?.keys;
        let other = largest.iter().find(|found| found.key != own_key);
        let kept_bytes =
            other.and_then(|found| keys::sharer_in(&found.key)).map_or(0, |(_, size)| size);
        Ok(head.size.saturating_sub(kept_bytes))
    }
}

impl State {
    /// The size of the largest of these [`keys::sharers`] at a revision; 0 if there were none.
    pub(crate) fn largest_sharer(&self, sharers: &[u8], at: Revision) -> Result<u64, Error> {
        let range = Range { limit: 1, revision: Some(at), ..Range::of(keys::prefixed(sharers)) };
        let first = self.0.page(&range, usize::MAX)?.keys.pop();
        Ok(first.and_then(|found| Some(keys::sharer_in(&found.key)?.1)).unwrap_or(0))
    }

    /// The entry that indexes the next versions that have shared their blobs since before there was an index; `None` once it has
    /// looked at all. Any state will do.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn index_old_sharers(&self, now: Now) -> Result<Option<Entry>, Error> {
        let progress_key = Bytes::from_static(keys::INDEXED_SHARERS);
        let end = keys::behind(keys::VERSIONS);
        let after = self.find(progress_key.clone())?.map(|found| found.value).unwrap_or_default();
        if !now.indexes_sharing || after == end || !self.has_buckets()? {
            return Ok(None);
        }
        let mut entry = Entry::blank(self).if_unchanged(progress_key.clone());
        if self.first(keys::prefixed(keys::SHARES))?.is_none() {
            return Ok(Some(entry.put_unique(progress_key, end)));
        }
        let rest = |kind: &&[u8]| {
            let all = keys::prefixed(kind);
            let start = keys::next(&after).clamp(all.start, keys::behind(kind));
            self.scan(KeyRange { start, end: all.end })
        };
        for (count, found) in (1..).zip(keys::ALL_VERSIONS.iter().flat_map(rest)) {
            let found = found?;
            let name = name_of(&found)?;
            let object = decoded(&found, Object::decode)?;
            if self.is_shared(object.blob)? && self.find(keys::sharer(&name, &object))?.is_none() {
                entry = self.history(&name)?.indexing(
                    entry.if_unchanged(found.key.clone()),
                    &object,
                    now,
                );
            }
            if count == PAGE_RESULTS_MAX || entry.txn.compares.len() == ENTRY_KEYS_MAX {
                return Ok(Some(entry.put_unique(progress_key, found.key)));
            }
        }
        Ok(Some(entry.put_unique(progress_key, end)))
    }
}
