//! Runs the recorded jobs while this node leads group 0.
//!
//! The records are its only input. So it makes no difference who has written one: this node, an
//! earlier leader, or a proposal whose outcome was unknown.

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::{Code, Status};

use super::record::{Event, Record, backoff};
use super::registry::Live;
use super::submission::Submission;
use super::{Inner, JobRequest, attempt, limits};
use crate::scheduler::leader_term::LeaderTerm;
use crate::wire::job::State;

/// Returns only when the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut leader_terms = inner.leader_term.clone();
    loop {
        let leader_term = leader_terms.borrow_and_update().clone();
        let leading = async {
            let Some(leader_term) = leader_term else { return pending().await };
            tokio::join!(run_pending(&inner, &leader_term), sweep(&inner)).0
        };
        tokio::select! {
            changed = leader_terms.changed() => if changed.is_err() { return },
            never = leading => match never {},
        }
    }
}

/// Keeps one task running for each job that has not ended. Dropping this ends them.
async fn run_pending(inner: &Arc<Inner>, leader_term: &Arc<LeaderTerm>) -> Infallible {
    let (mut tasks, mut ids) = (JoinSet::new(), HashMap::new());
    let store = &inner.jobs.store;
    loop {
        let seen = store.revision();
        let Ok(pending) = store.pending() else {
            sleep(limits::RETRY_DELAY).await;
            continue;
        };
        for id in pending {
            if !ids.values().any(|known| *known == id) {
                let driver = Driver { inner: inner.clone(), leader_term: leader_term.clone(), id };
                let id = driver.id.clone();
                ids.insert(tasks.spawn(driver.run()).id(), id);
            }
        }
        tokio::select! {
            () = store.changed_since(seen) => {}
            // After a panic the job begins its next attempt.
            Some(ended) = tasks.join_next_with_id() => {
                ids.remove(&ended.map_or_else(|panic| panic.id(), |(task, ())| task));
            }
        }
    }
}

async fn sweep(inner: &Inner) -> Infallible {
    loop {
        inner.jobs.store.clock().sleep(limits::SWEEP_INTERVAL).await;
        if let Err(error) = inner.jobs.store.sweep().await {
            tracing::debug!(%error, "cannot delete the records of old jobs");
        }
    }
}

/// Takes one job to its end.
struct Driver {
    inner: Arc<Inner>,
    leader_term: Arc<LeaderTerm>,
    id: String,
}

impl Driver {
    async fn run(self) {
        let ran = match self.inner.jobs.store.request(&self.id) {
            Ok(None) => Ok(()),
            Ok(Some(Submission { map_reduce: Some(request), .. })) => self.drive(request).await,
            Ok(Some(Submission { sql: Some(request), .. })) => self.drive(request).await,
            Ok(Some(_)) => Err(Status::internal("it needs a later release")),
            Err(error) => Err(error),
        };
        if let Err(error) = ran {
            tracing::warn!(job = self.id, error = error.message(), "cannot run a job");
            sleep(limits::BACKOFF_MAX).await;
        }
    }

    async fn drive<R: JobRequest>(&self, request: R) -> Result<(), Status> {
        let mut record = self.apply(self.begin("the leader was lost")).await?;
        let registration = self.inner.jobs.registry.add(record.clone());
        let live = &registration.live;
        while record.job.state() == State::Running {
            live.send_replace(record.clone());
            let event = tokio::select! {
                event = self.attempt(live, request.clone()) => event,
                () = self.superseded(record.job.attempt) => self.begin("the leader changed"),
            };
            record = self.apply(event).await?;
        }
        if !record.job.has_ended() {
            record = self.apply(attempt::settle(&self.inner, &self.id, &request).await).await?;
        }
        let state = record.job.state().as_str_name();
        tracing::info!(job = self.id, state, attempts = record.job.attempt, "a job has ended");
        Ok(())
    }

    /// Runs the attempt that has begun, and returns what follows from it.
    async fn attempt<R: JobRequest>(&self, live: &Live, request: R) -> Event {
        let attempt = live.borrow().job.attempt;
        // Queries may hold all of the scheduler's permits, which is no reason to fail.
        drop(self.leader_term.jobs().acquire().await);
        match attempt::run(&self.inner, &self.leader_term, live, request, None).await {
            Ok(result) => Event::Published(result),
            Err(error) if error.code() == Code::Unavailable => {
                let reason = error.message();
                tracing::info!(job = self.id, attempt, reason, "a job was interrupted");
                live.send_modify(|record| record.job.progress = None);
                sleep(backoff(attempt)).await;
                self.begin(reason)
            }
            Err(error) => {
                Event::Fail { attempt, error, notices: live.borrow().job.notices.clone() }
            }
        }
    }

    /// Completes once the record says that this attempt must not continue.
    async fn superseded(&self, attempt: u32) {
        let store = &self.inner.jobs.store;
        loop {
            let seen = store.revision();
            if let Ok(Some(Record { job, .. })) = store.record(&self.id)
                && (job.state() != State::Running || job.attempt > attempt)
            {
                return;
            }
            store.changed_since(seen).await;
        }
    }

    fn begin(&self, interruption: &str) -> Event {
        Event::Begin { cluster: self.inner.jobs.store.cluster(), interruption: interruption.into() }
    }

    /// Records an event, however long group 0 is unavailable.
    async fn apply(&self, event: Event) -> Result<Record, Status> {
        let jobs = &self.inner.jobs;
        loop {
            match jobs.store.apply(&self.id, &event).await {
                Err(error) if error.code() == Code::Unavailable => sleep(limits::RETRY_DELAY).await,
                applied => return applied.inspect(|record| jobs.registry.count(&record.job)),
            }
        }
    }
}
