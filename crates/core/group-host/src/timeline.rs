//! When a request passed each point on its way through the host, and the stages that follow from that.
//!
//! | stage | of a write | of a linearizable read |
//! |---|---|---|
//! | queue | until the core takes it, with any wait for the pacer | the same |
//! | log | from when its entry is queued for this node's log until the sync | none |
//! | network | the rest of the time until it is committed and durable here | until the leader has confirmed it |
//! | apply | until it is applied | until the entries that it must see are applied |
//!
//! A leader syncs its log while its followers do, so its `network` is only what they take longer.

use std::time::{Duration, Instant};
use synod_metrics::Stages;

/// See the module's documentation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeline {
    pub(crate) submitted: Instant,
    /// When the core passed it to its group.
    pub(crate) taken: Option<Instant>,
    /// When only the state machine was left to wait for.
    pub(crate) decided: Option<Instant>,
    /// The time that its entry spent in this node's log, once it is decided.
    pub(crate) log: Duration,
    /// When it got its outcome.
    pub(crate) ended: Option<Instant>,
}

impl Timeline {
    pub(crate) fn begin() -> Self {
        Self::since(Instant::now())
    }

    fn since(submitted: Instant) -> Self {
        Self { submitted, taken: None, decided: None, log: Duration::ZERO, ended: None }
    }

    /// The stages until its end, or until now. The entry of a request that is not decided is not known, so `log_delay` is asked for
    /// how long the log has been holding back what it is writing.
    pub(crate) fn stages(&self, log_delay: impl FnOnce() -> Duration) -> Stages {
        let ended = self.ended.unwrap_or_else(Instant::now);
        let (taken, decided) = (self.taken.unwrap_or(ended), self.decided.unwrap_or(ended));
        let replicating = decided.saturating_duration_since(taken);
        let log = if self.decided.is_some() { self.log } else { log_delay() }.min(replicating);
        Stages {
            queue: taken.saturating_duration_since(self.submitted),
            log,
            network: replicating - log,
            apply: ended.saturating_duration_since(decided),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stages of a request that ends after 100 ms, while the log is 30 ms behind.
    fn stages_ms(taken: Option<u64>, decided: Option<u64>, log: u64) -> [u128; 4] {
        let (start, ms) = (Instant::now(), Duration::from_millis);
        let at = |after: Option<u64>| after.map(|after| start + ms(after));
        let (taken, decided, ended) = (at(taken), at(decided), at(Some(100)));
        let timeline = Timeline { taken, decided, log: ms(log), ended, ..Timeline::since(start) };
        timeline.stages(|| ms(30)).each().map(|stage| stage.as_millis())
    }

    #[test]
    fn the_stages_add_up_to_the_whole_time_wherever_a_request_ends() {
        assert_eq!(stages_ms(Some(5), Some(80), 20), [5, 20, 55, 20]);
        assert_eq!(stages_ms(Some(5), Some(15), 20), [5, 10, 0, 85]);
        assert_eq!(stages_ms(Some(5), None, 0), [5, 30, 65, 0]);
        assert_eq!(stages_ms(None, None, 0), [100, 0, 0, 0]);
    }
}
