//! Keeps the records of tables decoded, because every request needs them.
//!
//! A record is looked up by its stored bytes, which each request still reads. So nothing here can be stale, and nothing is invalidated.

use crate::limits::CACHED_RECORD_BYTES_MAX;
use crate::table::Ownership;
use crate::{Entry, Result};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_items::codec::Field;

/// The decoded records of one node.
#[derive(Debug, Default)]
pub struct RecordCache {
    pub(crate) entries: Decoded<Entry>,
    pub(crate) ownerships: Decoded<Ownership>,
}

/// The records of one kind.
#[derive(Debug)]
pub(crate) struct Decoded<T>(RwLock<Records<T>>);

#[derive(Debug)]
struct Records<T> {
    by_stored: BTreeMap<Bytes, Arc<T>>,
    /// The size of the keys of `by_stored`.
    stored_bytes: usize,
}

impl<T> Default for Decoded<T> {
    fn default() -> Self {
        Self(RwLock::new(Records { by_stored: BTreeMap::new(), stored_bytes: 0 }))
    }
}

impl<T: Field> Decoded<T> {
    /// What [`Field::decode`] returns for these bytes.
    pub(crate) fn decode(&self, stored: &[u8]) -> Result<Arc<T>> {
        let records = self.0.read();
        if let Some(record) = records.by_stored.get(stored) {
            return Ok(Arc::clone(record));
        }
        drop(records);

        // A slice would keep a whole response or log entry in memory.
        let stored = Bytes::copy_from_slice(stored);
        let record = Arc::new(T::decode(stored.clone())?);
        let mut records = self.0.write();
        if records.stored_bytes + stored.len() > CACHED_RECORD_BYTES_MAX {
            // This is also what removes the former versions of records.
            records.by_stored.clear();
            records.stored_bytes = 0;
        }
        let bytes = stored.len();
        if records.by_stored.insert(stored, Arc::clone(&record)).is_none() {
            records.stored_bytes += bytes;
        }
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_decoded_once_until_others_have_filled_the_cache() {
        let cache = Decoded::<String>::default();
        let stored = "first".to_owned().encode();
        let first = cache.decode(&stored).unwrap();
        assert!(Arc::ptr_eq(&first, &cache.decode(&stored).unwrap()));

        for letter in ["a", "b"] {
            let large = letter.repeat(CACHED_RECORD_BYTES_MAX / 2);
            assert_eq!(*cache.decode(&large.encode()).unwrap(), large);
        }
        assert_eq!(Arc::strong_count(&first), 1, "the cache has dropped it");
        assert_eq!(cache.decode(&stored).unwrap(), first);
    }
}
