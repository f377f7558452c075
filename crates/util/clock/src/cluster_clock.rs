//! The handle through which services read the cluster time.

use crate::jumps::Jumps;
use crate::tracker::{Reading, Standing};
use crate::{ConfirmedTime, Gap, Gaps, machine_time};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a stamp waits for the first samples after a start. They take one round trip once a majority is connected, and
/// without one the write fails anyway.
const FIRST_SAMPLES_TIMEOUT: Duration = Duration::from_secs(5);

/// A node's view of the cluster time. Clones share it.
#[derive(Clone, Debug)]
pub struct ClusterClock {
    /// By tokio's clock, so that the cluster time of a test follows its virtual time.
    started: Instant,
    reading: watch::Sender<Reading>,
    /// The sum of all steps. Only a cluster for tests has any.
    stepped: watch::Sender<Duration>,
    gaps: watch::Sender<Gaps>,
    jumps: watch::Sender<Jumps>,
}

/// Trusts this machine's clock for ever: for tests without a cluster.
impl Default for ClusterClock {
    fn default() -> Self {
        let clock = Self::unconfirmed();
        let standing = Standing::Confirmed { until_us: i64::MAX };
        clock.set(Reading { offset_us: clock.machine_offset_us(), standing });
        clock
    }
}

impl ClusterClock {
    /// Follows this machine's clock until it is [set](Self::set).
    #[must_use]
    pub fn unconfirmed() -> Self {
        let started = Instant::now();
        let reading = Reading { offset_us: micros(machine_time()), standing: Standing::Unknown };
        Self {
            started,
            reading: watch::Sender::new(reading),
            stepped: watch::Sender::default(),
            gaps: watch::Sender::default(),
            jumps: watch::Sender::default(),
        }
    }

