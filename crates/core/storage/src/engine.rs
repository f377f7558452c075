//! The ordered key-value store under every state machine.
//!
//! The engine has no write-ahead log of its own; the replicated log serves as one. A crash may lose
//! what was written since the last [`Engine::flush`], but only as a whole suffix: after a restart
//! the engine holds the effect of a prefix of the batches, in order. State machines store their
//! applied index in the same batches and replay the log from there.

mod directory;
mod lsm;
mod memory;

pub use directory::EngineDirectory;
pub use lsm::{
    BLOB_BYTES_MIN, CACHE_BYTES_DEFAULT, Compression, LsmEngine, LsmOptions, OPEN_FILES_DEFAULT,
    OpenEngineError,
};
pub use memory::MemoryEngine;

use bytes::Bytes;
use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, Weak};

/// A permanent failure of the engine: its disk failed, or holds other data than was written.
#[derive(Debug, Clone, thiserror::Error)]
#[error("storage engine: {0}")]
pub struct EngineError(pub String);

/// Changes that become visible atomically, and are lost atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WriteBatch {
    /// The changes in order; a later change of the same key wins. `None` removes the key.
    pub changes: Vec<(Bytes, Option<Bytes>)>,
    /// Coalesced puts: see [`WriteBatch::put_coalesced`].
    pub coalesced: Vec<(Bytes, Bytes)>,
}

impl WriteBatch {
    /// Sets `key` to `value`. The engine may keep a value of some KiB until its next flush instead of
    /// copying it, so that should not be a small part of a large allocation.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.changes.push((key.into(), Some(value.into())));
    }

    /// Sets `key` to `value`, after all other changes of the batch. The effect is that of
    /// [`WriteBatch::put`]. For the few keys that nearly every batch sets: the engine may write
    /// only the last of the values that no view could have seen.
    pub fn put_coalesced(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.coalesced.push((key.into(), value.into()));
    }

    /// Removes `key` if it exists.
    pub fn remove(&mut self, key: impl Into<Bytes>) {
        self.changes.push((key.into(), None));
    }

    /// Returns whether the batch has no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.coalesced.is_empty()
    }
}

/// The largest key, in bytes: the on-disk engine stores a key's length in two bytes. The layers
/// above have lower limits of their own.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// Refuses a batch that the on-disk engine could not store, before anything is written.
fn check_batch(batch: &WriteBatch) -> Result<(), EngineError> {
    let coalesced = batch.coalesced.iter().map(|(key, _)| key);
    let mut keys = batch.changes.iter().map(|(key, _)| key).chain(coalesced);
    match keys.find(|key| key.len() > KEY_BYTES_MAX) {
        None => Ok(()),
        Some(key) => Err(EngineError(format!(
            "a key of {} bytes is over the limit of {KEY_BYTES_MAX}; nothing was written",
            key.len()
        ))),
    }
}

/// Returns whether `bounds` can contain no key. Start and end may be reversed.
fn is_empty_range(bounds: &KeyBounds) -> bool {
    use Bound::{Excluded, Included};
    match bounds {
        (Included(start), Included(end)) => start > end,
        (Included(start) | Excluded(start), Excluded(end)) | (Excluded(start), Included(end)) => {
            start >= end
        }
        _ => false,
    }
}

/// A range of keys, as for `BTreeMap::range`, except that reversed bounds are an empty range.
pub type KeyBounds = (Bound<Bytes>, Bound<Bytes>);

/// The items of a scan, in ascending or descending key order.
pub type Scan<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), EngineError>> + 'a>;

/// The items of a scan that also shows removed keys, whose value is `None`.
pub type ScanWithRemoved<'a> =
    Box<dyn Iterator<Item = Result<(Bytes, Option<Bytes>), EngineError>> + 'a>;

fn without_removed(scan: ScanWithRemoved<'_>) -> Scan<'_> {
    Box::new(scan.filter_map(|found| found.map(|(key, value)| Some((key, value?))).transpose()))
}

/// The order of a scan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// From the lowest key.
    Ascending,
    /// From the highest key.
    Descending,
}

/// The keys of a scan, ascending.
pub type KeyScan<'a> = Box<dyn Iterator<Item = Result<Bytes, EngineError>> + 'a>;

