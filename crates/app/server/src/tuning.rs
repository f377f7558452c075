//! The flags that affect only a node's speed, memory and disk space.

use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};
use synod_cli::size::size_between;
use synod_memory::Budget;
use synod_node::Tuning;
use synod_node::limits::{
    BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX, FLUSH_BYTES_DEFAULT, FLUSH_BYTES_MAX,
    WRITE_BUFFER_BYTES_DEFAULT,
};
use synod_storage::{CACHE_BYTES_DEFAULT, Compression};

/// The least size of the cache and of a flush. A smaller number is more likely meant in MiB.
const SIZE_BYTES_MIN: u64 = 64 << 10;

/// The largest cache: more than the machines for which Synod is built have.
const CACHE_BYTES_MAX: u64 = 1 << 40;

/// The most apply threads: one for each group of a node with a thousand key spaces.
const APPLY_THREADS_MAX: u64 = 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum CompressionFlag {
    None,
    Lz4,
}

/// Flags that `synod tune` searches.
#[derive(Args, Clone, Debug)]
pub(crate) struct TuningFlags {
    /// Size of the cache for the data on disk, in bytes; all key spaces share it [default: 1/32
    /// of --memory-bytes]
    #[arg(long, value_name = "BYTES")]
    #[arg(value_parser = size_between::<u64>(SIZE_BYTES_MIN, CACHE_BYTES_MAX))]
    cache_bytes: Option<u64>,

    /// Compression of keys and values on disk, for data that is written from now on
    #[arg(long, value_enum, default_value_t = CompressionFlag::None, value_name = "ALGORITHM")]
    compression: CompressionFlag,

    /// Maximum number of threads that apply writes, each to one key space at a time [default: the
    /// number of cores, plus 8]
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=APPLY_THREADS_MAX))]
    apply_threads: Option<usize>,

    /// Size of the batches in which writes are proposed and applied, in bytes, up to 4 MiB
    #[arg(long, default_value_t = BATCH_BYTES_DEFAULT, value_name = "BYTES")]
    #[arg(value_parser = size_between::<usize>(1, BATCH_BYTES_MAX as u64))]
    batch_bytes: usize,

    /// Size of a key space's applied writes in memory at which they are flushed, in bytes, up to 96
    /// MiB. They are durable in the log before that [default: 32 MiB, or less with --memory-bytes below
    /// 2 GiB]
    #[arg(long, value_name = "BYTES")]
    #[arg(value_parser = size_between::<u64>(SIZE_BYTES_MIN, FLUSH_BYTES_MAX))]
    flush_bytes: Option<u64>,
}

impl TuningFlags {
    pub(crate) fn tuning(&self, memory: Budget) -> Tuning {
        let scaled = |full: u64| memory.scaled(full as usize) as u64;
        let cache_bytes = memory.proportional(CACHE_BYTES_DEFAULT as usize) as u64;
        Tuning {
            cache_bytes: self.cache_bytes.unwrap_or(cache_bytes),
            compression: match self.compression {
                CompressionFlag::None => Compression::None,
                CompressionFlag::Lz4 => Compression::Lz4,
            },
            apply_threads: self.apply_threads.unwrap_or(Tuning::default().apply_threads),
            batch_bytes: self.batch_bytes,
            flush_bytes: self.flush_bytes.unwrap_or(scaled(FLUSH_BYTES_DEFAULT)),
            write_buffer_bytes: memory.scaled(WRITE_BUFFER_BYTES_DEFAULT),
        }
    }
}
