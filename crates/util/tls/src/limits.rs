//! Limits and intervals of TLS, each with its reason.

use std::time::Duration;

/// The timeout of a handshake. A handshake takes two round trips and a few milliseconds of
/// computation, so this is ample even for a slow link.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of concurrent handshakes of a port. One more aborts the oldest, so clients
/// that never finish their handshake cannot block others.
pub const HANDSHAKES_MAX: usize = 256;

/// The maximum number of accepted connections that wait for the server. The server takes them at
/// once; more than a few mean that it is overloaded.
pub const ACCEPTED_WAITING_MAX: usize = 64;

/// How often files are checked for changes. They are a few kilobytes, and an operator who replaces
/// one expects the next connection to use it.
pub const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum size of a file, in bytes: enough for the certificates of some hundred authorities.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// A daily warning is logged when the certificate expires within this time.
pub const EXPIRY_WARNING: Duration = Duration::from_secs(14 * DAY_SECONDS);

/// The validity of self-signed certificates, the same as etcd's.
pub const SELF_SIGNED_VALIDITY: Duration = Duration::from_secs(365 * DAY_SECONDS);

/// A self-signed certificate is replaced this long before it expires, so that there is time to
/// distribute copies of the new one.
pub const SELF_SIGNED_RENEWAL: Duration = Duration::from_secs(30 * DAY_SECONDS);

/// Self-signed certificates are valid from this long ago, for machines whose clocks are behind.
pub const SELF_SIGNED_BACKDATE: Duration = Duration::from_secs(DAY_SECONDS);

/// A day, in seconds.
pub(crate) const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The pause after an error of `accept`, for example when file descriptors run out.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
