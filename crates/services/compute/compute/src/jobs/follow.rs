//! Follows a job to its end, on the leader.

use tokio::time::{Instant, timeout};
use tonic::Status;

use super::record::Event;
use super::registry::{Live, apply};
use super::store::not_found;
use super::{JobRequest, Jobs, Replies, limits, send};
use crate::limits::PROGRESS_INTERVAL;
use crate::wire::{Job, Progress};

/// Reads one job, and its changes.
pub(super) struct Follower<'a> {
    jobs: &'a Jobs,
    id: &'a str,
    /// Keeps a transient job readable after its end.
    transient: Option<Live>,
    /// What [`Follower::next`] has returned last, and when.
    last: Option<(Job, Instant)>,
}

impl<'a> Follower<'a> {
    pub(super) fn new(jobs: &'a Jobs, id: &'a str) -> Self {
        let transient = jobs.registry.get(id).filter(|live| !live.borrow().job.durable);
        Self { jobs, id, transient, last: None }
    }

    /// Returns the job as this node knows it now.
    pub(super) fn now(&self) -> Result<Job, Status> {
        if let Some(live) = &self.transient {
            return Ok(live.borrow().job.clone());
        }
        let record = self.jobs.store.record(self.id)?.ok_or_else(|| not_found(self.id))?;
        Ok(self.jobs.registry.with_progress(record.job))
    }

    /// Returns the job once it differs from the last one, or a heartbeat is due.
    pub(super) async fn next(&mut self) -> Result<Job, Status> {
        loop {
            let (seen, job) = (self.jobs.store.revision(), self.now()?);
            let is_known = |(last, at): &(Job, Instant)| {
                *last == job && at.elapsed() < limits::HEARTBEAT_INTERVAL
            };
            if !self.last.as_ref().is_some_and(is_known) {
                self.last = Some((job.clone(), Instant::now()));
                return Ok(job);
            }
            let _elapsed = timeout(PROGRESS_INTERVAL, self.jobs.store.changed_since(seen)).await;
        }
    }

    /// Asks the job to stop, unless it is stopping or has ended.
    pub(super) async fn cancel(&self, by: String) -> Result<(), Status> {
        let event = Event::Cancel { by };
        match &self.transient {
            Some(live) => apply(live, &event),
            None => drop(self.jobs.store.apply(self.id, &event).await?),
        }
        Ok(())
    }
}

/// Sends the replies of a durable job as if the request itself ran it.
pub(super) async fn send_replies<R: JobRequest>(
    jobs: &Jobs,
    id: &str,
    replies: &Replies<R::Reply>,
) -> Result<(), Status> {
    let (mut follower, mut noticed) = (Follower::new(jobs, id), Vec::new());
    loop {
        let job = follower.next().await?;
        let progress = job.progress.clone().unwrap_or_default();
        let progress = Progress { attempt: job.attempt, recorded_as: id.to_owned(), ..progress };
        send(replies, R::progress_reply(progress)).await?;
        for notice in job.notices.iter().filter(|it| !noticed.contains(*it)) {
            send(replies, R::notice_reply(notice.clone())).await?;
        }
        if let Some(error) = job.error() {
            return Err(error);
        }
        if job.has_ended() {
            return send(replies, R::result_reply(job)).await;
        }
        if !job.notices.is_empty() {
            noticed = job.notices;
        }
    }
}
