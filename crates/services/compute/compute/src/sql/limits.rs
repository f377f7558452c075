//! The limits of SQL, each with its reason. `synod-files-rules` has those of stored definitions.

/// The number of operators and keywords that an expression or a query may chain. Each nests the syntax tree one level deeper,
/// and the engine walks it recursively. Lists, such as that of `IN`, are not chains.
pub(super) const CHAINED_OPERATORS_MAX: usize = 4096;

/// How deep the left side of `^`, `#` or `IS DISTINCT FROM` may be nested. The parser copies it, also on a client's small stack.
pub(super) const COPIED_DEPTH_MAX: usize = 256;

/// How often the parser may read an operand in any statement, beside [`PARSER_STEPS_PER_TOKEN`]. It tries several readings.
pub(super) const PARSER_STEPS_BASE: usize = 10_000;

/// The same for each token of the statement.
pub(super) const PARSER_STEPS_PER_TOKEN: usize = 16;

/// How deep views may be nested, as in SQL Server.
pub(super) const VIEW_DEPTH_MAX: usize = 32;

/// The largest batch that a user who is no administrator may set, in rows. Operators allocate batches outside the memory limit.
pub(super) const BATCH_ROWS_MAX: usize = 65_536;

/// The memory at which a Parquet writer ends its row group, in bytes. Every task has one, outside the memory limit.
pub(super) const ROW_GROUP_BYTES_MAX: usize = 64 << 20;

/// The number of distinct values that a Bloom filter may be sized for: ten times the rows of a row group.
pub(super) const BLOOM_FILTER_VALUES_MAX: f64 = 1e7;

/// The lowest false positive rate of a Bloom filter. With [`BLOOM_FILTER_VALUES_MAX`], a filter then has 32 MiB.
pub(super) const BLOOM_FILTER_RATE_MIN: f64 = 1e-4;

/// The highest level of xz. Higher ones take hundreds of MiB for each file.
pub(super) const XZ_LEVEL_MAX: u32 = 6;

/// The highest level of Zstandard, for the same reason.
pub(super) const ZSTD_LEVEL_MAX: u32 = 19;

/// How many bytes of Parquet take as long to query as one of CSV or JSON, of which every column must be parsed.
pub(super) const TEXT_COST_FACTOR: u64 = 16;

/// The values of a row that is compared with another. Each nests the condition two levels deeper.
pub(super) const ROW_VALUES_MAX: usize = 256;

/// The steps of all recursions in a query of the catalog. Types refer to each other three deep.
pub(super) const RECURSION_STEPS_MAX: usize = 100;

/// The ranges of keys that a scan of items reads in place of the whole table. Each takes a request, as a page of a full scan does.
pub(super) const KEY_RANGES_MAX: usize = 10_000;

/// The size of those ranges, in bytes. Every task gets all of them.
pub(super) const KEY_RANGE_BYTES_MAX: usize = 1 << 20;
