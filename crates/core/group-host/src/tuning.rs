//! The settings of a node that affect only its speed, memory and disk space.

use crate::limits::{
    APPLY_THREADS_SPARE, BATCH_BYTES_DEFAULT, FLUSH_BYTES_DEFAULT, FLUSH_TOTAL_FACTOR,
    WRITE_BUFFER_BYTES_DEFAULT,
};
use std::num::NonZero;
use std::thread::available_parallelism;
use synod_storage::{CACHE_BYTES_DEFAULT, Compression};

/// Settings that `synod tune` searches, or the memory budget sizes. None of them affects durability, and each node may have its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tuning {
    /// The size of the block cache that the engines of all groups share.
    pub cache_bytes: u64,
    /// How the engines compress new tables.
    pub compression: Compression,
    /// The maximum number of apply threads.
    pub apply_threads: usize,
    /// See [`BATCH_BYTES_DEFAULT`].
    pub batch_bytes: usize,
    /// See [`FLUSH_BYTES_DEFAULT`].
    pub flush_bytes: u64,
    /// What the engines may hold in memory together. The queues before them are sized from it.
    pub write_buffer_bytes: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            cache_bytes: CACHE_BYTES_DEFAULT,
            compression: Compression::default(),
            apply_threads: available_parallelism().map_or(1, NonZero::get) + APPLY_THREADS_SPARE,
            batch_bytes: BATCH_BYTES_DEFAULT,
            flush_bytes: FLUSH_BYTES_DEFAULT,
            write_buffer_bytes: WRITE_BUFFER_BYTES_DEFAULT,
        }
    }
}

impl Tuning {
    /// Groups whose engines hold much in memory stop applying while all engines together hold more than this, so a slow flush
    /// slows writes down instead of filling the memory. Heartbeats continue.
    pub(crate) fn engine_bytes_max(&self) -> u64 {
        (self.write_buffer_bytes as u64).max(self.flush_bytes * FLUSH_TOTAL_FACTOR / 3 * 4)
    }

    /// From here on flushes and merges are not paced, so that they free memory before groups stop.
    pub(crate) fn engine_bytes_urgent(&self) -> u64 {
        self.engine_bytes_max() / 4 * 3
    }

    /// While more bytes wait for the log, clients' commands are refused. Small ones pass the large ones of other groups, which
    /// must not take their space.
    pub(crate) fn log_queue_bytes_max(&self, is_large: bool) -> usize {
        self.write_buffer_bytes / 4 * if is_large { 3 } else { 6 }
    }

    /// Whether a group takes more committed entries while `own` bytes of it, and `all` of all groups, wait for being applied.
    /// What is not taken stays in the group, which bounds it.
    pub(crate) fn may_take_committed(&self, own: usize, all: usize) -> bool {
        own == 0 || (own < self.write_buffer_bytes / 8 && all < self.write_buffer_bytes / 2)
    }
}
