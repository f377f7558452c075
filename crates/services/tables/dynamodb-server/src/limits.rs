//! The limits of the protocol. Those without another reason are DynamoDB's.

/// The body of a request about items, and the items in the response to a batch.
pub(crate) const BATCH_BYTES_MAX: usize = 16 << 20;

/// The body of a request about a table: ten times what all indexes and tags need.
pub(crate) const DEFINITION_BYTES_MAX: usize = 1 << 20;

/// The keys of a batch.
pub(crate) const BATCH_READS_MAX: usize = 100;

/// The writes of a batch.
pub(crate) const BATCH_WRITES_MAX: usize = 25;

/// The segments of a scan.
pub(crate) const SEGMENTS_MAX: u32 = 1_000_000;

/// The names in one response to `ListTables` or `ListStreams`.
pub(crate) const LISTED_MAX: usize = 100;

/// The records in one response to `GetRecords`.
pub(crate) const STREAM_RECORDS_MAX: u32 = 1000;

/// The period of point-in-time recovery.
pub(crate) const RECOVERY_DAYS_MAX: u64 = 35;

/// The id of a key in Amazon's KMS.
pub(crate) const KEY_ID_BYTES_MAX: usize = 2048;

/// The characters of a `ClientRequestToken`.
pub(crate) const TOKEN_CHARS_MAX: usize = 36;

/// The tags of a table.
pub(crate) const TAGS_MAX: usize = 50;

/// The characters of a tag's key, and of its value.
pub(crate) const TAG_CHARS_MAX: (usize, usize) = (128, 256);

/// A parsed request takes up to about so many times the memory of its text, if that consists of tiny values.
pub(crate) const PARSED_FACTOR: usize = 8;

/// A read has each item so many times in memory: stored, decoded, and as text.
pub(crate) const ITEM_COPIES: usize = 3;

/// The characters of an error's text, which may quote the request.
pub(crate) const MESSAGE_CHARS_MAX: usize = 3000;
