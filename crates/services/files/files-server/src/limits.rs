//! The limits of a node's work on files, each with its reason. Those of names and objects are in [`synod_files_rules::limits`].

pub use synod_files_rules::limits::*;

use std::time::Duration;

/// How long a request waits for a leader, for members or for memory. It outlasts a few elections, and clients retry after it.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time from the start of one step of a recursive deletion until the next one has its state. A gateway that has
/// slept for longer gives up: its client, which waits a minute, may have retried elsewhere and filled the directory again.
pub const REMOVAL_GAP_MAX: Duration = Duration::from_secs(30);

/// How long deleted objects stay readable by default, for downloads that have begun.
pub const KEEP_DELETED_DEFAULT: Duration = Duration::from_secs(3600);

/// The same at most while a member is short of space.
pub const KEEP_DELETED_WHEN_FULL: Duration = Duration::from_secs(60);

/// The longest retention of object lock by default: ten years, a common period for business records. A lock that was set by
/// mistake keeps its space until it ends.
pub const RETENTION_MAX_DEFAULT: Duration = Duration::from_secs(3660 * 24 * 3600);

/// The least space that a store leaves free by default, in bytes, for the log and the engines. All disks fill alike, so without
/// it all nodes would stop at once.
pub const RESERVE_BYTES_MIN: u64 = 4 << 30;

/// The share of a large disk that a store leaves free by default, as a divisor: 5%.
pub const RESERVE_DIVISOR: u64 = 20;

/// The free space of a disk below which it takes no contents of files, unless the operator sets another.
#[must_use]
pub fn default_reserve_bytes(space: synod_storage::Space) -> u64 {
    RESERVE_BYTES_MIN.max(space.total_bytes / RESERVE_DIVISOR)
}

/// The same for a disk that has only chunks: 1%, and at least 64 MiB. Freeing chunks needs a little space, too.
pub(crate) fn dedicated_reserve_bytes(space: synod_storage::Space) -> u64 {
    (space.total_bytes / 100).max(64 << 20)
}

/// The number of disks of a member. Each has a thread, an index and some fifty file descriptors.
pub const DISKS_MAX: usize = 64;

/// The length of the path of a disk, in bytes. Linux allows 4,096 for it and the name of a segment together.
pub(crate) const DISK_PATH_BYTES_MAX: usize = 1024;

/// How long one operation may take before requests avoid its disk. A busy hard disk syncs within a second.
pub(crate) const DISK_STALLED_SECONDS: u64 = 5;

/// How long it may take before the disk counts as failed. Linux resets a drive after 30 seconds, which may help.
pub(crate) const DISK_FAILED_SECONDS: u64 = 60;

/// How often a disk's space is measured, and how often one that is out of service is looked for.
pub(crate) const DISK_PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// The longest rest of a disk that fails again and again. Each return costs two walks.
pub(crate) const DISK_REST_MAX: Duration = Duration::from_secs(600);

/// The number of chunks that move between disks at once, so that they share their syncs.
pub(crate) const MOVING_CHUNKS_MAX: usize = 32;

/// The number of chunks that leave a disk with one flush of its index.
pub(crate) const MOVED_CHUNKS_MAX: usize = 256;

/// The size of the pieces of a file whose length is not known, in bytes. Each has its own row, so a large file is spread.
pub const STREAM_PIECE_BYTES: u64 = 1 << 30;

/// The number of downloads for each 2 GiB of a node's memory budget. Each holds a few hundred KiB.
pub const DOWNLOADS_MAX: usize = 512;

/// The number of clients that listen to events, likewise. Each holds about 100 KiB, and reads every change of its buckets.
pub const LISTENERS_MAX: usize = 256;

/// How long a listener that has read all events waits at least. On a busy node, one read then has many.
pub(crate) const LISTENER_PAUSE: Duration = Duration::from_millis(20);

/// How often a listener confirms that its node still learns of all changes.
pub(crate) const LISTENER_CONFIRM_INTERVAL: Duration = Duration::from_secs(5);

/// The number of pages of listings that it reads at a time, likewise. Each takes some MiB if its names are long.
pub const LISTINGS_MAX: usize = 16;

/// The memory of the chunks on their way to the stores, in bytes. It covers the time of a sync at the speed of a fast network.
pub(crate) const SENDING_BYTES_MAX: usize = 32 << 20;

/// The memory of the chunks that other nodes have sent to this store, in bytes, for the same reason. Like the one before and the
/// one after, it grows with a budget above 2 GiB, so that several disks have work.
pub(crate) const RECEIVING_BYTES_MAX: usize = 24 << 20;

/// The memory of the chunks that a store fetches, in bytes. Clients keep most of the disk.
pub(crate) const FETCHING_BYTES_MAX: usize = 16 << 20;

/// The number of threads that read the chunks of one disk: the queue depth at which an SSD is fast.
pub(crate) const READING_THREADS_MAX: usize = 16;

/// The number of requests that one stream from another node may have open. It bounds the memory of their responses.
pub(crate) const STREAM_REQUESTS_MAX: usize = 64;

/// The delay before a request is tried again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(50);

/// How long a store may take for a request. One that takes longer counts as unreachable.
pub(crate) const STORE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a request waits for a store that it does not need: the last copy of a write, or the first choice of a read.
pub(crate) const SLOW_TIMEOUT: Duration = Duration::from_secs(2);

/// How long requests do not wait for a store after it was slow.
pub(crate) const SLOW_PENALTY: Duration = Duration::from_secs(10);

/// How often a gateway asks the stores whether they accept chunks, while it has requests.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a request waits for that, if the last responses are much older.
pub(crate) const PROBE_WAIT: Duration = Duration::from_millis(300);