    /// The cluster time as far as it is known, in milliseconds since 1970. Data that is later deleted by its age takes
    /// [`Self::stamp_ms`].
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        let offset_us = self.reading.borrow().offset_us;
        self.time_ms(self.monotonic_us(), offset_us)
    }

    /// [`Self::now_ms`], once a node that has just started has compared its clock with the others.
    pub async fn stamp_ms(&self) -> u64 {
        if self.standing() == Standing::Unknown {
            let mut reading = self.reading.subscribe();
            let sampled = reading.wait_for(|it| it.standing != Standing::Unknown);
            _ = timeout(FIRST_SAMPLES_TIMEOUT, sampled).await;
        }
        self.now_ms()
    }

    /// The time to expire and delete by. `None` while that must wait.
    #[must_use]
    pub fn confirmed(&self) -> Option<ConfirmedTime> {
        let now_ms = self.trusted_ms()?;
        Some(self.gaps.borrow().confirmed_at(now_ms))
    }

    /// [`ConfirmedTime::now_for_all_ms`], for data that lasts a day or more. It lags during a grace period, so it is no stamp.
    #[must_use]
    pub fn confirmed_ms(&self) -> Option<u64> {
        self.confirmed().map(ConfirmedTime::now_for_all_ms)
    }

    /// The time since this node's start, or since the last jump of the cluster time. It includes any jump that an earlier
    /// [`Self::confirmed`] has shown.
    #[must_use]
    pub fn steady_for(&self) -> Duration {
        self.jumps.borrow().steady_for(self.running_for())
    }

    /// [`Self::now_ms`], and what it would be without each jump of the last `period`. A stamp of that period is close to one of them.
    #[must_use]
    pub fn recent_times_ms(&self, period: Duration) -> Vec<u64> {
        let mut times_ms = vec![self.now_ms()];
        let offsets_us = self.jumps.borrow().ended_offsets_us(self.running_for(), period);
        let now_us = self.monotonic_us();
        times_ms.extend(offsets_us.into_iter().map(|offset_us| self.time_ms(now_us, offset_us)));
        times_ms
    }

    /// The steps of tests count as time that has passed.
    fn running_for(&self) -> Duration {
        self.started.elapsed() + self.stepped()
    }

    /// The gap whose grace period runs, if the time is confirmed.
    #[must_use]
    pub fn pending_gap(&self) -> Option<Gap> {
        let now_ms = self.trusted_ms()?;
        self.gaps.borrow().pending_at(now_ms).span()
    }

    fn trusted_ms(&self) -> Option<u64> {
        let Reading { offset_us, standing } = *self.reading.borrow();
        let now_us = self.monotonic_us();
        standing.is_confirmed_at(now_us).then(|| self.time_ms(now_us, offset_us))
    }

    /// The time that the clocks of clients should show, since 1970: their signatures are checked by it. It is the cluster time
    /// without the steps of tests, so that a member with a wrong clock serves like the others. While the cluster time is in
    /// doubt, it is this machine's.
    #[must_use]
    pub fn clients_time(&self) -> Duration {
        let Reading { offset_us, standing } = *self.reading.borrow();
        let now_us = self.monotonic_us();
        if !standing.is_confirmed_at(now_us) {
            return machine_time();
        }
        Duration::from_micros(now_us.saturating_add(offset_us).try_into().unwrap_or(0))
    }

    /// Waits until the time is confirmed.
    pub async fn confirmation(&self) {
        let is_confirmed = |it: &Reading| it.standing.is_confirmed_at(self.monotonic_us());
        _ = self.reading.subscribe().wait_for(is_confirmed).await;
    }

    /// Whether the time is confirmed, or why not.
    #[must_use]
    pub fn standing(&self) -> Standing {
        self.reading.borrow().standing
    }

    /// Waits between two sweeps: for `duration`, or until a test steps the cluster time.
    pub async fn sleep(&self, duration: Duration) {
        _ = timeout(duration, self.stepped.subscribe().changed()).await;
    }

    /// How far tests have stepped the cluster time. Long timers count it as elapsed.
    #[must_use]
    pub fn stepped(&self) -> Duration {
        *self.stepped.borrow()
    }

    /// The monotonic time that offsets are added to.
    #[must_use]
    pub fn monotonic_us(&self) -> i64 {
        micros(self.started.elapsed())
    }

    /// The offset of this machine's wall clock, now.
    #[must_use]
    pub fn machine_offset_us(&self) -> i64 {
        micros(machine_time()) - self.monotonic_us()
    }

    /// Takes the decision of the [`Tracker`](crate::Tracker).
    pub fn set(&self, reading: Reading) {
        let old_offset_us = self.reading.borrow().offset_us;
        let now = self.running_for();
        self.jumps.send_modify(|jumps| jumps.note(now, old_offset_us, reading.offset_us));
        self.reading.send_replace(reading);
    }

    /// Takes the recorded gaps. Call it before [`Self::set`] confirms a time after one of them.
    pub fn set_gaps(&self, gaps: Gaps) {
        self.gaps.send_replace(gaps);
    }

    /// Takes the sum of all steps.
    pub fn set_stepped(&self, stepped: Duration) {
        self.stepped.send_if_modified(|known| std::mem::replace(known, stepped) != stepped);
    }

    fn time_ms(&self, monotonic_us: i64, offset_us: i64) -> u64 {
        let time_us = monotonic_us.saturating_add(offset_us).saturating_add(micros(self.stepped()));
        u64::try_from(time_us / 1000).unwrap_or(0)
    }
}

pub(crate) const fn micros(duration: Duration) -> i64 {
    let micros = duration.as_micros();
    if micros > i64::MAX as u128 { i64::MAX } else { micros as i64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    /// The clock of a member whose machine is ten days behind the others, in a cluster that has stepped by three.
    fn days_ahead_of_machine(standing: Standing) -> f64 {
        let clock = ClusterClock::unconfirmed();
        clock.set(Reading { offset_us: clock.machine_offset_us() + micros(10 * DAY), standing });
        clock.set_stepped(3 * DAY);
        let ahead = clock.clients_time().saturating_sub(machine_time());
        ahead.div_duration_f64(DAY).round()
    }

    #[test]
    fn clients_are_judged_by_the_confirmed_time_without_steps() {
        assert_eq!(days_ahead_of_machine(Standing::Confirmed { until_us: i64::MAX }), 10.0);
    }

    #[test]
    fn clients_are_judged_by_the_machine_while_the_time_is_in_doubt() {
        for standing in [Standing::Unknown, Standing::Jumped { by_us: -1 }, Standing::Restored] {
            assert_eq!(days_ahead_of_machine(standing), 0.0);
        }
    }
}
