//! Every limit of the ports for clients, each with its reason.

use std::time::Duration;

/// How many calls one connection may have open. Go clients use one connection for all watch streams
/// and calls of a process, and wait at the limit.
pub const CONCURRENT_STREAMS_MAX: u32 = 8192;

/// How many streams that the client reset may wait for their cleanup before the connection is
/// closed. A client may well cancel a burst of calls; an endless burst is an attack.
pub const PENDING_RESETS_MAX: usize = 1024;

/// The size limit of the headers of a request, in bytes. Those of clients have some hundred.
pub const HEADER_LIST_BYTES_MAX: u32 = 16 << 10;

/// The size limit of the head of an HTTP/1.1 request, in bytes. Unlike [`HEADER_LIST_BYTES_MAX`], it has room for the cookies that
/// browsers send to a login proxy. Every connection may hold this much.
pub const HTTP1_HEAD_BYTES_MAX: usize = 32 << 10;

/// What a connection counts for in the memory budget, in bytes: its task, the state of TLS, and its buffers while it is idle or
/// sends the head of a request.
pub(crate) const CONNECTION_BYTES: usize = 32 << 10;

/// The flow-control window of a call towards the server, in bytes: one request of the largest size
/// that etcd's API accepts by default.
pub const STREAM_WINDOW_BYTES: u32 = 2 << 20;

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

/// How often a header of the PROXY protocol that has arrived in part is read again. Senders must write it at once, so this is rare.
pub const PROXY_HEADER_RETRY_DELAY: Duration = Duration::from_millis(20);

/// The size limit of such a header, in bytes. It has at most 107, and the details that cloud load balancers add stay below 1000.
pub const PROXY_HEADER_BYTES_MAX: usize = 2048;

/// How many such headers one connection may have, one from each TCP proxy on its way.
pub const PROXY_HEADERS_MAX: usize = 4;

/// How many silent new connections a port waits for at once. Each has a file descriptor, and those usually run out first.
pub const SILENT_CONNECTIONS_MAX: usize = 1 << 16;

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

/// How often a log message repeats that clients have used up their file descriptors or their memory.
pub const DESCRIPTORS_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The delay after a connection could not be accepted. Usually there are too many open files, and
/// some may be closed soon.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long open calls may take to end once the server stops.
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

/// The body of an unsupported request that is read to keep its connection: more than the largest request of etcd or dtm.
pub(crate) const UNUSED_BODY_BYTES_MAX: usize = 4 << 20;

/// The size of the write buffer of a connection, in bytes. A full buffer is sent even if other
/// tasks could add to it. A client that does not read costs this much memory beside what HTTP/2
/// holds for it.
pub(crate) const WRITE_BUFFER_BYTES_MAX: usize = 32 << 10;

/// How long a client of large bodies may accept no byte of a response. A download holds memory that others may wait for.
pub(crate) const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// How many unsent bytes the kernel queues for a client. By default it queues megabytes, and accepts more only once a third of
/// them is sent, so a slow reader looks like one that has stopped. Data in flight does not count, so fast links stay full.
pub(crate) const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// How long the server discards what a client of large bodies still sends, before it closes the socket. Some clients read a
/// response only after they have sent the whole request.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_secs(2);

/// The size limit of the read buffer and of the write queue of such a client, in bytes. A system
/// call for this much costs little beside its copy, and a hundred transfers hold 25 MiB.
pub(crate) const TRANSFER_BUFFER_BYTES_MAX: usize = 128 << 10;
