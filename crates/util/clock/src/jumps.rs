//! The last jumps of the cluster time that this node has seen, for records that last only minutes. Sans-IO.
//!
//! Most such jumps are too small for a grace period.

use std::collections::VecDeque;
use std::time::Duration;

/// Members agree on the time within 5 s, so a smaller change is no jump.
const JUMP_US_MIN: u64 = 10_000_000;

/// The machines' clocks are set one after the other, so one change may come as several jumps.
const JUMPS_MAX: usize = 8;

/// All times are counted from this node's start.
#[derive(Clone, Debug, Default)]
pub(crate) struct Jumps {
    /// When each has happened, and the offset before it. The newest is last.
    last: VecDeque<(Duration, i64)>,
}

impl Jumps {
    /// Takes a change of the offset.
    pub(crate) fn note(&mut self, now: Duration, old_offset_us: i64, new_offset_us: i64) {
        if new_offset_us.abs_diff(old_offset_us) < JUMP_US_MIN {
            return;
        }
        if self.last.len() == JUMPS_MAX {
            self.last.pop_front();
        }
        self.last.push_back((now, old_offset_us));
    }

    /// The start counts as a jump.
    pub(crate) fn steady_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last.back().map_or(Duration::ZERO, |&(at, _)| at))
    }

    /// The offsets that a jump has ended during the last `period`.
    pub(crate) fn ended_offsets_us(&self, now: Duration, period: Duration) -> Vec<i64> {
        let recent = self.last.iter().filter(|&&(at, _)| now.saturating_sub(at) <= period);
        recent.map(|&(_, offset_us)| offset_us).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_mins(1);
    const MINUTE_US: i64 = 60_000_000;

    #[test]
    fn the_time_is_steady_since_the_start_or_the_last_jump_in_either_direction() {
        let mut jumps = Jumps::default();
        jumps.note(MINUTE, 0, 5_000_000);
        assert_eq!(jumps.steady_for(3 * MINUTE), 3 * MINUTE);
        jumps.note(4 * MINUTE, 0, MINUTE_US);
        assert_eq!(jumps.steady_for(6 * MINUTE), 2 * MINUTE);
        jumps.note(7 * MINUTE, MINUTE_US, 0);
        assert_eq!(jumps.steady_for(8 * MINUTE), MINUTE);
    }

    #[test]
    fn only_the_last_offsets_are_kept() {
        let mut jumps = Jumps::default();
        for minute in 0..100 {
            let offset_us = i64::from(minute) * MINUTE_US;
            jumps.note(minute * MINUTE, offset_us, offset_us + MINUTE_US);
        }
        let ended = |period| jumps.ended_offsets_us(100 * MINUTE, period);
        assert_eq!(ended(2 * MINUTE), [98 * MINUTE_US, 99 * MINUTE_US]);
        assert_eq!(ended(100 * MINUTE).len(), JUMPS_MAX);
    }
}
