//! A run: the parts that open and closed loops share.

use super::executor::Executor;
use super::tracker::{Running, Tracker};
use super::watchers::Watchers;
use super::{PROGRESS_INTERVAL, Pace, Progress, Settings, closed, open};
use crate::host::{CpuTimes, Processes};
use crate::record::{Measurement, Record, Sample, check_validity};
use crate::wire::{Connection, Failure};
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_workload::{Operation, Operations};
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep_until, timeout};

/// The time before the measurement, in which connections and caches fill.
const WARM_UP: Duration = Duration::from_secs(1);

/// The state of a run, shared by all its operations.
pub(super) struct Run {
    pub(super) settings: Settings,
    /// Operations due before this time are warm-up.
    pub(super) begins: Instant,
    pub(super) ends: Instant,
    pub(super) running: Running,
    /// Added to the numbers of inserted keys.
    insert_offset: u64,
    executor: Executor,
    pool: Vec<Connection>,
    operations: Mutex<Operations>,
    record: Mutex<Record>,
}

impl Run {
    fn new(
        pool: Vec<Connection>,
        settings: Settings,
        insert_offset: u64,
        running: Running,
    ) -> Self {
        let executor = Executor::new(&settings.workload, &pool);
        // Large objects take longer than a warm-up: their cost would count, and they would not.
        let warm_up = if pool.iter().any(Connection::is_s3) { Duration::ZERO } else { WARM_UP };
        let begins = Instant::now() + warm_up;
        Self {
            begins,
            ends: begins + settings.lasts,
            running,
            insert_offset,
            executor,
            pool,
            operations: Mutex::new(Operations::new(&settings.workload, settings.seed)),
            record: Mutex::new(Record::new(settings.lasts, settings.time_limit)),
            settings,
        }
    }

    pub(super) fn draw(&self) -> Operation {
        let mut drawn = self.operations.lock().draw();
        if drawn.key >= self.settings.workload.keys {
            drawn.key += self.insert_offset;
        }
        drawn
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock()
    }

    /// Returns the time from the start of the measurement to `due`; `None` during the warm-up.
    pub(super) fn since_beginning(&self, due: Instant) -> Option<Duration> {
        due.checked_duration_since(self.begins)
    }

    /// Executes an operation over one of the connections and records its result.
    pub(super) async fn execute(&self, asked: Operation, due: Instant, connection: usize) {
        let sent = Instant::now();
        let carried = timeout(self.settings.time_limit, async {
            let channel = self.pool[connection % self.pool.len()].channel().await;
            self.executor.execute(&channel, asked).await
        });
        let outcome = carried.await.unwrap_or(Err(Failure::TimedOut));
        let service = sent.elapsed();
        let Some(since_beginning) = self.since_beginning(due) else { return };
        self.record().add(Sample {
            kind: asked.kind,
            due: since_beginning,
            lag: sent - due,
            service,
            failure: outcome.err().map(|failure| failure.to_string()),
        });
    }

    fn progress(&self) -> Progress {
        let record = self.record();
        Progress {
            elapsed: self.since_beginning(Instant::now()).unwrap_or_default(),
            lasts: self.settings.lasts,
            answered: record.answered,
            failed: record.failed(),
            p99: record.from_due.at(0.99),
        }
    }
}

/// The reason why a run has no measurement.
#[derive(Debug)]
pub(crate) enum RunError {
    /// A timer could not be created.
    Timer(io::Error),
    /// A watch failed, or a watcher did not receive every write.
    Watchers(Failure),
}

impl From<io::Error> for RunError {
    fn from(error: io::Error) -> Self {
        Self::Timer(error)
    }
}

impl From<Failure> for RunError {
    fn from(failure: Failure) -> Self {
        Self::Watchers(failure)
    }
}

/// Runs a load. `on_progress` receives the progress every [`PROGRESS_INTERVAL`].
pub(crate) async fn run(
    pool: &[Connection],
    processes: &Processes,
    tracker: &Tracker,
    settings: &Settings,
    insert_offset: u64,
    on_progress: &mut dyn FnMut(Progress),
) -> Result<Measurement, RunError> {
    let watchers = Watchers::start(pool, settings.workload.watchers).await?;
    let (_stop, running) = tracker.begin();
    let run = Arc::new(Run::new(pool.to_vec(), settings.clone(), insert_offset, running));
    let began =
        synod_clock::machine_system_time() + run.begins.saturating_duration_since(Instant::now());
    // A set, because it aborts its task when it is dropped.
    let mut load = JoinSet::new();
    match settings.pace {
        Pace::Open { per_second, spacing } => {
            load.spawn(open::run(run.clone(), per_second, spacing))
        }
        Pace::Closed { clients } => load.spawn(closed::run(run.clone(), clients)),
    };
    sleep_until(run.begins.into()).await;
    let (before, busy_before, steal_before) = (processes.usage(), busy(), CpuTimes::read().steal);
    let delivered_before = watchers.begin_counting();
    let mut ticks = interval(PROGRESS_INTERVAL);
    let loaded = loop {
        tokio::select! {
            Some(ended) = load.join_next() => break ended.expect("a load does not panic"),
            _ = ticks.tick() => on_progress(run.progress()),
        }
    };
    loaded?;
    let delivered = match settings.workload.watchers {
        0 => None,
        _ => Some(watchers.finish(&pool[0], settings.time_limit, delivered_before).await?),
    };
    let elapsed = run.begins.elapsed();
    let busy = (busy() - busy_before).as_secs_f64() / elapsed.as_secs_f64();
    let record = run.record().clone();
    let closed = matches!(settings.pace, Pace::Closed { .. });
    Ok(Measurement {
        invalid_reasons: check_validity(&record, closed.then_some(busy)),
        lasted: record.last_answer.max(settings.lasts),
        usage: processes.since(&before),
        steal_time: CpuTimes::read().steal.saturating_sub(steal_before),
        began,
        busy,
        delivered,
        record,
    })
}

/// Returns how long the runtime's thread has been busy.
fn busy() -> Duration {
    Handle::current().metrics().worker_total_busy_duration(0)
}
