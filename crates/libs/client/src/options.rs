//! Options for callers, and fixed limits.

use std::time::Duration;

/// The options of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// The timeout of a request, including all attempts.
    pub timeout: Duration,
    /// How long to wait for one member before another one is asked as well, for requests that can be
    /// retried. The first answer counts, so an answer may take as long as [`Options::timeout`].
    pub attempt_timeout: Duration,
    /// The timeout of connecting to a member.
    pub connect_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(5),
            attempt_timeout: Duration::from_secs(2),
            connect_timeout: Duration::from_secs(1),
        }
    }
}

/// The options of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SessionOptions {
    /// The time to live without a renewal, in seconds. If it is much longer than an election takes,
    /// the session survives the loss of a leader unnoticed.
    pub ttl_seconds: i64,
    /// How long a session that could not be renewed stays in jeopardy before the client gives it
    /// up. A new leader extends every lease by its full time to live, so about that long is worth
    /// waiting.
    pub grace: Duration,
    /// How long after the session expires nobody else is granted its locks, in seconds; see
    /// `docs/guides/locks.md`. A session that is closed releases them at once. etcd has no lock-delay:
    /// opening a session with one fails there.
    pub lock_delay_seconds: u32,
}

impl Default for SessionOptions {
    fn default() -> Self {
        Self { ttl_seconds: 15, grace: Duration::from_secs(15), lock_delay_seconds: 0 }
    }
}

/// The pause before all endpoints are tried again. It doubles up to [`RETRY_PAUSE_MAX`].
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// The maximum pause. Elections take about a second.
pub(crate) const RETRY_PAUSE_MAX: Duration = Duration::from_millis(400);

/// The interval of keep-alive probes on an idle connection with an open stream, so that a watch
/// detects a dead machine. etcd closes connections that probe more often than every 5 s.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The timeout of a probe.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest time between two looks at the clock. Timers do not count the time while a machine is
/// suspended, so this bounds how late a session notices it.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(1);
