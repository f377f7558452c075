//! Notices jumps of the cluster time that are too small for a grace period, but long enough to end a token. Sans-IO.

use std::time::Duration;
use synod_table_rules::limits::TOKEN_LIFETIME_MS;

/// Members agree on the time within 5 s, so a smaller change is no jump.
const JUMP_MS_MIN: u64 = 10_000;

/// Compares the cluster time with this node's monotonic time.
pub(crate) struct Steadiness {
    /// The difference between both at the last look.
    offset_ms: i64,
    /// The monotonic time at which the last jump was noticed. The start counts as one.
    since_ms: u64,
}

impl Steadiness {
    pub(crate) fn new(monotonic: Duration, now_ms: u64) -> Self {
        let since_ms = monotonic.as_millis() as u64;
        Self { offset_ms: now_ms.cast_signed() - since_ms.cast_signed(), since_ms }
    }

    /// Takes a look at both times. Returns whether the cluster time has not jumped for as long as a token lasts.
    pub(crate) fn look(&mut self, monotonic: Duration, now_ms: u64) -> bool {
        let seen = Self::new(monotonic, now_ms);
        if seen.offset_ms.abs_diff(self.offset_ms) >= JUMP_MS_MIN {
            self.since_ms = seen.since_ms;
        }
        self.offset_ms = seen.offset_ms;
        seen.since_ms >= self.since_ms + TOKEN_LIFETIME_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_steady_ten_minutes_after_the_start_and_after_each_jump() {
        let mut steadiness = Steadiness::new(Duration::ZERO, 1_000_000);
        let mut look = |minute: u64, offset_ms: u64| {
            steadiness.look(Duration::from_mins(minute), offset_ms + minute * 60_000)
        };
        assert_eq!(
            [look(9, 1_000_000), look(10, 1_000_000), look(11, 1_005_000)],
            [false, true, true]
        );
        assert_eq!(
            [look(12, 1_600_000), look(21, 1_600_000), look(22, 1_600_000)],
            [false, false, true]
        );
        assert!(!look(23, 1_000_000), "the clocks are set back");
    }
}
