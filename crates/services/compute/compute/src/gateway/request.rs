//! The kinds of requests, with a common interface for the gateway.

use std::sync::Arc;

use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

use crate::jobs::{self, Inner, Replies, StreamingRequest};
use crate::limits;
use crate::scheduler::leader_term::LeaderTerm;
use crate::wire::compute_client::ComputeClient;
use crate::wire::{
    Caller, MapReduceReply, MapReduceRequest, Progress, SqlReply, SqlRequest, map_reduce_reply,
    sql_reply,
};

/// How the gateway has a request answered.
pub(crate) trait RequestHandler: StreamingRequest {
    /// Adds to a request what must stay the same in all attempts.
    ///
    /// # Errors
    ///
    /// If the operating system has no random numbers.
    fn prepare(self) -> Result<Self, Status> {
        Ok(self)
    }

    /// Answers the request on this node, which is the leader.
    fn answer(
        self,
        inner: &Inner,
        leader_term: &Arc<LeaderTerm>,
        caller: &Caller,
        replies: Replies<Self::Reply>,
    ) -> impl Future<Output = Result<(), Status>> + Send;

    /// Has another node answer the request.
    fn forward(
        request: Request<Self>,
        to: Channel,
        replies: Replies<Self::Reply>,
    ) -> impl Future<Output = Result<(), Status>> + Send;

    /// Returns the reply with the number of the attempt, and whether it contains results, which
    /// cannot be revoked.
    fn with_attempt(reply: Self::Reply, attempt: u32) -> (Self::Reply, bool);
}

impl RequestHandler for SqlRequest {
    fn prepare(self) -> Result<Self, Status> {
        Ok(Self { id: id_or_new(self.id)?, ..self })
    }

    async fn answer(
        self,
        inner: &Inner,
        leader_term: &Arc<LeaderTerm>,
        caller: &Caller,
        replies: Replies<SqlReply>,
    ) -> Result<(), Status> {
        jobs::answer(inner, leader_term, caller, self, replies).await
    }

    async fn forward(
        request: Request<Self>,
        to: Channel,
        replies: Replies<SqlReply>,
    ) -> Result<(), Status> {
        let stream = client(to).sql(request).await.map_err(status_or_unavailable)?;
        copy(stream.into_inner(), replies).await
    }

    fn with_attempt(mut reply: SqlReply, attempt: u32) -> (SqlReply, bool) {
        match &mut reply.reply {
            Some(sql_reply::Reply::Progress(progress)) => number(progress, attempt),
            Some(sql_reply::Reply::Notice(_)) => {}
            _ => return (reply, true),
        }
        (reply, false)
    }
}

impl RequestHandler for MapReduceRequest {
    fn prepare(self) -> Result<Self, Status> {
        Ok(Self { id: id_or_new(self.id)?, ..self })
    }

    async fn answer(
        self,
        inner: &Inner,
        leader_term: &Arc<LeaderTerm>,
        caller: &Caller,
        replies: Replies<MapReduceReply>,
    ) -> Result<(), Status> {
        jobs::answer(inner, leader_term, caller, self, replies).await
    }

    async fn forward(
        request: Request<Self>,
        to: Channel,
        replies: Replies<MapReduceReply>,
    ) -> Result<(), Status> {
        let stream = client(to).map_reduce(request).await.map_err(status_or_unavailable)?;
        copy(stream.into_inner(), replies).await
    }

    fn with_attempt(mut reply: MapReduceReply, attempt: u32) -> (MapReduceReply, bool) {
        match &mut reply.reply {
            Some(map_reduce_reply::Reply::Progress(progress)) => number(progress, attempt),
            Some(map_reduce_reply::Reply::Notice(_)) => {}
            _ => return (reply, true),
        }
        (reply, false)
    }
}

/// Gives a job an id that all attempts share, so that it is not run again if the leader was lost
/// after it had published its output.
fn id_or_new(id: String) -> Result<String, Status> {
    if !id.is_empty() {
        return Ok(id);
    }
    jobs::new_id().map_err(|error| Status::internal(error.to_string()))
}

/// Sets the gateway's number of the attempt. A durable job counts its own.
fn number(progress: &mut Progress, attempt: u32) {
    if progress.recorded_as.is_empty() {
        progress.attempt = attempt;
    }
}

fn client(to: Channel) -> ComputeClient<Channel> {
    ComputeClient::new(to)
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX)
}

async fn copy<T>(mut from: Streaming<T>, to: Replies<T>) -> Result<(), Status> {
    loop {
        match from.message().await {
            Ok(None) => return Ok(()),
            Ok(Some(reply)) => {
                let sent = to.send(Ok(reply)).await;
                sent.map_err(|_| Status::cancelled("the client no longer reads the answer"))?;
            }
            Err(status) => return Err(status_or_unavailable(status)),
        }
    }
}

/// Returns the status that the other node sent, or `Unavailable` if the connection failed.
pub(crate) fn status_or_unavailable(status: Status) -> Status {
    use std::error::Error;
    if status.source().is_some() {
        return Status::unavailable(format!(
            "the connection to the leader was lost: {}",
            status.message()
        ));
    }
    status
}
