//! The in-memory engine: a reference model with versions, and with a crash that loses unflushed
//! batches.
//!
//! Each key keeps the versions that a view or the flushed state may still need; older ones are
//! garbage-collected. Clones are handles on the same engine, so that a simulated restart opens the
//! same data again.
//!
//! # Invariants
//!
//! - After [`MemoryEngine::crash`] the state is exactly that of the last flush.
//! - A view from before a crash returns an error, never a mixture.

mod versions;

use super::{
    Direction, Engine, EngineError, KeyBounds, ScanWithRemoved, View, WriteBatch, check_batch,
};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use versions::{Sequence, Versions};

/// Items that a scan reads per lock acquisition: few enough that writers never wait long, many
/// enough that locking costs little beside copying.
const SCAN_CHUNK_ITEMS: usize = 128;

/// An engine in memory, for tests and the simulator. Clones share the state.
#[derive(Clone, Default)]
pub struct MemoryEngine {
    shared: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    versions: Versions,
    /// The number of the last batch written.
    written: Sequence,
    /// The number of the last batch that survives a crash.
    flushed: Sequence,
    /// Bytes written since the last flush.
    unflushed_bytes: u64,
    /// How often the engine has crashed. A view from before a crash is invalid.
    incarnation: u64,
    /// The number of open views at each sequence number.
    views: BTreeMap<Sequence, usize>,
}

impl State {
    /// Returns the oldest sequence number that can still be read. Versions superseded at it can be
    /// dropped.
    fn horizon(&self) -> Sequence {
        let oldest_view = self.views.keys().next().copied().unwrap_or(self.written);
        oldest_view.min(self.flushed)
    }

    fn release(&mut self, sequence: Sequence) {
        let count = self.views.get_mut(&sequence).expect("a view counts itself when it is taken");
        *count -= 1;
        if *count == 0 {
            self.views.remove(&sequence);
        }
    }
}

impl MemoryEngine {
    /// Creates an empty engine.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Simulates a power loss: drops everything since the last flush. The handle stays valid, for
    /// the restarted node to open.
    pub fn crash(&self) {
        let mut state = self.lock();
        let flushed = state.flushed;
        state.versions.forget_after(flushed);
        state.written = flushed;
        state.unflushed_bytes = 0;
        state.incarnation += 1;
        state.views.clear();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.shared.lock()
    }
}

impl fmt::Debug for MemoryEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        write!(f, "MemoryEngine(written {}, flushed {})", state.written, state.flushed)
    }
}

impl Engine for MemoryEngine {
    fn view(&self) -> Arc<dyn View> {
        let mut state = self.lock();
        let sequence = state.written;
        let incarnation = state.incarnation;
        *state.views.entry(sequence).or_insert(0) += 1;
        Arc::new(MemoryView { engine: self.clone(), sequence, incarnation })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        check_batch(&batch)?;
        let mut state = self.lock();
        state.written += 1;
        let sequence = state.written;
        let coalesced = batch.coalesced.into_iter().map(|(key, value)| (key, Some(value)));
        for (key, value) in batch.changes.into_iter().chain(coalesced) {
            state.unflushed_bytes += (key.len() + value.as_ref().map_or(0, Bytes::len)) as u64;
            state.versions.put(key, sequence, value);
        }
        let horizon = state.horizon();
        state.versions.collect_garbage(horizon);
        Ok(())
    }

    fn flush(&self) -> Result<(), EngineError> {
        let mut state = self.lock();
        state.flushed = state.written;
        state.unflushed_bytes = 0;
        let horizon = state.horizon();
        state.versions.collect_garbage(horizon);
        Ok(())
    }

    fn unflushed_bytes(&self) -> u64 {
        self.lock().unflushed_bytes
    }

    fn disk_bytes(&self) -> u64 {
        let state = self.lock();
        state.versions.bytes().saturating_sub(state.unflushed_bytes)
    }
}

