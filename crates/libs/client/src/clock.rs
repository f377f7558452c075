//! A clock that keeps running while the machine is suspended, because leases expire then, too.

use std::time::Duration;

/// Returns the time since an arbitrary moment before the process started.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn now() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    let time = clock_gettime(ClockId::Boottime);
    Duration::try_from(time).expect("the time since the machine started is not negative")
}

/// Returns the time since the first call. Uses the standard library's clock, which on most systems
/// keeps running while the machine is suspended.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn now() -> Duration {
    static FIRST: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    FIRST.get_or_init(std::time::Instant::now).elapsed()
}
