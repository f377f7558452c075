//! The limits of the client port, each with its reason. [`Limits`] has those that an operator may set.

use std::time::Duration;
use synod_frontend::limits::STREAM_WINDOW_BYTES;
use synod_mvcc::LEASE_TTL_SECONDS_MIN;

/// The size limit of a request, in bytes. Larger commands would delay the heartbeats and the
/// commands of other clients, which share the log. etcd's default.
pub const REQUEST_BYTES_MAX: usize = 1536 * 1024;

/// How much larger than [`REQUEST_BYTES_MAX`] a message on the wire may be, in bytes. So a request
/// slightly over the limit gets etcd's error, not that of the transport. etcd's value.
pub const REQUEST_OVERHEAD_BYTES: usize = 512 * 1024;

const _: () = assert!(REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES <= STREAM_WINDOW_BYTES as usize);

/// How many operations, or compares, one transaction may have. A transaction is applied at once,
/// and all other commands wait for it. etcd's default.
pub const TXN_OPERATIONS_MAX: usize = 128;

/// How many random ids are tried for a lease. Ids have 63 random bits: a second try is very
/// unlikely, and if all are taken, the source of randomness is broken.
pub const LEASE_ID_DRAWS_MAX: usize = 3;

/// The leases of a key space, for each 2 GiB of the memory budget. Every replica keeps each in memory, and the leader again.
pub const LEASES_MAX: usize = 1 << 20;

/// How many reads of more than one key run at a time. Each holds its whole answer in memory.
pub const CONCURRENT_SCANS_MAX: usize = 16;

/// How many backups, and snapshots in etcd's format, are written or sent at a time. Each has a thread;
/// a snapshot also has a temporary copy of all keys, and about 100 MB of memory while it is written.
/// Two leave room for a second backup beside one whose client is slow.
pub const CONCURRENT_SNAPSHOTS_MAX: usize = 2;

/// How long a client may take no part of a snapshot, which is 32 KB, before the snapshot ends with an
/// error. Clients write what they get to a disk or to another network, which may stall for seconds.
pub const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a stream whose client demands a leader stays open without one: three of etcd's default
/// election timeouts, as in etcd.
pub const LEADERLESS_GRACE: Duration = Duration::from_secs(3);

/// How often a stream that waits for the first leader of a starting member checks for it. An
/// election takes longer.
pub const FIRST_LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// How long a request waits for the intents of cross-group transactions. If the coordinator died,
/// an intent can be resolved soon after the transaction's lease (three seconds) has ended, and
/// clients usually wait five seconds for a write.
pub const INTENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before an intent is resolved again that could not be resolved because the group that
/// decides had no leader. It allows a few attempts within an election.
pub const RESOLVE_RETRY_DELAY: Duration = Duration::from_millis(50);

/// How many calls may wait for locks on one member. Each costs a stream, a task and a few hundred
/// bytes. Only the waiters of a lock wake up for deletions from its queue, so many locks cost no
/// more than few.
pub const LOCK_WAITERS_MAX: usize = 65_536;

/// How long a list of key spaces waits for the newest state of group 0, before it shows what the member knows.
pub const LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How much longer than the period of a diagnosis a service may take. It is less than what callers allow a member for its measurements.
pub const EXAMINATION_GRACE: Duration = Duration::from_secs(3);

/// How often a member looks whether it leads a group. It adds to the pause of a leader's task after an election.
pub const LEADERSHIP_INTERVAL: Duration = Duration::from_millis(100);

/// The limits that an operator may set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// See [`REQUEST_BYTES_MAX`].
    pub request_bytes_max: usize,
    /// See [`TXN_OPERATIONS_MAX`].
    pub txn_operations_max: usize,
    /// See [`LEADERLESS_GRACE`].
    pub leaderless_grace: Duration,
    /// The shortest time to live of a lease that this member grants, in seconds. The key space
    /// itself has a minimum, too.
    pub lease_ttl_seconds_min: i64,
    /// How often an idle watcher that requests progress notifications gets one. Up to a tenth is
    /// added per stream, so that streams opened together do not send together.
    pub watch_progress_interval: Duration,
    /// See [`INTENT_TIMEOUT`].
    pub intent_timeout: Duration,
    /// See [`LOCK_WAITERS_MAX`].
    pub lock_waiters_max: usize,
    /// See [`SNAPSHOT_STALL_TIMEOUT`].
    pub snapshot_stall_timeout: Duration,
}

impl Limits {
    /// The size limit of a message on the wire, in bytes: see [`REQUEST_OVERHEAD_BYTES`]. A port keeps the one that it has opened
    /// with, so it is never below 2 MiB, the highest limit for requests that the operator can set later.
    #[must_use]
    pub fn message_bytes_max(&self) -> usize {
        self.request_bytes_max.max(REQUEST_BYTES_MAX) + REQUEST_OVERHEAD_BYTES
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            request_bytes_max: REQUEST_BYTES_MAX,
            txn_operations_max: TXN_OPERATIONS_MAX,
            leaderless_grace: LEADERLESS_GRACE,
            lease_ttl_seconds_min: LEASE_TTL_SECONDS_MIN,
            watch_progress_interval: Duration::from_secs(600),
            intent_timeout: INTENT_TIMEOUT,
            lock_waiters_max: LOCK_WAITERS_MAX,
            snapshot_stall_timeout: SNAPSHOT_STALL_TIMEOUT,
        }
    }
}
