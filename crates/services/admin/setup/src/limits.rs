//! Limits and periods, each with its reason.

use std::time::Duration;

pub(crate) const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The validity of a CA. It is long, because a new one has to reach every client.
pub const CA_VALIDITY_SECONDS: u64 = 3650 * DAY_SECONDS;

/// Health asks for a rotation this long before a CA expires: time enough to reach every client.
pub const CA_WARNING_SECONDS: u64 = 180 * DAY_SECONDS;

/// The validity of a member's certificate, from the moment at which it is signed.
pub const VALIDITY_SECONDS: u64 = 90 * DAY_SECONDS;

/// The age at which a certificate is renewed. A renewal can fail for 16 days before the alert on expiry fires.
pub const RENEWAL_AGE_SECONDS: u64 = 60 * DAY_SECONDS;

/// Certificates are valid from this long ago, so that peers accept one that a member signed while its clock was ahead. With a clock
/// further ahead, that member takes their certificates for expired anyway.
pub const BACKDATE_SECONDS: u64 = VALIDITY_SECONDS;

/// The most networks and domains of a CA. Every handshake compares each with each host of the certificate.
pub const NAMES_MAX: usize = 64;

/// The most tokens that the cluster remembers, valid or not. They share one record.
pub const TOKENS_MAX: usize = 64;

/// The most machines that one token admits: more than a cluster has members.
pub const TOKEN_USES_MAX: u32 = 64;

/// The longest lifetime of a token. It gives full access, so a forgotten one must end.
pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_secs(7 * DAY_SECONDS);

/// How often an idle member checks its files: soon enough after its clock was corrected, or a file was deleted.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two checks, however often group 0 changes.
pub(crate) const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(200);
