//! The limits of hosting groups, with their reasons.

use std::time::Duration;

/// A client's request fails after this time: longer than an election, shorter than people wait.
pub const REQUEST_TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The maximum number of client requests in progress. Further ones are refused: when ten thousand
/// wait, one more only makes each wait longer.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 16 << 10;

/// The maximum number of peers' messages that wait for the core. It takes its whole inbox at once,
/// so more wait only while it is stalled. Dropped messages are sent again.
pub const INBOX_MESSAGES_MAX: usize = 32 << 10;

/// The maximum size of peers' messages that wait for the core: two peers' windows of appends.
pub const INBOX_BYTES_MAX: usize = 128 << 20;

/// The core takes about this many bytes of a group's commands at a time. It sends each to all followers, which takes some milliseconds
/// for a MiB, and heartbeats wait meanwhile. Entries are applied in batches of the same size: readers see a batch as a whole, and clients
/// are answered after it.
pub const BATCH_BYTES_DEFAULT: usize = 1 << 20;

/// The largest batch that can be set: what one sync covers of a group.
pub const BATCH_BYTES_MAX: usize = LOG_TURN_BYTES;

/// Records are appended to the log in batches of about this many bytes: far below a batch's limit,
/// and large enough to make its overhead negligible.
pub const LOG_APPEND_BYTES: usize = 4 << 20;

/// A sync covers about this many bytes of each group at most. Others wait for it, and a disk writes so much in
/// some hundredths of a second.
pub const LOG_TURN_BYTES: usize = LOG_APPEND_BYTES;

/// After a step of reclaiming, the log serves writes for this many times as long, so that few of them meet a step.
pub const RECLAIM_PAUSE_FACTOR: u32 = 7;

/// By default, the apply threads are at most as many as the cores, and this many more. So many groups can each apply a long entry
/// without delaying another one. With many more, the core and the log thread would get too little CPU time.
pub const APPLY_THREADS_SPARE: usize = 8;

/// So many idle apply threads stay: one for the next entries, and one for the timers.
pub const APPLY_THREADS_IDLE_MIN: usize = 2;

/// A further apply thread ends when it was idle for this long, so that the allocator reuses its memory.
pub const APPLY_THREAD_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often background work runs after one batch of entries, while more wait. It matches a batch of 16,000 changes; what is left of a
/// larger one follows the next batches.
pub const OVERDUE_STEPS_MAX: usize = 64;

/// A stop saves the counts of a group with so many keys. Counting fewer takes a start less than a second.
pub const SAVED_COUNTS_KEYS_MIN: u64 = 100_000;

/// Steps of garbage collection, and of counting keys, at a time: some milliseconds.
pub const BACKGROUND_STEPS: usize = 512;

/// A batch of entries waits for at most so many times [`BACKGROUND_STEPS`], which separate its new keys from deleted ones.
/// That is enough for a thousand neighbouring keys with dozens of old versions each.
pub const SEPARATING_ROUNDS_MAX: usize = 64;

/// The engine is flushed when it holds this many bytes in memory, or fewer: each store has its own
/// threshold, at least half of this. A flush keeps a disk busy for a moment, and if all stores
/// flushed at once, no quorum would be fast.
pub const FLUSH_BYTES_DEFAULT: u64 = 32 << 20;

/// The largest threshold that can be set: flushes must begin before they are urgent, at three quarters of the write buffer.
pub const FLUSH_BYTES_MAX: u64 = WRITE_BUFFER_BYTES_DEFAULT as u64 / 4 * 3 / FLUSH_TOTAL_FACTOR;

/// The engine is also flushed after this time, which limits what a restart applies again.
pub const FLUSH_INTERVAL: Duration = Duration::from_secs(30);

/// A flush of this many bytes may take long, and gets a thread of its own. Smaller ones run one at a time.
pub const LARGE_FLUSH_BYTES: u64 = 4 << 20;

/// How often the flush thread checks whether to flush.
pub const FLUSH_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// While all engines together hold this many times the threshold of one, the largest ones are flushed, whatever their size.
pub const FLUSH_TOTAL_FACTOR: u64 = 2;

/// The full size of [`Tuning::write_buffer_bytes`](crate::Tuning::write_buffer_bytes): eight flushes.
pub const WRITE_BUFFER_BYTES_DEFAULT: usize = 256 << 20;

/// How long applying waits before it looks again whether a flush has made room: short beside a flush.
pub const FULL_ENGINE_DELAY: Duration = Duration::from_millis(5);

/// The log keeps this many bytes of applied entries for followers that lag: half a minute of a
/// busy group, which is cheaper than a snapshot.
pub const TRAILING_BYTES: usize = 32 << 20;

/// On a small disk, a group's trailing entries take at most this fraction, since the log may be four times as long as those of
/// all groups.
pub const DISK_PER_TRAILING_BYTES: u64 = 128;

/// At most about this many bytes of a group's applied entries stay in memory: seconds of a busy
/// group, so that only followers that really were away cost reads of the disk.
pub const LOG_MEMORY_BYTES: usize = 8 << 20;

/// The maximum number of snapshots that are sent at once. A further one ends one of them.
pub const SNAPSHOT_SESSIONS_MAX: usize = 8;

/// The size of a snapshot's chunks: well below the limit of a frame.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;

/// The pause before a node tries again to publish its own record.
pub const PUBLISH_RETRY_DELAY: Duration = Duration::from_millis(500);

/// How often the readers of all groups are replaced, idle ones too: an old reader keeps the engine
/// from reclaiming what it sees.
pub const READER_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Records of an unused generation that are removed in one batch: some milliseconds of writing.
pub const DROP_RECORDS: usize = 4096;

/// The removal flushes its engine once that holds this many bytes in memory, which the least memory budget allows.
pub const REMOVAL_BYTES_MAX: u64 = 32 << 20;

/// How many generations before and after the one in use are dropped at a start. A crash usually
/// leaves one old and one incomplete generation; more need several crashes in a row.
pub const GENERATIONS_SWEPT: u64 = 4;

/// The maximum number of transactions in progress, reads of several groups included. Each makes a
/// few requests at a time, so this leaves most of [`REQUESTS_IN_FLIGHT_MAX`] to others.
pub const TRANSACTIONS_IN_FLIGHT_MAX: usize = 2 << 10;

/// The writes of a group whose times are kept until their entries are applied: some seconds of a busy group's. The requests in older
/// ones get the times of a later write.
pub const TIMED_WRITES_MAX: usize = 4096;

/// How often the core reviews its groups.
pub const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// A group without readers on this node defers work if it commits this many entries between two reviews. At lower rates, a timer
/// would have to end most deferrals, which costs more than they save.
pub const DEFERRING_ENTRIES_MIN: u64 = 100;

/// A disk counts as stalled after this many reviews without a write. A busy disk can take a second or two for a sync.
pub const STALLED_REVIEWS_MIN: u32 = 4;

/// The pause between two steps of the scrub.
pub const SCRUB_STEP_INTERVAL: Duration = Duration::from_millis(30);

/// How much a step of the scrub reads, in bytes: 700 GiB a day. A sync of the log may wait for it, for about a millisecond.
pub const SCRUB_STEP_BYTES: u64 = 256 << 10;
