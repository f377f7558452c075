//! The limits of reading tables.

/// The files that decide a table's columns, spread evenly over their sorted list. Others are opened only if a query needs them.
pub(super) const SAMPLE_FILES_MAX: usize = 32;

/// The text that decides a table's types, of all sampled files together: tens of milliseconds of the leader's time.
pub(super) const SAMPLE_BYTES_MAX: u64 = 2 << 20;

/// The least text that is examined of each file, and the text examined at the start of each split.
pub(super) const WINDOW_BYTES: usize = 64 << 10;

/// The text that a reader decodes at a time, and that decides a file's encoding and quotes.
pub(super) const BLOCK_BYTES: usize = 512 << 10;

/// The files that the leader examines at a time. Each holds about a megabyte.
pub(super) const OPEN_FILES_MAX: usize = 16;

/// One row of CSV or one JSON object. Without a limit, a quote that is never closed would load the rest of a file into memory.
pub(super) const RECORD_BYTES_MAX: usize = 64 << 20;

/// As many as a spreadsheet has.
pub(super) const COLUMNS_MAX: usize = 16_384;

/// The values in one batch, which bounds the memory for tables with many columns.
pub(super) const BATCH_CELLS_MAX: usize = 1 << 20;

/// The rows above a header that are recognized as a title. The option `skip` has no limit.
pub(super) const TITLE_ROWS_MAX: usize = 30;

/// The keys of a nested JSON object that becomes a struct. One with more uses keys as data, and stays JSON text.
pub(super) const STRUCT_FIELDS_MAX: usize = 1_000;

/// Deeper JSON stays text. Plans are Protocol Buffers, whose decoder allows 100 levels, and a level of a type takes three.
pub(super) const NESTING_MAX: usize = 10;

/// The characters of a value that a message quotes.
pub(super) const QUOTED_CHARS_MAX: usize = 40;

/// The columns that a message lists.
pub(super) const LISTED_COLUMNS_MAX: usize = 8;

/// One file of the log of a Spark stream. It has about 300 bytes for each of the files that a query can read.
pub(super) const STREAM_LOG_BYTES_MAX: u64 = 64 << 20;