/// How long a gateway gives one writer to new uploads. The chunks of a failed upload are freed when its writer ends.
pub(crate) const WRITER_AGE_MAX: Duration = Duration::from_secs(60);

/// How long a gateway keeps a writer that no upload uses. A new one costs two entries.
pub(crate) const WRITER_IDLE_MAX: Duration = Duration::from_secs(5);

/// How often a lease is renewed: several times within its time to live.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// How often a job looks at the tags of its inputs, if a policy depends on them. Each time, it reads the record of every input.
pub(crate) const GRANTED_TAGS_INTERVAL: Duration = Duration::from_secs(10);

/// How often background work looks for something to do.
pub(crate) const TICK: Duration = Duration::from_millis(500);

/// How often the leader looks for pieces to delete. They wait for a minute at least.
pub(crate) const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

/// The pause between two entries that delete pieces. Other groups get the thread that applies entries meanwhile.
pub(crate) const COLLECT_PAUSE: Duration = Duration::from_millis(20);

/// How often the leader saves the sizes of buckets. Metrics are this old, and another node has this much history to follow.
pub(crate) const TALLY_INTERVAL: Duration = Duration::from_secs(5);

/// The number of entries in each such interval that index what an older release has shared. Each looks at up to 1,000 versions.
pub(crate) const INDEXING_STEPS_MAX: usize = 10;

/// The number of records that a request counts itself if the leader has saved no sizes yet. That takes some milliseconds.
pub(crate) const COUNTED_IN_REQUEST_MAX: u64 = 10_000;

/// After how many days without a new part an upload is aborted by default. A client can still resume it after a long weekend.
pub const UPLOAD_EXPIRY_DAYS_DEFAULT: u32 = 7;

/// The least time between two sweeps of the lifecycle rules.
pub(crate) const SWEEP_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The next sweep waits this many times as long as the last one has read in vain, so that costs 0.1% of a thread.
pub(crate) const SWEEP_REST_FACTOR: u32 = 1000;

/// The longest time between two sweeps. Rules count in days.
pub(crate) const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(6 * 3600);

/// The number of versions or uploads that one entry expires. Puts wait while it is applied.
pub(crate) const EXPIRED_PER_ENTRY_MAX: usize = 16;

/// An entry that expires objects is followed by a pause this many times as long as it took. Clients keep the rest of the time.
pub(crate) const EXPIRY_REST_FACTOR: u32 = 4;

/// The number of objects that one request brings back at once, so that they share their syncs.
pub(crate) const UNDELETES_AT_ONCE_MAX: usize = 16;

/// How often a store compares all its chunks with the pieces, besides following their changes.
pub(crate) const WALK_INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// The number of pieces that a store remembers to look at, about 100 bytes each. Beyond it, the store walks again.
pub(crate) const QUEUED_PIECES_MAX: usize = 100_000;

/// The number of queued pieces that are compared after one confirmed read.
pub(crate) const EXAMINED_PIECES_MAX: usize = 128;

/// When a store first looks at a piece that has changed: its last copy has arrived by then.
pub(crate) const EXAMINE_DELAY_MIN: Duration = Duration::from_secs(3);

/// The longest backoff for a piece that is not in order yet.
pub(crate) const EXAMINE_DELAY_MAX: Duration = Duration::from_secs(20);

/// How long a store may take to tell whether it is complete. It is part of a report, for which others wait half a second.
pub(crate) const FACTS_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a report waits for the chunks of the newest pieces. A put is committed before its last copy arrives.
pub(crate) const LAST_COPY_GRACE: Duration = Duration::from_millis(100);

/// The number of such pieces that a report looks at again. A store that awaits more is behind anyway.
pub(crate) const RECHECKED_PIECES_MAX: usize = 1024;

/// How often a store checks that its segments still exist, which takes a few system calls for each.
pub(crate) const SURVEY_INTERVAL_MIN: Duration = Duration::from_secs(2);

/// A large store rests this many times as long as that check took, so it costs 1% of a thread.
pub(crate) const SURVEY_REST_FACTOR: u32 = 100;

/// How often a store logs why it cannot repair chunks. The cause is usually the same for thousands.
pub(crate) const REPAIR_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// How often a store reads and verifies each chunk.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(14 * 24 * 3600);

/// How long a member stays ready to leave after the last attempt to remove it.
pub const LEAVING_TIMEOUT: Duration = Duration::from_secs(600);

/// The number of small objects that a restore puts at once, so that they share their syncs.
pub(crate) const RESTORE_PUTS_MAX: usize = 32;

/// The size of such an object, in bytes. It is in memory meanwhile.
pub(crate) const RESTORE_BUFFERED_BYTES_MAX: u64 = 1 << 20;

/// The memory in which a restore remembers the owners of saved blobs, in bytes: about 250,000 objects. Beyond it, the restore forgets
/// them. The versions of one name then still share their bytes, but those of a renamed object do not.
pub(crate) const RESTORE_OWNERS_BYTES_MAX: usize = 64 << 20;

/// After so many records a restore waits for its puts and records its position, from which it continues after an interruption.
pub(crate) const RESTORE_CHECKPOINT_RECORDS: usize = 1000;

/// The same after so many bytes.
pub(crate) const RESTORE_CHECKPOINT_BYTES: u64 = 64 << 20;

/// How often the principals of all policies are compared with the roles and access keys. It takes up to a second.
pub(crate) const PRINCIPALS_INTERVAL: Duration = Duration::from_secs(30);

/// The stored size of the lifecycle rules that a node keeps parsed: enough for a few rules in each of thousands of buckets.
pub(crate) const CACHED_RULES_BYTES_MAX: usize = 4 << 20;

/// What a bucket counts towards that beside its rules: about its name and its slot in the map.
pub(crate) const CACHED_RULES_OVERHEAD_BYTES: usize = 256;
