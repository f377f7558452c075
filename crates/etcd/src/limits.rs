//! Every limit of the etcd API, each with its reason. [`Limits`] has those that an operator may
//! set.

use std::time::Duration;
use synod_mvcc::LEASE_TTL_SECONDS_MIN;

/// The size limit of a request, in bytes. Larger commands would delay the heartbeats and the
/// commands of other clients, which share the log. etcd's default.
pub const REQUEST_BYTES_MAX: usize = 1536 * 1024;

/// How much larger than [`REQUEST_BYTES_MAX`] a message on the wire may be, in bytes. So a request
/// slightly over the limit gets etcd's error, not that of the transport. etcd's value.
pub const REQUEST_OVERHEAD_BYTES: usize = 512 * 1024;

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

/// How fast a client must read a backup on average, in bytes per second. Until it has ended, the engine
/// cannot free the space of compacted history. At this speed, 8 GB take two hours.
pub const BACKUP_BYTES_PER_SECOND_MIN: f64 = 1_048_576.0;

/// How long a list of key spaces waits for the newest state of group 0, before it shows what the member knows.
pub const LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest record of a restored key space, in bytes: more than any entry of a log can write.
pub const RESTORED_RECORD_BYTES_MAX: usize = 8 << 20;

/// The length of all users and roles of a restored key space, in bytes: hundreds of thousands of them.
pub const RESTORED_ACCOUNTS_BYTES_MAX: usize = 64 << 20;

/// How much of the key space a snapshot reads at a time, in bytes.
pub const SNAPSHOT_PAGE_BYTES: usize = 1 << 20;

/// How many leases a snapshot reads at a time. They take less than a page of keys.
pub const SNAPSHOT_PAGE_LEASES: usize = 10_000;

/// How many keys the first chunk of a list has: few, so that it is soon sent. etcd's value.
pub const FIRST_CHUNK_KEYS: u64 = 10;

/// How many keep-alive answers of one stream may wait for the socket. Beyond that, no further
/// requests of the stream are read.
pub const KEEP_ALIVES_WAITING_MAX: usize = 16;

/// How many calls one connection may have open. Go clients use one connection for all watch streams
/// and calls of a process, and wait at the limit.
pub const CONCURRENT_STREAMS_MAX: u32 = 8192;

/// How many streams that the client reset may wait for their cleanup before the connection is
/// closed. A client may well cancel a burst of calls; an endless burst is an attack.
pub const PENDING_RESETS_MAX: usize = 1024;

/// The size limit of the headers of a request, in bytes. Those of clients have some hundred.
pub const HEADER_LIST_BYTES_MAX: u32 = 16 << 10;

/// The flow-control window of a call towards the server, in bytes: one request of the largest size.
pub const STREAM_WINDOW_BYTES: u32 = (REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES) as u32;

/// The flow-control window of a connection towards the server, in bytes: a few of the largest
/// requests, so that one large put does not stop the small ones beside it.
pub const CONNECTION_WINDOW_BYTES: u32 = 4 * STREAM_WINDOW_BYTES;

/// How long a connection may be silent before it is probed. etcd waits for two hours; one minute
/// soon frees the watches of a client whose machine is gone.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(60);

/// How long a probe may remain unanswered before the connection is closed. etcd's default.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// How many TCP probes of a silent connection may remain unanswered. HTTP/2 has its own probes, of
/// which one is enough. HTTP/1.1 has none, and its watches may be silent for long.
pub const TCP_KEEPALIVE_RETRIES: u32 = 3;

/// How long a new connection may be silent. Clients of gRPC send first, and at once.
pub const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(60);

/// How long an HTTP/1.1 connection may wait for its next request. etcd has no limit. Clients poll
/// more often than once an hour, and some take a connection that was closed for a failed member.
pub const HTTP1_IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long the head of an HTTP/1.1 request may take to arrive, once it has begun.
pub const HTTP1_HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// How many file descriptors are left to short requests for pages once clients have used up theirs:
/// enough for every program that monitors a member.
pub const PAGE_DESCRIPTORS: i32 = 16;

/// How long such a request may take. Monitoring gives up after a few seconds, too.
pub const PAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the connection of such a request may be silent: idle clients soon make room for others.
pub const PAGE_FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a log message repeats that clients have used up their file descriptors.
pub const DESCRIPTORS_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The delay after a connection could not be accepted. Usually there are too many open files, and
/// some may be closed soon.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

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
/// bytes. Only the waiters of a lock are told of deletions from its queue, so many locks cost no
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

/// How long open calls may take to end once the server is told to stop.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the health service checks the member for clients that watch it. An election takes
/// longer.
pub const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How many calls a connection answers before it sends the answers and lets other connections run.
/// They are enough for the answers of a busy client to leave together, and take less than a
/// millisecond.
pub const ANSWERS_BATCH_MAX: usize = 128;

/// How long the body of a request may take to arrive. A slower one would hold its memory for
/// nothing. The largest body needs less time on any link over which a quorum could work.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);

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

/// The size of the write buffer of a connection, in bytes. A full buffer is sent even if other
/// tasks could add to it. A client that does not read costs this much memory beside what HTTP/2
/// holds for it.
pub(crate) const WRITE_BUFFER_BYTES_MAX: usize = 32 << 10;
