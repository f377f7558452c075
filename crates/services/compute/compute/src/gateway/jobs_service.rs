//! The service `Jobs`, whose calls the gateway passes to the leader.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::Gateway;
use super::reply_stream::ReplyStream;
use super::request::{RequestHandler, status_or_unavailable};
use crate::jobs::{Call, Inner, Replies, send};
use crate::scheduler::leader_term::LeaderTerm;
use crate::wire::jobs_client::JobsClient;
use crate::wire::{Caller, Job, JobList, JobName, ListJobsRequest, jobs_server};

#[tonic::async_trait]
impl jobs_server::Jobs for Gateway {
    type WaitStream = BoxStream<'static, Result<Job, Status>>;

    async fn list(&self, request: Request<ListJobsRequest>) -> Result<Response<JobList>, Status> {
        first(self.respond(request.map(|_| Call::List))).await.map(Response::new)
    }

    async fn show(&self, request: Request<JobName>) -> Result<Response<Job>, Status> {
        let reply = first(self.respond(request.map(|name| Call::Show(name.id)))).await?;
        Ok(Response::new(only_job(reply)))
    }

    async fn cancel(&self, request: Request<JobName>) -> Result<Response<Job>, Status> {
        let reply = first(self.respond(request.map(|name| Call::Cancel(name.id)))).await?;
        Ok(Response::new(only_job(reply)))
    }

    async fn wait(&self, request: Request<JobName>) -> Result<Response<Self::WaitStream>, Status> {
        let replies = self.respond(request.map(|name| Call::Wait(name.id)));
        Ok(Response::new(replies.map_ok(only_job).boxed()))
    }
}

async fn first(mut replies: ReplyStream<JobList>) -> Result<JobList, Status> {
    replies.next().await.unwrap_or_else(|| Err(Status::unavailable("the leader sent no response")))
}

fn only_job(mut reply: JobList) -> Job {
    reply.jobs.pop().expect("a reply about one job has that job")
}

impl RequestHandler for Call {
    async fn answer(
        self,
        inner: &Inner,
        _: &Arc<LeaderTerm>,
        caller: &Caller,
        replies: Replies<JobList>,
    ) -> Result<(), Status> {
        self.serve(inner, caller, &replies).await
    }

    async fn forward(
        request: Request<Self>,
        to: Channel,
        replies: Replies<JobList>,
    ) -> Result<(), Status> {
        let mut client = JobsClient::new(to);
        let (metadata, extensions, call) = request.into_parts();
        let about = |id| Request::from_parts(metadata.clone(), extensions.clone(), JobName { id });
        let send_job = async |job| send(&replies, JobList { jobs: vec![job] }).await;
        let forwarding = async {
            match call {
                Self::List => {
                    let list =
                        client.list(about(String::new()).map(|_| ListJobsRequest {})).await?;
                    send(&replies, list.into_inner()).await
                }
                Self::Show(id) => send_job(client.show(about(id)).await?.into_inner()).await,
                Self::Cancel(id) => send_job(client.cancel(about(id)).await?.into_inner()).await,
                Self::Wait(id) => {
                    let mut jobs = client.wait(about(id)).await?.into_inner();
                    while let Some(job) = jobs.message().await? {
                        send_job(job).await?;
                    }
                    Ok(())
                }
            }
        };
        forwarding.await.map_err(status_or_unavailable)
    }

    /// The next leader can answer every call again.
    fn with_attempt(reply: JobList, _: u32) -> (JobList, bool) {
        (reply, false)
    }
}
