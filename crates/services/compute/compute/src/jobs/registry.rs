//! The jobs that this node runs as the leader, with their progress.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::record::{Event, Record};
use crate::wire::Job;
use crate::wire::job::{Kind, State};

/// The state of a running job. Of a durable job, it is a copy that adds what its attempt reports.
pub(super) type Live = watch::Sender<Record>;

/// What a node does, for `/metrics`. All but the tasks count what it does as the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobMetrics {
    /// Tasks that run now.
    pub tasks_running: u64,
    /// Queries that run now.
    pub queries_running: u64,
    /// MapReduce and COPY jobs that run now.
    pub jobs_running: u64,
    /// Durable jobs that have published their output.
    pub succeeded: u64,
    /// Durable jobs that have failed.
    pub failed: u64,
    /// Durable jobs that were cancelled.
    pub cancelled: u64,
    /// Attempts of durable jobs after their first.
    pub restarts: u64,
}

#[derive(Default)]
pub(super) struct Registry(Mutex<Contents>);

#[derive(Default)]
struct Contents {
    running: BTreeMap<String, Live>,
    totals: JobMetrics,
}

/// A job's place in the registry, which it leaves when this is dropped.
pub(super) struct Registration<'a> {
    registry: &'a Registry,
    pub(super) live: Live,
}

impl Registry {
    pub(super) fn add(&self, record: Record) -> Registration<'_> {
        let id = record.job.id.clone();
        let live = watch::Sender::new(record);
        self.lock().running.insert(id, live.clone());
        Registration { registry: self, live }
    }

    pub(super) fn get(&self, id: &str) -> Option<Live> {
        self.lock().running.get(id).cloned()
    }

    /// Returns the jobs that are not recorded.
    pub(super) fn transient(&self) -> Vec<Job> {
        let job = |live: &Live| Some(&live.borrow().job).filter(|job| !job.durable).cloned();
        self.lock().running.values().filter_map(job).collect()
    }

    /// Adds the progress and the notices of the running attempt to a recorded job.
    pub(super) fn with_progress(&self, mut job: Job) -> Job {
        if let Some(live) = self.get(&job.id).filter(|_| job.state() == State::Running) {
            let live = &live.borrow().job;
            if live.attempt == job.attempt {
                job.progress.clone_from(&live.progress);
                job.notices.clone_from(&live.notices);
            }
        }
        job
    }

    /// Counts a durable job that has ended, or has begun an attempt.
    pub(super) fn count(&self, job: &Job) {
        let totals = &mut self.lock().totals;
        match job.state() {
            State::Running => totals.restarts += u64::from(job.attempt > 1),
            State::Stopping => {}
            State::Succeeded => totals.succeeded += 1,
            State::Failed => totals.failed += 1,
            State::Cancelled => totals.cancelled += 1,
        }
    }

    pub(super) fn metrics(&self) -> JobMetrics {
        let Contents { running, totals } = &*self.lock();
        let queries = running.values().filter(|it| it.borrow().job.kind() == Kind::Query).count();
        let jobs_running = (running.len() - queries) as u64;
        JobMetrics { queries_running: queries as u64, jobs_running, ..*totals }
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        // The runner of a later leader term may have added the same job already.
        self.registry.lock().running.retain(|_, live| !live.same_channel(&self.live));
    }
}

/// Applies an event to a job that is only in memory.
pub(super) fn apply(live: &Live, event: &Event) {
    live.send_modify(|record| *record = record.after(event, synod_clock::machine_time_ms()));
}
