//! The clocks of one machine.

use super::Time;
use std::time::Duration;

const MILLION: u128 = 1_000_000;

/// The monotonic clock at the start. Programs may subtract from an `Instant`.
const MONOTONIC_AT_START: Duration = Duration::from_hours(24);

/// The wall clock at the start: 2027-01-01T00:00:00Z.
const WALL_AT_START: Duration = Duration::from_secs(1_798_761_600);

pub(crate) struct Clock {
    /// Nanoseconds on this clock for a million true ones.
    rate: u128,
    /// By how much the wall clock is ahead.
    pub(crate) wall_offset_ms: i64,
}

impl Clock {
    pub(crate) fn new(drift_ppm: i64) -> Self {
        let rate = MILLION.checked_add_signed(drift_ppm.into()).expect("a clock runs forwards");
        Self { rate, wall_offset_ms: 0 }
    }

    fn elapsed(&self, now: Time) -> Duration {
        Duration::from_nanos_u128(now.as_nanos() * self.rate / MILLION)
    }

    pub(crate) fn monotonic(&self, now: Time) -> Duration {
        MONOTONIC_AT_START + self.elapsed(now)
    }

    pub(crate) fn wall(&self, now: Time) -> Duration {
        let right = WALL_AT_START + self.elapsed(now);
        let offset = Duration::from_millis(self.wall_offset_ms.unsigned_abs());
        if self.wall_offset_ms < 0 { right - offset } else { right + offset }
    }

    /// The true time at which at least `duration` has passed on this clock.
    pub(crate) fn after(&self, now: Time, duration: Duration) -> Time {
        let nanoseconds = (duration.as_nanos() * MILLION).div_ceil(self.rate);
        now + Duration::from_nanos(nanoseconds.try_into().unwrap_or(u64::MAX))
    }
}
