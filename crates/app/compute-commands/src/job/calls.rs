//! The calls of the service `Jobs`.

use super::waiting::{Waiting, printable};
use futures::FutureExt;
use std::time::Duration;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::{Kind, UserChannel};
use synod_compute::wire::jobs_client::JobsClient;
use synod_compute::wire::{Job, JobName, ListJobsRequest, Progress};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Response, Status};

/// How long a client looks for a member that knows its job. All nodes can restart in this time.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);

/// The delay after all members were tried.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// A member that is silent for this long has vanished. It sends the job every five seconds, and
/// waits at most twenty for a leader.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn list(cluster: &Cluster) -> Result<Vec<Job>, Problem> {
    let call = |channel| async move { JobsClient::new(channel).list(ListJobsRequest {}).await };
    Ok(ask(cluster, Kind::Read, call).await?.jobs)
}

pub(super) async fn show(cluster: &Cluster, id: &str) -> Result<Job, Problem> {
    let call = |channel| async move { JobsClient::new(channel).show(name(id)).await };
    ask(cluster, Kind::Read, call).await
}

/// Returns the job, which may still be stopping.
pub(super) async fn cancel(cluster: &Cluster, id: &str) -> Result<Job, Problem> {
    let call = |channel| async move { JobsClient::new(channel).cancel(name(id)).await };
    ask(cluster, Kind::Repeatable, call).await
}

fn name(id: &str) -> JobName {
    JobName { id: id.to_owned() }
}

/// Makes a call, and keeps the meaning of the two errors that are not etcd's.
async fn ask<T, F>(
    cluster: &Cluster,
    kind: Kind,
    call: impl Fn(UserChannel) -> F,
) -> Result<T, Problem>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let sort = |response: Result<Response<T>, Status>| match response {
        Err(status) if [Code::NotFound, Code::Unimplemented].contains(&status.code()) => {
            Ok(Response::new(Err(problem(status))))
        }
        response => response.map(|response| response.map(Ok)),
    };
    cluster.call(kind, |channel| call(channel).map(sort)).await?
}

fn problem(status: Status) -> Problem {
    match status.code() {
        Code::NotFound => Problem::Absent(printable(status.message())),
        _ => Problem::of_job(&status, Kind::Read),
    }
}

/// Returns an ended job if it has succeeded, and otherwise its error.
pub(super) fn succeeded(job: Job) -> Result<Job, Problem> {
    let Some(error) = job.error() else { return Ok(job) };
    Err(Problem::Refused(printable(Problem::of_job(&error, Kind::Once).reason())))
}

/// What a client waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// The job has passed its checks and has tasks, or has ended.
    Start,
    End,
}

/// Follows a job through one member after the other. Once the job is known to exist, which it may
/// be from the start, an outage of all members is bridged for [`RECONNECT_TIMEOUT`].
pub(super) async fn wait(
    cluster: &Cluster,
    id: &str,
    waiting: &mut Waiting,
    until: Until,
    exists: bool,
) -> Result<Job, Problem> {
    let mut wait = Wait { cluster, id, waiting, until, heard: exists.then(Instant::now) };
    loop {
        let mut last = Problem::Usage("no endpoints are given".into());
        for member in 0..cluster.members() {
            match wait.at(member).await {
                Err(problem @ Problem::Unavailable(_)) => last = problem,
                outcome => return outcome,
            }
            wait.waiting.message("reconnecting");
        }
        if wait.heard.is_none_or(|heard| heard.elapsed() > RECONNECT_TIMEOUT) {
            return Err(last);
        }
        sleep(RECONNECT_DELAY).await;
    }
}

struct Wait<'a> {
    cluster: &'a Cluster,
    id: &'a str,
    waiting: &'a mut Waiting,
    until: Until,
    /// When a member has last reported the job.
    heard: Option<Instant>,
}

impl Wait<'_> {
    async fn at(&mut self, member: usize) -> Result<Job, Problem> {
        let mut client = JobsClient::new(self.cluster.one(member).await?);
        let mut jobs = in_time(client.wait(name(self.id))).await?.into_inner();
        while let Some(job) = in_time(jobs.message()).await? {
            self.heard = Some(Instant::now());
            job.notices.iter().for_each(|notice| self.waiting.notice(notice));
            if job.has_ended() || (self.until == Until::Start && job.progress.is_some()) {
                return Ok(job);
            }
            let progress = job.progress.unwrap_or_default();
            self.waiting.progress(&Progress { attempt: job.attempt, ..progress });
        }
        Err(Problem::Unavailable("the response ended early".into()))
    }
}

async fn in_time<T>(response: impl Future<Output = Result<T, Status>>) -> Result<T, Problem> {
    unless_silent(response).await.map_err(problem)
}

/// Waits for a response that a working member sends at once. The pings of a connection do not notice a member that was paused
/// before it accepted that connection.
pub(crate) async fn unless_silent<T>(
    response: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let silent = || Status::unavailable(format!("the member was silent for {SILENCE_TIMEOUT:?}"));
    timeout(SILENCE_TIMEOUT, response).await.unwrap_or_else(|_| Err(silent()))
}