/// The state at one sequence number.
struct MemoryView {
    engine: MemoryEngine,
    sequence: Sequence,
    incarnation: u64,
}

impl MemoryView {
    /// Returns the engine's state, unless it has crashed since this view was taken.
    fn state(&self) -> Result<MutexGuard<'_, State>, EngineError> {
        let state = self.engine.lock();
        if state.incarnation == self.incarnation {
            Ok(state)
        } else {
            Err(EngineError("the view was taken before a crash; take a new one".to_owned()))
        }
    }
}

impl Drop for MemoryView {
    fn drop(&mut self) {
        let mut state = self.engine.lock();
        if state.incarnation == self.incarnation {
            state.release(self.sequence);
        }
    }
}

impl View for MemoryView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.state()?.versions.get(key, self.sequence))
    }

    fn scan_with_removed(&self, bounds: KeyBounds, direction: Direction) -> ScanWithRemoved<'_> {
        Box::new(MemoryScan::new(self, bounds, direction))
    }
}

/// A scan that reads ahead in chunks.
struct MemoryScan<'a> {
    view: &'a MemoryView,
    /// The bounds still to read; `None` at the end.
    rest: Option<KeyBounds>,
    ahead: std::vec::IntoIter<(Bytes, Option<Bytes>)>,
    direction: Direction,
}

impl<'a> MemoryScan<'a> {
    fn new(view: &'a MemoryView, bounds: KeyBounds, direction: Direction) -> Self {
        Self { view, rest: Some(bounds), ahead: Vec::new().into_iter(), direction }
    }

    fn read_ahead(&mut self, bounds: KeyBounds) -> Result<(), EngineError> {
        let state = self.view.state()?;
        let sequence = self.view.sequence;
        let (items, rest) = match self.direction {
            Direction::Ascending => state.versions.chunk(bounds, sequence, SCAN_CHUNK_ITEMS),
            Direction::Descending => state.versions.chunk_back(bounds, sequence, SCAN_CHUNK_ITEMS),
        };
        self.ahead = items.into_iter();
        self.rest = rest;
        Ok(())
    }
}

impl Iterator for MemoryScan<'_> {
    type Item = Result<(Bytes, Option<Bytes>), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(item) = self.ahead.next() {
                return Some(Ok(item));
            }
            let bounds = self.rest.take()?;
            if let Err(error) = self.read_ahead(bounds) {
                return Some(Err(error));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Bound;

    fn put(engine: &MemoryEngine, key: &'static str, value: &'static str) {
        let mut batch = WriteBatch::default();
        batch.put(key, value);
        engine.write(batch).unwrap();
    }

    #[test]
    fn a_crash_returns_to_the_last_flush() {
        let engine = MemoryEngine::new();
        put(&engine, "a", "1");
        engine.flush().unwrap();
        put(&engine, "a", "2");
        put(&engine, "b", "2");
        engine.crash();
        let view = engine.view();
        assert_eq!(view.get(b"a").unwrap(), Some(Bytes::from_static(b"1")));
        assert_eq!(view.get(b"b").unwrap(), None);
        assert_eq!(engine.unflushed_bytes(), 0);
    }

    #[test]
    fn a_view_of_before_the_crash_refuses_to_answer() {
        let engine = MemoryEngine::new();
        put(&engine, "a", "1");
        let view = engine.view();
        engine.crash();
        assert!(view.get(b"a").is_err());
        assert!(view.scan((Bound::Unbounded, Bound::Unbounded)).next().unwrap().is_err());
    }

    #[test]
    fn versions_that_nothing_reads_are_swept() {
        let engine = MemoryEngine::new();
        for _ in 0..100 {
            put(&engine, "a", "value");
            put(&engine, "b", "value");
            let mut batch = WriteBatch::default();
            batch.remove("b");
            engine.write(batch).unwrap();
            engine.flush().unwrap();
        }
        let state = engine.lock();
        assert_eq!(state.versions.count(), 1, "one live version of one live key");
    }
}
