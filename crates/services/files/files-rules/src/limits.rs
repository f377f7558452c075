//! The limits of names, objects and entries, each with its reason.

pub use synod_contract::files::{
    BUCKET_BYTES_MAX, KEY_BYTES_MAX, PART_BYTES_MIN, PARTS_MAX, PIECE_BYTES_MAX, REPORTED_NAMES_MAX,
};

/// The number of buckets of a cluster, as in S3. They are listed in one response.
pub const BUCKETS_MAX: u64 = 10_000;

/// The number of objects in a directory that is renamed. One entry moves them all, and delays other groups meanwhile.
pub const RENAMED_OBJECTS_MAX: u64 = 10_000;

/// The number of uploads that the entry which deletes their bucket aborts. It takes about as long as the largest rename.
pub const ABORTED_UPLOADS_MAX: usize = 10_000;

/// How long the receipt of a rename or deletion is found at least, in milliseconds. Clients fail over within seconds.
pub(crate) const RECEIPT_MS: u64 = 60_000;

/// The same for a change of a definition. A job that loses its leader repeats its statements, possibly hours later.
pub(crate) const DEFINITION_RECEIPT_MS: u64 = 24 * 3_600_000;

/// The same for the replacement of an output, which a job must not repeat after it has lost its leader.
pub(crate) const OUTPUT_RECEIPT_MS: u64 = DAY_MS;

/// The number of objects that the replacement of an output writes, and the number that it takes away. Its entry names each of them.
pub const REPLACED_OBJECTS_MAX: usize = 1000;

/// The number of a name's earlier records among which a job looks for its input. Reading them takes a few milliseconds.
pub(crate) const FORMER_RECORDS_MAX: usize = 1000;

/// The number of tables and views of a cluster. They are listed in one response.
pub const DEFINITIONS_MAX: u64 = 10_000;

/// The number of tables and views that one statement or transaction changes, which one entry does.
pub const CHANGED_DEFINITIONS_MAX: usize = ENTRY_KEYS_MAX;

/// The longest name of a table or view, in bytes, as in Hive.
pub const DEFINITION_NAME_BYTES_MAX: usize = 256;

/// The longest statement that defines a table or view, in bytes: about 2,000 columns. Every member stores it.
pub const DEFINITION_BYTES_MAX: usize = 64 << 10;

/// The size of the names and values of an object's headers, in bytes. S3 allows 2 KiB of user metadata in a request head of 8 KiB.
pub const HEADERS_BYTES_MAX: usize = 8 << 10;

/// The size of a bucket's CORS configuration, in bytes, as in S3.
pub const CORS_BYTES_MAX: usize = 64 << 10;

/// The size of a bucket's policy, in bytes, as in S3. Every request for the bucket reads it.
pub const POLICY_BYTES_MAX: usize = 20 << 10;

/// The size of a bucket's lifecycle rules as they are stored, in bytes: 1,000 rules with long prefixes. One entry carries them.
pub const LIFECYCLE_BYTES_MAX: usize = 1 << 20;

/// The number of versions or uploads that one step of a sweep expires. Each changes up to four keys.
pub(crate) const EXPIRED_PER_STEP_MAX: usize = ENTRY_KEYS_MAX / 4;

/// The number of objects in a directory with versions that is renamed. Its entry names each of them.
pub const RENAMED_VERSIONS_MAX: u64 = 1000;

/// The size of an entry that names many objects, in bytes. The log takes 2 MiB.
pub const ENTRY_BYTES_MAX: usize = 3 << 19;

/// The number of revisions whose events are in memory at a time while sizes are brought up to date.
pub(crate) const FOLLOWED_REVISIONS_MAX: i64 = 16;

/// The largest file that every append copies, in bytes, unless a version keeps the old copy. So small appends to a small file do not give it thousands of pieces.
pub(crate) const APPEND_COPY_BYTES_MAX: u64 = 256 << 10;

/// The number of pieces from which on an append copies a file. Every append writes the record, with up to 7 bytes for each.
pub(crate) const APPEND_PIECES_MAX: u16 = 1000;

/// The largest file that is copied for that reason, in bytes. The client waits for the copy.
pub(crate) const APPEND_TIDY_BYTES_MAX: u64 = 1 << 30;

/// The number of files that one concatenation takes up. Its entry deletes each of them.
pub const CONCAT_SOURCES_MAX: usize = 1000;

/// The length of a day, in milliseconds.
pub const DAY_MS: u64 = 24 * 3_600_000;

/// The largest object that is stored with its metadata, in bytes. Every member stores those, in both log and tables.
pub const INLINE_BYTES_MAX: usize = 4 << 10;

/// The number of results of one page of a listing, as in S3.
pub const PAGE_RESULTS_MAX: usize = 1000;

/// The number of keys that one entry changes. All groups share the thread that applies entries, and this takes it a few
/// milliseconds. Only the rename of a directory, the deletion of a bucket and a stream of hundreds of pieces change more.
pub const ENTRY_KEYS_MAX: usize = 500;

/// The time to live of the lease of a writer or a backup, in seconds. It outlasts several elections, and the chunks of a
/// gateway that died are freed soon after it.
pub const LEASE_TTL_SECONDS: i64 = 60;

/// The number of chunks that a store compares with the pieces at a time. It bounds the memory of a walk.
pub const COMPARED_CHUNKS_MAX: usize = 2048;

/// The size of the keys and values that are read at a time, in bytes.
pub const PAGE_BYTES_MAX: usize = 1 << 20;

/// The largest read from a store, in bytes. Other responses wait behind it for a millisecond on a fast network.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The number of chunks that a store fetches at once. Small ones share their syncs.
pub(crate) const FETCHING_CHUNKS_MAX: usize = 32;

/// The number of chunks of one upload that wait for their quorum, so that one upload does not take all memory.
pub(crate) const SENDING_CHUNKS_MAX: usize = 4;
