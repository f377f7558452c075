//! Answers one MapReduce request on the leader.

use tokio::sync::mpsc;
use tonic::Status;

use super::{Job, needs_version_3};
use crate::error::Error;
use crate::limits::CLUSTER_VERSION;
use crate::scheduler::job::ProgressSender;
use crate::scope::Scope;
use crate::wire::{MapReduceReply, MapReduceRequest, Progress, map_reduce_reply};

type Replies = mpsc::Sender<Result<MapReduceReply, Status>>;

/// Runs the job and publishes its output.
///
/// # Errors
///
/// `InvalidArgument` if the request cannot be fulfilled; `Internal` if a program failed, or a file
/// could not be read or written. There is then no output. `Unavailable` if the job must be run again.
pub(crate) async fn run(
    scope: &Scope,
    request: MapReduceRequest,
    replies: Replies,
) -> Result<(), Status> {
    scope.access.require_root().await.map_err(Error::from)?;
    check_version(scope.cluster_version(), &request)?;
    let done = super::run(scope, Job::check(request)?, &replies).await?;
    let reply = MapReduceReply { reply: Some(map_reduce_reply::Reply::Done(done)) };
    let sent = replies.send(Ok(reply)).await;
    sent.map_err(|_| Status::cancelled("the client no longer reads the answer"))
}

fn check_version(version: u32, request: &MapReduceRequest) -> Result<(), Error> {
    if version >= CLUSTER_VERSION || !needs_version_3(request) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the cluster has version {version}, in which a job has only --map, --reduce, --reduces and \
         paths on the nodes; upgrade all members, and the cluster to version {CLUSTER_VERSION}"
    )))
}

impl ProgressSender for Replies {
    async fn send_progress(&self, progress: Progress) -> bool {
        let reply = MapReduceReply { reply: Some(map_reduce_reply::Reply::Progress(progress)) };
        self.send(Ok(reply)).await.is_ok()
    }
}
