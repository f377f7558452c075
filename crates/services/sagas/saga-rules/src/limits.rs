//! The limits and default times of transactions.

/// The length of a gid or a branch id. dtm's tables, and those of its barriers, have columns of this size.
pub const ID_BYTES_MAX: usize = 128;

/// The steps of a transaction. Every result rewrites a few bytes for each of them; dtm's clients stop at 99 branches.
pub const STEPS_MAX: usize = 1000;

/// The size of a transaction with its URLs and payloads, which is read for every call.
pub const DEFINITION_BYTES_MAX: usize = 1 << 20;

/// The stored part of an error or a reason: enough for a status and a service's message.
pub const TEXT_BYTES_MAX: usize = 400;

/// The longest timeout, interval or delay: ten years. It keeps times from overflowing.
pub const SECONDS_MAX: u32 = 10 * 365 * 86_400;

/// The longest `request_timeout`. A call occupies one of its service's connections meanwhile.
pub const REQUEST_TIMEOUT_SECONDS_MAX: u32 = 600;

/// How long a service has to respond, unless the transaction sets `request_timeout`.
pub const REQUEST_TIMEOUT_SECONDS: u32 = 10;

/// How long a transaction may stay prepared, unless it sets `timeout_to_fail`. dtm's default.
pub const PREPARED_SECONDS: u32 = 35;

/// The first backoff, unless the transaction sets `retry_interval`. A service that restarts is back by then.
pub const BACKOFF_SECONDS: u32 = 1;

/// The longest backoff after an error, unless `retry_interval` is longer. It bounds the delay after a long outage.
pub const BACKOFF_SECONDS_MAX: u32 = 300;

/// The longest default interval for a service that responds "not yet". dtm's default.
pub const POLL_SECONDS_MAX: u32 = 10;

/// The calls to one service at a time, so that a backlog does not overload a service that has just recovered.
pub const SERVICE_CALLS_MAX: usize = 128;

/// A call that has had no result for this long counts as stuck. Restarts and deployments of services take less.
pub const STUCK_MILLISECONDS: u64 = 60_000;

/// How often the leader looks again at a timeout that is due while the time is in doubt.
pub(crate) const PAUSED_TIMEOUT_MILLISECONDS: u64 = 5000;

/// If the time goes back by more than this, retries are scheduled again. The members' times differ by less.
pub const JUMP_MILLISECONDS: u64 = 60_000;
