//! The wall clock, in the unit of the messages.

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970.
pub(crate) fn milliseconds(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// By this machine's clock, which reports compare with those of the others.
pub(crate) fn now_milliseconds() -> u64 {
    synod_clock::machine_time_ms()
}
