//! The node's only clock: monotonic, from the node's start.

use std::time::{Duration, Instant as Monotonic};
use synod_consensus::Instant;

/// What the clock shows at the start, so that [`Clock::ago`] can go back by twice the longest election timeout. It is a multiple of
/// the intervals of heartbeats and checks, which therefore stay aligned.
const AT_START: Duration = Duration::from_secs(120);

/// Gives the time to components that do no IO. Copies agree.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Monotonic,
}

impl Clock {
    /// Starts at [`AT_START`].
    pub(crate) fn start() -> Self {
        Self { start: Monotonic::now() }
    }

    /// Now.
    #[inline]
    pub fn now(&self) -> Instant {
        Instant::default().after(AT_START + self.start.elapsed())
    }

    /// The instant that lies `duration` in the past, which may be before the start.
    pub(crate) fn ago(&self, duration: Duration) -> Instant {
        Instant::default().after((AT_START + self.start.elapsed()).saturating_sub(duration))
    }

    /// How long until `instant`; `None` if it never comes.
    pub(crate) fn until(&self, instant: Instant) -> Option<Duration> {
        (instant != Instant::NEVER).then(|| instant.since(self.now()))
    }

    /// How long until the next check of a kind that many groups make at this interval. They make it at the same times:
    /// an idle node then wakes once for all of them.
    pub fn until_check(&self, interval: Duration) -> Duration {
        let interval = interval.as_nanos();
        let into = self.start.elapsed().as_nanos() % interval;
        Duration::from_nanos(u64::try_from(interval - into).expect("intervals are seconds"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_come_at_multiples_of_their_interval() {
        let (clock, interval) = (Clock::start(), Duration::from_secs(5));
        let (before, wait, after) =
            (clock.start.elapsed(), clock.until_check(interval), clock.start.elapsed());
        assert!(before + wait <= interval && interval <= after + wait, "{wait:?}");
    }
}
