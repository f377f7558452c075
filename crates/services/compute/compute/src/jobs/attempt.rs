//! Runs one attempt of a job on the leader, and ends a job that is stopping.

use std::convert::Infallible;
use std::sync::Arc;

use synod_consensus::StoreId;
use tokio::sync::mpsc;
use tonic::Status;

use super::record::{Event, JobResult};
use super::registry::Live;
use super::{Inner, JobRequest, Replies, limits, send};
use crate::limits::REPLIES_QUEUE;
use crate::network::presence::missing_engines;
use crate::scheduler::leader_term::LeaderTerm;
use crate::scope::{JobAttempt, Scope};
use crate::storage::Storage;
use crate::wire::Job;

/// Runs a request with the rights of the job's caller. What it reports goes to `live`, and to
/// `client` if there is one.
pub(super) async fn run<R: JobRequest>(
    inner: &Inner,
    leader_term: &Arc<LeaderTerm>,
    live: &Live,
    request: R,
    client: Option<&Replies<R::Reply>>,
) -> Result<JobResult, Status> {
    let access = live.borrow().caller.access(&inner.access_control, request.name());
    let mut idle = access.members();
    idle.retain(|member| !leader_term.has_executor(StoreId(member.id)));
    let job = attempt_of(&live.borrow().job);
    let (dialer, connections) = (inner.dialer.clone(), inner.connections.clone());
    let (scope, notices) =
        Scope::new(job, leader_term.clone(), dialer, connections, access, inner.files.clone());
    if let Some(missing) = missing_engines(&inner.dialer, idle).await {
        scope.notice(format!("the job runs on fewer nodes; {missing}"));
    }
    let (to, from) = mpsc::channel(REPLIES_QUEUE);
    let running =
        async { tokio::join!(request.run(&scope, to), report::<R>(notices, from, live, client)) };
    tokio::select! {
        (ran, reported) = running => reported.and(ran)?,
        refusal = scope.withdrawn() => return Err(refusal.into()),
        never = probe_disks(inner) => match never {},
    }
    let Job { done, arrow, rows, notices, .. } = live.borrow().job.clone();
    Ok(JobResult { done, arrow, rows, notices })
}

/// A member notices that its disk hangs only when the others commit entries without it. In a cluster
/// without writes, it would keep its tasks for ever.
async fn probe_disks(inner: &Inner) -> Infallible {
    loop {
        tokio::time::sleep(limits::DISK_PROBE_INTERVAL).await;
        if let Err(error) = inner.jobs.store.propose_nothing().await {
            tracing::debug!(%error, "cannot probe the disks of the members");
        }
    }
}

fn attempt_of(job: &Job) -> JobAttempt {
    JobAttempt { id: job.id.clone(), is_durable: job.durable, attempt: job.attempt }
}

/// Passes on the replies of an attempt, and its notices before the replies that follow them.
async fn report<R: JobRequest>(
    mut notices: mpsc::Receiver<String>,
    mut replies: mpsc::Receiver<Result<R::Reply, Status>>,
    live: &Live,
    client: Option<&Replies<R::Reply>>,
) -> Result<(), Status> {
    loop {
        let reply = tokio::select! {
            biased;
            Some(notice) = notices.recv() => {
                live.send_modify(|record| keep_notice(&mut record.job, &notice));
                R::notice_reply(notice)
            }
            reply = replies.recv() => {
                let Some(reply) = reply.transpose()? else { return Ok(()) };
                live.send_modify(|record| R::observe(&reply, &mut record.job));
                reply
            }
        };
        if let Some(client) = client {
            send(client, reply).await?;
        }
    }
}

fn keep_notice(job: &mut Job, notice: &str) {
    let kept: usize = job.notices.iter().map(String::len).sum();
    if kept + notice.len() <= limits::NOTICES_BYTES_MAX {
        job.notices.push(notice.to_owned());
    }
}

/// Returns the event that ends a stopping job, whose attempt was dropped. Waits for as long as the
/// cluster's files are unavailable: only they show whether the output exists.
pub(super) async fn settle<R: JobRequest>(inner: &Inner, id: &str, request: &R) -> Event {
    let storage = Storage::new(inner.jobs.node.clone(), inner.files.clone());
    loop {
        match request.settle(&storage).await {
            Ok(Some(result)) => return Event::Published(result),
            Ok(None) => return Event::Discarded,
            Err(error) if error.is_unavailable() => {
                tracing::debug!(job = id, %error, "cannot end a job yet");
                tokio::time::sleep(limits::RETRY_DELAY).await;
            }
            Err(error) => {
                tracing::warn!(job = id, %error, "cannot remove a job's staged files: delete them");
                return Event::Discarded;
            }
        }
    }
}
