//! An engine that records the requests it gets, by the kind of their keys.

use bytes::Bytes;
use parking_lot::Mutex;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use synod_storage::{
    Direction, Engine, EngineError, KeyBounds, MemoryEngine, ScanWithRemoved, View, WriteBatch,
};

/// Calls in order, such as `get intent`; a scan's items and a batch's changes are not calls.
#[derive(Clone, Default)]
pub struct Recorder {
    inner: MemoryEngine,
    calls: Arc<Mutex<Vec<String>>>,
    items: Arc<AtomicUsize>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorder")
    }
}

impl Recorder {
    /// What was asked since the last time.
    pub fn take(&self) -> String {
        std::mem::take(&mut *self.calls.lock()).join(", ")
    }

    /// The number of keys that scans stepped over since the last time. Removed keys count until the next flush.
    pub fn take_items(&self) -> usize {
        self.items.swap(0, Ordering::Relaxed)
    }

    fn note(&self, call: String) {
        self.calls.lock().push(call);
    }
}

/// Behind the 16 bytes that all keys of a generation share.
pub fn kind_of(key: &[u8]) -> String {
    match key.get(16) {
        Some(0x10) => "lease".to_owned(),
        Some(0x11) => "attachment".to_owned(),
        Some(0x20) => "version".to_owned(),
        Some(0x30) => "event".to_owned(),
        Some(0x40) => "intent".to_owned(),
        Some(0x41) => "prepared".to_owned(),
        Some(0x42) => "decision".to_owned(),
        Some(0x43) => "ledger".to_owned(),
        Some(0x7f) => "state".to_owned(),
        _ => "anything".to_owned(),
    }
}

fn kind_of_bounds(bounds: &KeyBounds) -> String {
    match &bounds.0 {
        Bound::Included(key) | Bound::Excluded(key) => kind_of(key),
        Bound::Unbounded => "anything".to_owned(),
    }
}

impl Engine for Recorder {
    fn view(&self) -> Arc<dyn View> {
        self.note("view".to_owned());
        Arc::new(RecorderView { inner: self.inner.view(), recorder: self.clone() })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let changed = |(key, value): &(Bytes, Option<Bytes>)| {
            let sign = if value.is_some() { '+' } else { '-' };
            format!("{sign}{}", kind_of(key))
        };
        let often = batch.coalesced.iter().map(|(key, _)| format!("+{}", kind_of(key)));
        let kinds: Vec<String> = batch.changes.iter().map(changed).chain(often).collect();
        self.note(format!("write {}", kinds.join(" ")));
        self.inner.write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.inner.flush()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.inner.unflushed_bytes()
    }

    fn disk_bytes(&self) -> u64 {
        self.inner.disk_bytes()
    }
}

struct RecorderView {
    inner: Arc<dyn View>,
    recorder: Recorder,
}

impl View for RecorderView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.recorder.note(format!("get {}", kind_of(key)));
        self.inner.get(key)
    }

    fn scan_with_removed(&self, bounds: KeyBounds, direction: Direction) -> ScanWithRemoved<'_> {
        let call = if direction == Direction::Ascending { "scan" } else { "scan back" };
        self.recorder.note(format!("{call} {}", kind_of_bounds(&bounds)));
        let count = |_: &_| _ = self.recorder.items.fetch_add(1, Ordering::Relaxed);
        Box::new(self.inner.scan_with_removed(bounds, direction).inspect(count))
    }
}
