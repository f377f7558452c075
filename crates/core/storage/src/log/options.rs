//! Options of a log, and its limits.

use synod_consensus::StoreId;

/// A segment is closed when the next batch would make it longer than this many bytes. Large enough
/// that beginning a segment (two more syncs) is rare, small enough that reclaiming one is quick.
pub const SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;

/// How many bytes of zeros are preallocated after the last batch. Batches that overwrite them
/// change neither the file's length nor its blocks, so a sync need not wait for the file system's
/// journal, which also holds changes of other files. Small enough to be written within about a
/// millisecond: with batches of 64 KiB, every few syncs write them.
pub const PREALLOCATED_BYTES_DEFAULT: u64 = 256 << 10;

/// The largest size of a batch's records, in bytes. It limits the buffer for building a batch and
/// the length that a reader accepts. The largest client request is far smaller.
pub const BATCH_BYTES_MAX: usize = 32 << 20;

/// Approximate batch size, in bytes, for copying records out of a segment that is reclaimed, so
/// that a large segment needs no second buffer of its size.
pub const RECLAIM_BATCH_BYTES: usize = 1 << 20;

/// About so many bytes are read and copied in one step of reclaiming. Writes wait meanwhile, for about a millisecond.
pub const RECLAIM_STEP_BYTES: usize = 128 << 10;

/// Once [`crate::Log::reclaim`] has nothing left to do, the log is at most this many times as long
/// as the records that it retains, plus [`RECLAIM_SLACK_SEGMENTS`]. With four, one byte is copied
/// for at least every three that are dropped.
pub const RECLAIM_MULTIPLE: u64 = 4;

/// A log of up to this many segments is never worth copying.
pub const RECLAIM_SLACK_SEGMENTS: u64 = 4;

/// Options of a log. Production uses the defaults.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// See [`SEGMENT_BYTES_DEFAULT`]. Tests use a few kilobytes.
    pub segment_bytes: u64,
    /// See [`PREALLOCATED_BYTES_DEFAULT`]. At most the rest of the segment is preallocated.
    pub preallocated_bytes: u64,
    /// An injected fault, with which the simulator proves that its checkers work. `None` everywhere
    /// else.
    pub injected_fault: Option<LogFault>,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            preallocated_bytes: PREALLOCATED_BYTES_DEFAULT,
            injected_fault: None,
        }
    }
}

/// Faults that can be injected at run time. Each breaks a guarantee that a checker must notice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogFault {
    /// Removes the oldest segment although a group still needs records in it.
    ReclaimTooEarly,
    /// Reports writes as durable without syncing them.
    SkipSync,
}

/// The owner of a log, and the seed of its salts.
#[derive(Clone, Copy, Debug)]
pub struct LogIdentity {
    /// The store. A log of another store is refused.
    pub store: StoreId,
    /// A random number that the host draws each time it opens the log. It salts the checksums, so
    /// that data from earlier uses of the same disk is never valid.
    pub seed: u64,
}
