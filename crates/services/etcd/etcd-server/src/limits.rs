//! Every limit of the etcd API, each with its reason. [`Limits`] has those that an operator may
//! set.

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

/// How many reads of more than one key run at a time. Each holds its whole answer in memory.
pub const CONCURRENT_SCANS_MAX: usize = 16;

/// How many backups, and snapshots in etcd's format, are written or sent at a time. Each has a thread;
/// a snapshot also has a temporary copy of all keys, and about 100 MB of memory while it is written.
/// Two leave room for a second backup beside one whose client is slow.
pub const CONCURRENT_SNAPSHOTS_MAX: usize = 2;

/// How long a client may take no part of a snapshot, which is 32 KB, before the snapshot ends with an
/// error. Clients write what they get to a disk or to another network, which may stall for seconds.
pub const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// How much of the key space a snapshot reads at a time, in bytes.
pub const SNAPSHOT_PAGE_BYTES: usize = 1 << 20;

/// How many leases a snapshot reads at a time. They take less than a page of keys.
pub const SNAPSHOT_PAGE_LEASES: usize = 10_000;

/// How many keys the first chunk of a list has: few, so that it is soon sent. etcd's value.
pub const FIRST_CHUNK_KEYS: u64 = 10;

/// How many keep-alive answers of one stream may wait for the socket. Beyond that, no further
/// requests of the stream are read.
pub const KEEP_ALIVES_WAITING_MAX: usize = 16;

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

/// How many deletions are recorded for a waiter that is checking its lock's queue. Beyond that, it
/// checks again. A check takes about a millisecond, in which a lock changes hands a few times at
/// most.
pub const DELETIONS_RECORDED_MAX: usize = 256;

/// How long a notified waiter repeats its check while there is no leader: a few elections of the
/// default configuration. Then the call fails, and its claim is withdrawn.
pub const CHECK_RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between two such checks.
pub const CHECK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// How long the server tries to withdraw a claim: two elections of the default configuration. Then
/// the claim is left to its session's lease.
pub const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(4);

/// The delay between two attempts to withdraw a claim: a few fit into an election.
pub const WITHDRAW_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The time to live, in seconds, of the lease that a lock or a campaign gets if it names none.
/// etcd's value. The lease is not renewed.
pub const LOCK_LEASE_SECONDS: i64 = 60;

/// How many answers of one observer may wait for the socket. Beyond that, its cursor waits.
pub const OBSERVATIONS_WAITING_MAX: usize = 4;

/// The size from which a JSON body counts as large, in bytes. Parsed, it may take thirty times as
/// much.
pub const LARGE_BODY_BYTES: usize = 64 * 1024;

/// How many large JSON bodies are parsed at a time, on as many threads as there are cores. A
/// thousand clients that send the worst must not take a thousand times the memory of one.
pub const CONCURRENT_LARGE_BODIES_MAX: usize = 4;

/// How many headers of an HTTP request are passed on as metadata of the call. Only two have a
/// meaning here.
pub const GATEWAY_METADATA_MAX: usize = 16;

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
    /// The quota that `Status` reports, in bytes; 0 is none.
    pub quota_bytes: u64,
}

impl Limits {
    /// The size limit of a message on the wire, in bytes: see [`REQUEST_OVERHEAD_BYTES`].
    #[must_use]
    pub fn message_bytes_max(&self) -> usize {
        self.request_bytes_max + REQUEST_OVERHEAD_BYTES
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
            quota_bytes: 0,
        }
    }
}
