//! The limits of a node's work on sagas. Those of a transaction are in `synod-saga-rules`.

use std::time::Duration;

/// The open transactions of a cluster. The leader keeps some 300 bytes in memory for each.
pub(crate) const OPEN_MAX: u64 = 1_000_000;

/// The body of a request: the largest transaction, with its payloads escaped as JSON strings.
pub(crate) const REQUEST_BYTES_MAX: usize = 2 << 20;

/// The bodies of all requests that a member holds at a time.
pub(crate) const REQUESTS_BYTES_MAX: usize = 128 << 20;

/// The unit in which the body of a request is counted, at least one. It allows 8,192 small requests at a time.
pub(crate) const REQUEST_BYTES_MIN: usize = 16 << 10;

/// How long a client may take to send its body.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The response of a service. All of it is searched for a result.
pub(crate) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The beginning of a response that an error quotes.
pub(crate) const QUOTED_BYTES_MAX: usize = 200;

/// The length of a URL. Servers commonly refuse request lines above 8 KiB.
pub(crate) const URL_BYTES_MAX: usize = 4096;

/// All headers of a transaction. Servers commonly refuse more.
pub(crate) const HEADER_BYTES_MAX: usize = 32 << 10;

/// How long a connection to a service stays open without calls: less than the 5 s after which Node.js and Apache close theirs.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

/// The addresses of services whose last failure the leader remembers: more than fail at a time, and few enough to search.
pub(crate) const FAILED_ADDRESSES_MAX: usize = 256;

/// How long a request waits for a leader. It covers an election, and is below the 8 s of dtm's Python client.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(6);

/// The pause before a request tries the cluster again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The pause after the leader could not commit a result, so that it does not call the service in a loop.
pub(crate) const FAILURE_DELAY: Duration = Duration::from_secs(1);

/// The pause before a member follows the group again after its replica was replaced or has failed.
pub(crate) const RESTART_DELAY: Duration = Duration::from_millis(100);

/// How often the leader counts the stuck transactions, which walks all open ones.
pub(crate) const SUMMARY_INTERVAL: Duration = Duration::from_secs(1);

/// The shortest time between two runs of the expiry: that for which transactions are kept at least.
pub(crate) const EXPIRY_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The longest time between two runs of the expiry. Each run skips the deletions that are not compacted yet.
pub(crate) const EXPIRY_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The transactions that the leader reads or deletes before other work gets its turn.
pub(crate) const BATCH_MAX: u64 = 64;

/// The rows of one page of a list. Each reads a whole transaction.
pub(crate) const PAGE_ROWS_MAX: usize = 200;

/// Requests that wait for a result share this many signals, so that few of them wake up in vain.
pub(crate) const END_SIGNALS: usize = 1024;
