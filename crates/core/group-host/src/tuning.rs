//! The settings of a node that affect only its speed, memory and disk space.

use crate::limits::{APPLY_THREADS_SPARE, BATCH_BYTES_DEFAULT, FLUSH_BYTES_DEFAULT};
use std::num::NonZero;
use std::thread::available_parallelism;
use synod_storage::{CACHE_BYTES_DEFAULT, Compression};

/// Settings that `synod tune` searches. None of them affects durability, and each node may have its own.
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
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            cache_bytes: CACHE_BYTES_DEFAULT,
            compression: Compression::default(),
            apply_threads: available_parallelism().map_or(1, NonZero::get) + APPLY_THREADS_SPARE,
            batch_bytes: BATCH_BYTES_DEFAULT,
            flush_bytes: FLUSH_BYTES_DEFAULT,
        }
    }
}
