//! Timing of a store's disk: it syncs one batch at a time, and writes that arrive meanwhile form
//! the next batch, as in a node's log thread. A stalled disk completes no sync.

use synod_consensus::{ENTRY_OVERHEAD_BYTES, Entry, Write};

#[derive(Default, Debug)]
pub(super) struct Disk {
    waiting: Vec<Write>,
    syncing: Option<Vec<Write>>,
    pub(super) stalled: bool,
}

impl Disk {
    pub(super) fn push(&mut self, write: Write) {
        self.waiting.push(write);
    }

    /// Starts to sync the waiting writes, unless a sync is running. Returns their size in bytes.
    pub(super) fn begin(&mut self) -> Option<u64> {
        if self.stalled || self.syncing.is_some() || self.waiting.is_empty() {
            return None;
        }
        let batch = std::mem::take(&mut self.waiting);
        let entries = batch.iter().flat_map(|write| &write.entries);
        let bytes: usize = entries.map(Entry::weight_bytes).sum();
        self.syncing = Some(batch);
        Some((bytes + ENTRY_OVERHEAD_BYTES) as u64)
    }

    /// Ends the sync, and returns the writes that are now durable.
    pub(super) fn end(&mut self) -> Vec<Write> {
        if self.stalled { Vec::new() } else { self.syncing.take().unwrap_or_default() }
    }
}
