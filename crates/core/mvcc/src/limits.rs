//! Limits that are part of the key space's rules. They are the same on every replica, and never
//! change.
//!
//! Limits of one node (memory, batches, queues) are beside what they bound.

pub use synod_lock::KEY_BYTES_MAX;

/// The deepest nesting of a transaction, the outermost counted as 1. It bounds recursion. Clients
/// cannot reach it, since their messages may nest 100 levels, two per transaction.
pub const TXN_DEPTH_MAX: usize = 64;

/// The shortest time to live of a lease, in seconds. A shorter one is raised to it, as in etcd.
pub const LEASE_TTL_SECONDS_MIN: i64 = 2;

/// The longest linger time of a lease, in seconds: a waiter for a lock waits that much longer if
/// the holder died.
pub const LEASE_LINGER_SECONDS_MAX: u32 = 60;

/// Once an expiry has deleted this many keys, it leaves its other leases to the next one, so that
/// an entry is a batch of bounded size. The keys of one lease are deleted together, however many
/// they are.
pub const EXPIRE_KEYS_MAX: usize = 10_000;

/// The longest time to live of a lease, in seconds, as in etcd. The API layer refuses longer ones.
pub const LEASE_TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// How many pauses of transactions a group may have at a time. Every prepare reads them. Each backup and each contended
/// read has one for some milliseconds.
pub const PAUSES_MAX: usize = 64;