/// A snapshot of the engine; later writes are not visible in it.
pub trait View: Send + Sync {
    /// Returns the value of `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;
    /// Returns the keys within `bounds`, and among them removed keys that the engine has not forgotten yet. Any scan has to
    /// step over those, but the caller of this one can stop or seek instead. They differ between replicas, so no result may
    /// depend on them.
    fn scan_with_removed(&self, bounds: KeyBounds, direction: Direction) -> ScanWithRemoved<'_>;
    /// Returns the keys within `bounds`, ascending.
    fn scan(&self, bounds: KeyBounds) -> Scan<'_> {
        without_removed(self.scan_with_removed(bounds, Direction::Ascending))
    }
    /// Returns the keys within `bounds`, descending.
    fn scan_back(&self, bounds: KeyBounds) -> Scan<'_> {
        without_removed(self.scan_with_removed(bounds, Direction::Descending))
    }
    /// Like [`View::scan`] without the values, so that large ones are not read.
    fn scan_keys(&self, bounds: KeyBounds) -> KeyScan<'_> {
        Box::new(self.scan(bounds).map(|found| Ok(found?.0)))
    }
    /// Like [`View::scan_keys`] without the keys in extents: see [`Engine::discard`].
    fn scan_removable_keys(&self, bounds: KeyBounds) -> KeyScan<'_> {
        self.scan_keys(bounds)
    }
}

/// Receives the result of [`Engine::rewrite`].
pub type Rewritten = Box<dyn FnOnce(Result<(), EngineError>) + Send>;

/// An ordered key-value store. After a crash it holds a prefix of the batches that were written, at
/// least up to the last [`Engine::flush`].
pub trait Engine: Send + Sync + fmt::Debug {
    /// Returns a view of the current state. Cheap, but a long-lived view keeps old data from being
    /// reclaimed.
    fn view(&self) -> Arc<dyn View>;
    /// Writes a batch, which is visible in every view taken after the call returns. Concurrent
    /// batches take effect one after another in any order, each as a whole. They must not share the key of a coalesced put.
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError>;
    /// Makes everything written before the call durable. Can run concurrently with writes and
    /// reads.
    fn flush(&self) -> Result<(), EngineError>;
    /// Like [`Engine::flush`], but may pause for the small writes of other groups.
    fn flush_in_background(&self) -> Result<(), EngineError> {
        self.flush()
    }
    /// Completes the removal of the keys within `bounds`. All lower keys of their series must be garbage, too.
    ///
    /// A *series* is the keys that share their first 37 bytes, of which the second eight are `ff`. Such a key never gets another
    /// value, and an engine may pack it into an *extent*, where [`WriteBatch::remove`] does not reach it. This call drops the
    /// extents that end within `bounds`, with the next flush.
    fn discard(&self, _bounds: KeyBounds) {}
    /// Completes the removal of the end of a series, and keeps its lower keys. The caller must be the only writer.
    fn discard_end(&self, _bounds: KeyBounds) -> Result<(), EngineError> {
        Ok(())
    }
    /// Frees the space of everything that was removed before the call: flushes, and rewrites the
    /// durable data without it. Returns at once, and calls `done` at the end; drops it if the engine
    /// closes before. Costs as much as the stored data is large, unless nothing was removed since the
    /// last time. Reads and writes continue. Open views keep the files that they read.
    ///
    /// After an error for lack of room, nothing has changed.
    fn rewrite(&self, done: Rewritten) {
        // Some engines keep nothing that was removed.
        done(self.flush());
    }
    /// Begins a [rewrite](Engine::rewrite) if about `removed_bytes` were removed since the last one and that is worth its
    /// cost. Returns whether it did. Merges free space only while writes go on, and a full disk takes none.
    ///
    /// At most `live_bytes` remain. So it needs less room than a copy of everything, and does nothing without that room.
    fn reclaim(&self, _removed_bytes: u64, _live_bytes: u64) -> bool {
        false
    }
    /// Like [`Engine::reclaim`] for a caller that does not know what was removed: the engine reads its tables to find out.
    /// Hosts call it every few seconds while the disk is nearly full.
    fn search_for_garbage(&self) {}
    /// Returns the most free space that freeing removed data needs, in bytes.
    fn rewrite_bytes(&self) -> u64 {
        0
    }
    /// Checks that no file is missing or has changed its length, and finds those that [`Engine::scrub`] should read.
    fn survey_files(&self) {}
    /// Reads up to `bytes_max` of the files that are due for a comparison with their checksums. Returns how much it has read.
    fn scrub(&self, _bytes_max: u64) -> u64 {
        0
    }
    /// Keeps bytes that save work at the next start. They may be lost, torn or old, so they need a checksum, and must say when they hold.
    fn write_note(&self, _name: &str, _note: &[u8]) {}
    /// Returns what is left of the last [note](Engine::write_note) with this name.
    fn read_note(&self, _name: &str) -> Option<Bytes> {
        None
    }
    /// Returns the first error that showed a damaged or missing file. The other files may still be readable.
    fn damage(&self) -> Option<EngineError> {
        None
    }
    /// Returns the size of what was written and is not durable yet, in bytes of memory.
    fn unflushed_bytes(&self) -> u64;
    /// Returns the size of the durable data on disk, in bytes.
    fn disk_bytes(&self) -> u64;
    /// Deletes everything on disk once the engine closes, which is when its last reference is dropped. The pointer that is
    /// returned is alive until then.
    fn delete(&self) -> Weak<()> {
        Weak::new()
    }
}
