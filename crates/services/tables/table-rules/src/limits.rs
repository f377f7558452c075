//! Limits and timeouts of tables.

use std::time::Duration;

/// DynamoDB's default quota. The catalog's leader measures all tables in one request to each group.
pub const TABLES_MAX: u64 = 2500;

/// The stored size of the records of one kind that a node keeps decoded: those of a thousand tables with a few indexes.
pub const CACHED_RECORD_BYTES_MAX: usize = 256 << 10;

/// The values of a partition key and of a sort key, as in DynamoDB.
pub const KEY_BYTES_MAX: [usize; 2] = [2048, 1024];

/// The name of a table, an index or a key attribute, as in DynamoDB.
pub const NAME_BYTES_MAX: usize = 255;

/// As in DynamoDB.
pub const LOCAL_INDEXES_MAX: usize = 5;

/// As in DynamoDB.
pub const GLOBAL_INDEXES_MAX: usize = 20;

/// The attributes that the indexes of a table include by name, as in DynamoDB.
pub const INCLUDED_ATTRIBUTES_MAX: usize = 100;

/// The size of those that an index entry holds. All indexes of a transaction's items together then add at most 2 MiB to its commit.
pub const INCLUDED_BYTES_MAX: usize = 1 << 10;

/// So many tables are created in one group, while that is small, so that their transactions have one phase.
pub const TABLES_TOGETHER_MAX: usize = 64;

/// The cluster gets another table group once each has so many times the size at which tables are spread: 20 GiB by default. A member
/// copies such a replica in minutes.
pub const GROUP_SIZE_FACTOR: u64 = 80;

/// The items of a transaction, as in DynamoDB.
pub const TRANSACTION_ITEMS_MAX: usize = 100;

/// The size of the items of a transaction, as in DynamoDB.
pub const TRANSACTION_BYTES_MAX: usize = 4 << 20;

/// How long a transaction's token is remembered at least, as in DynamoDB.
pub const TOKEN_LIFETIME_MS: u64 = 600_000;

/// A transaction with a token is not evaluated later than this after its call began: the record of its retry may be gone. The
/// rest of [`TOKEN_LIFETIME_MS`] allows for differences between clocks.
pub const TOKEN_AGE_MS_MAX: u64 = TOKEN_LIFETIME_MS / 2;

/// An item whose expiry is further in the past is kept, as in DynamoDB: its number is probably no time.
pub const EXPIRED_SECONDS_MAX: u64 = 5 * 365 * 86_400;

/// The size at which a page of a query or scan ends, as in DynamoDB.
pub const PAGE_BYTES_MAX: usize = 1 << 20;

/// A page of an index also ends once it has read this much of the items that its entries point to.
pub const PAGE_READ_BYTES_MAX: usize = 32 << 20;

/// The keys that a host visits for one request. That takes some ten milliseconds.
pub const ROWS_MAX: usize = 8192;

/// The size from which on an entry takes no further writes. The last one may add a whole transaction.
pub const ENTRY_BYTES_MAX: usize = 1 << 20;

/// The keys of one step of background work. Clients' writes wait behind its entry, for about a millisecond.
pub const STEP_KEYS_MAX: usize = 256;

/// The size at which such a step ends.
pub const STEP_BYTES_MAX: usize = 256 << 10;

/// How long a node holds a request through elections, moves and conflicts. It outlasts the pause of a backup whose node has died.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The first backoff of a request: about as long as a conflicting entry takes.
pub const BACKOFF_MIN: Duration = Duration::from_millis(1);

/// The longest backoff of a request. Each is half as long again as the one before.
pub const BACKOFF_MAX: Duration = Duration::from_millis(50);

/// After this long, the source of a move accepts writes again. A hand-over takes milliseconds, or an election.
pub const FREEZE_TIMEOUT: Duration = Duration::from_secs(2);

/// The moves of all tables at one time. Each keeps two groups busy.
pub const MOVES_MAX: usize = 4;

/// About so much moves before a hand-over. It bounds the second copy on disk, and what a restart repeats.
pub const MOVE_BYTES_MAX: u64 = 1 << 30;
