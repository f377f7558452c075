//! Time limits and retry bounds, with their reasons.

use std::time::Duration;

/// How long a resolver leaves an undecided transaction to its coordinator, and so how long the intents of a dead one block a
/// request. A commit takes milliseconds, or an election; etcd's clients give up after five seconds.
pub const TRANSACTION_LEASE: Duration = Duration::from_secs(2);

/// A request to the host without an answer after this long counts as lost. Longer than an election, so that most
/// proposals that meet one still get their answer.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// How often an idempotent request is tried. With the backoff between tries this outlasts an
/// election, even if every try is refused at once.
pub const CALL_TRIES_MAX: u32 = 8;

/// No try of an idempotent request begins later than this after the first: two tries of a group that is silent.
pub const CALL_RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// Backoff before the first retry of a request, about the duration of a proposal. It doubles
/// each time, and a random part of up to the same length is added.
pub const CALL_BACKOFF_MIN: Duration = Duration::from_millis(20);

/// The longest backoff before a request is retried, without the random part.
pub const CALL_BACKOFF_MAX: Duration = Duration::from_millis(640);

/// How often a commit or a read is attempted if it meets intents, pauses or unreachable groups. After so many
/// failures in a row there is too much contention, and the client should know.
pub const ATTEMPTS_MAX: u32 = 48;

/// No attempt begins later than this after the first: enough to outwait the pause of a node that died.
pub const TRANSACTION_RETRY_TIMEOUT: Duration = Duration::from_secs(8);

/// Backoff before the second attempt, and before a resolver looks again: about the duration of a commit, since most
/// transactions that are in the way are just ending. It doubles each time, and a random part is added.
pub const ATTEMPT_BACKOFF_MIN: Duration = Duration::from_millis(2);

/// The longest such backoff, without the random part.
pub const ATTEMPT_BACKOFF_MAX: Duration = Duration::from_millis(160);

/// A resolver gives up after this long: the lease and a few elections.
pub const RESOLVE_TIMEOUT: Duration = Duration::from_secs(8);

/// How often a read of several groups is tried before it guards its keys, which costs entries.
pub const READ_TRIES_UNGUARDED: u32 = 2;

/// How many bytes of keys and values a read returns from one group. They travel in one message between nodes.
pub const READ_BYTES_MAX: usize = 8 << 20;

/// The size of the keys and values at which a page of a scan ends, in bytes. A thread of the node reads it in milliseconds.
pub const SCAN_PAGE_BYTES_MAX: usize = 512 << 10;

/// The number of keys in a page of a scan, for the same reason.
pub const SCAN_PAGE_KEYS_MAX: u64 = 4096;

/// How often the leader of a group looks for what transactions have left. Intents that it sees twice get a resolver.
pub const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

/// How long a decision is kept at least, so that a coordinator whose answer was lost in an election can still learn it.
pub const DECISION_RETENTION: Duration = Duration::from_secs(5);

/// After this long, the leader of a group ends a pause. It lasts milliseconds, or a lease if a coordinator has died.
pub const PAUSE_LEASE: Duration = Duration::from_secs(5);

/// How long the leader waits before it tries again to remove something.
pub const SWEEP_RETRY_DELAY: Duration = Duration::from_secs(3);

/// How many decisions one entry removes: 64 KiB, and some milliseconds of applying.
pub const FORGET_BATCH_MAX: usize = 4096;
