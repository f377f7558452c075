//! What the engine has for recently written keys, and for those that readers add. It saves lookups in the engine: of the previous value
//! when a key is written again, and of the newest value when it is read.
//!
//! # Invariants
//! What is cached is what the engine would return.

use crate::cache::{Cache, Cached};
use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use synod_consensus::LogIndex;

/// The cache. `None` is the value of a key that does not exist.
#[derive(Debug)]
pub(crate) struct NewestCache<V>(RwLock<Content<V>>);

#[derive(Debug)]
struct Content<V> {
    cache: Cache<Newest<V>>,
    /// The last entry that has written a key.
    last_written: LogIndex,
}

/// The newest value of a key.
#[derive(Debug)]
struct Newest<V> {
    /// The entry that wrote it, or a later one.
    written: LogIndex,
    value: Option<V>,
}

impl<V: Cached> Cached for Newest<V> {
    fn referred_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, V::referred_bytes)
    }
}

impl<V: Cached + Clone> NewestCache<V> {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self(RwLock::new(Content { cache: Cache::new(bytes_max), last_written: LogIndex(0) }))
    }

    /// The cached value of `key`, if any. `Some(None)` means that the key does not exist.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<V>> {
        self.get_at(key, LogIndex(u64::MAX))
    }

    /// The same for a reader of the state after an entry, to which a key that was written since is not known.
    /// Everything written up to that entry must have been cached before.
    pub(crate) fn get_at(&self, key: &[u8], applied: LogIndex) -> Option<Option<V>> {
        let content = self.lock();
        let known = content.cache.get(key)?;
        (known.written <= applied).then(|| known.value.clone())
    }

    /// Caches the current values of these keys, which an entry has written.
    pub(crate) fn set_all(
        &self,
        written: LogIndex,
        keys: impl IntoIterator<Item = (Bytes, Option<V>)>,
    ) {
        let mut keys = keys.into_iter().peekable();
        if keys.peek().is_none() {
            return;
        }
        // A panic during an earlier write may have lost entries, but has left no wrong ones.
        let mut content = self.0.write();
        content.last_written = written;
        keys.for_each(|(key, value)| content.cache.set(key, Newest { written, value }));
    }

    /// Forgets all keys, because an entry has written more than it can name.
    pub(crate) fn clear(&self, written: LogIndex, bytes_max: usize) {
        let mut content = self.0.write();
        *content = Content { cache: Cache::new(bytes_max), last_written: written };
    }

    /// Caches the value that a reader has found in the state after an entry, unless a later entry may have changed it.
    pub(crate) fn add_read(&self, applied: LogIndex, key: Bytes, value: V) {
        let mut content = self.0.write();
        if content.last_written <= applied {
            content.cache.set(key, Newest { written: applied, value: Some(value) });
        }
    }

    fn lock(&self) -> RwLockReadGuard<'_, Content<V>> {
        self.0.read()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyValue;

    #[test]
    fn a_reader_of_an_older_state_adds_nothing() {
        let (key, cache) = (Bytes::from("key"), NewestCache::new(1 << 20));
        cache.add_read(LogIndex(6), key.clone(), KeyValue::default());
        assert_eq!(cache.get(&key), Some(Some(KeyValue::default())));
        assert_eq!(cache.get_at(&key, LogIndex(5)), None);
        cache.set_all(LogIndex(7), [(key.clone(), None)]);
        cache.add_read(LogIndex(6), key.clone(), KeyValue::default());
        assert_eq!(cache.get(&key), Some(None));
    }

    #[test]
    fn a_reader_of_an_older_state_is_told_nothing_newer() {
        let (one, two) = (Bytes::from("one"), Bytes::from("two"));
        let cache = NewestCache::new(1 << 20);
        let value = Some(KeyValue::default());
        cache.set_all(LogIndex(7), [(one.clone(), value.clone()), (two.clone(), None)]);
        assert_eq!(cache.get_at(&one, LogIndex(6)), None);
        assert_eq!(cache.get_at(&one, LogIndex(7)), Some(value));
        assert_eq!(cache.get_at(&two, LogIndex(6)), None);
        assert_eq!(cache.get_at(&two, LogIndex(7)), Some(None));
    }
}
