//! How long the host's threads and requests take, for metrics.

use parking_lot::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use synod_access::StageDurations;
use synod_metrics::{Durations, Stages, doubling, microseconds};

/// etcd's bounds for its disk: from 1 ms to 8 s.
const DISK_BOUNDS: [Duration; 14] = doubling(Duration::from_millis(1));

/// Those of requests, and two more: a stage without a disk or a peer takes some tens of microseconds.
const STAGE_BOUNDS: [Duration; 17] = microseconds([
    25, 100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
]);

/// The requests whose stages are measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Write,
    Read,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Timings {
    pub(crate) log_syncs: Durations,
    /// Of each batch of entries.
    pub(crate) applies: Durations,
    /// By [`Kind`] and stage; `None` for a stage that the kind lacks.
    stages: [[Option<Durations>; Stages::NAMES.len()]; 2],
    /// When the oldest write that the log is busy with was queued.
    log_busy_since: Mutex<Option<Instant>>,
}

impl Default for Timings {
    fn default() -> Self {
        let of = |kind| {
            let has = |stage| kind == Kind::Write || stage != "log";
            Stages::NAMES.map(|stage| has(stage).then(|| Durations::new(&STAGE_BOUNDS)))
        };
        Self {
            log_syncs: Durations::new(&DISK_BOUNDS),
            applies: Durations::new(&DISK_BOUNDS),
            stages: [Kind::Write, Kind::Read].map(of),
            log_busy_since: Mutex::default(),
        }
    }
}

impl Timings {
    pub(crate) fn count(&self, kind: Kind, stages: Stages) {
        for (durations, took) in self.stages[kind as usize].iter().zip(stages.each()) {
            durations.iter().for_each(|durations| durations.add(took));
        }
    }

    pub(crate) fn stages(&self) -> Vec<StageDurations> {
        let mut all = Vec::new();
        for (kind, stages) in ["write", "read"].into_iter().zip(&self.stages) {
            for (stage, durations) in Stages::NAMES.into_iter().zip(stages) {
                let histogram = durations.as_ref().map(Durations::histogram);
                all.extend(histogram.map(|durations| StageDurations { kind, stage, durations }));
            }
        }
        all
    }

    pub(crate) fn log_busy_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.log_busy_since.lock()
    }

    /// For how long the log has been holding back a request of this kind at most.
    pub(crate) fn log_delay(&self, kind: Kind) -> Duration {
        match kind {
            Kind::Write => self.log_busy_since().map_or(Duration::ZERO, |since| since.elapsed()),
            Kind::Read => Duration::ZERO,
        }
    }
}
