//! Runs a request that is not recorded, for as long as its client waits.

use std::sync::Arc;

use synod_access::draw;
use tonic::Status;

use super::record::{Event, Record};
use super::registry::{Registration, apply};
use super::{Inner, JobRequest, Replies, attempt, send};
use crate::error::Error;
use crate::scheduler::leader_term::LeaderTerm;
use crate::wire::job::State;

/// Answers a request, unless it is cancelled.
pub(super) async fn run<R: JobRequest>(
    inner: &Inner,
    leader_term: &Arc<LeaderTerm>,
    mut record: Record,
    request: R,
    replies: Replies<R::Reply>,
) -> Result<(), Status> {
    // The id of a durable job has no dot.
    let id = format!("transient.{:016x}", u64::from_le_bytes(draw().map_err(Error::from)?));
    record.job.id.clone_from(&id);
    record.job.attempt = 1;
    let job = Transient(inner.jobs.registry.add(record));
    let (live, mut changes) = (&job.0.live, job.0.live.subscribe());
    let cancelled = async { drop(changes.wait_for(|it| it.job.state() != State::Running).await) };
    let ran = tokio::select! {
        ran = attempt::run(inner, leader_term, live, request.clone(), Some(&replies)) => Some(ran),
        () = cancelled => None,
    };
    if let Some(ran) = ran {
        return ran
            .map(|result| apply(live, &Event::Published(result)))
            .inspect_err(|it| job.fail(it));
    }
    apply(live, &attempt::settle(inner, &id, &request).await);
    let ended = live.borrow().job.clone();
    match ended.error() {
        Some(error) => Err(error),
        None => send(&replies, R::result_reply(ended)).await,
    }
}

/// Tells those who wait for a job that it has ended, also if its request is dropped.
struct Transient<'a>(Registration<'a>);

impl Transient<'_> {
    fn fail(&self, error: &Status) {
        apply(&self.0.live, &Event::Fail { attempt: 1, error: error.clone(), notices: vec![] });
        apply(&self.0.live, &Event::Discarded);
    }
}

impl Drop for Transient<'_> {
    fn drop(&mut self) {
        self.fail(&Status::internal("its client has left, or its leader has changed"));
    }
}
