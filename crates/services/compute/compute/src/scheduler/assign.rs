//! The scheduler's side of polls: processes each numbered poll once, and repeats the answer if the
//! poll is repeated.
//!
//! `executor/poll.rs` explains why. An executor sends its next number only after it has received the
//! previous answer, so storing one answer for each executor is enough.

use std::sync::{Arc, Weak};

use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::{PollWorkParams, PollWorkResult};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::leader_term::LeaderTerm;
use super::poll_only::{POLL_NUMBER_KEY, PollHandler};

/// Passes polls to the scheduler while this node runs one.
pub(crate) struct Assigner {
    leader_term: watch::Receiver<Option<Arc<LeaderTerm>>>,
}

impl Assigner {
    pub(crate) fn new(leader_term: watch::Receiver<Option<Arc<LeaderTerm>>>) -> Self {
        Self { leader_term }
    }
}

impl PollHandler for Assigner {
    async fn poll(
        &self,
        request: Request<PollWorkParams>,
    ) -> Result<Response<PollWorkResult>, Status> {
        let number = number_of(&request)?;
        let leader_term = self.leader_term.borrow().clone();
        let leader_term =
            leader_term.ok_or_else(|| Status::unavailable("this node is not the leader"))?;
        // Runs in a separate task, which a broken connection does not cancel: otherwise the
        // assigned tasks would be lost.
        let runtime = leader_term.runtime().clone();
        let weak = Arc::downgrade(&leader_term);
        drop(leader_term);
        let answer = runtime.spawn(answer(weak, number, request.into_inner()));
        answer.await.map_err(|_| Status::unavailable("this node is no longer the leader"))?
    }
}

fn number_of(request: &Request<PollWorkParams>) -> Result<u64, Status> {
    let text = request.metadata().get(POLL_NUMBER_KEY).and_then(|value| value.to_str().ok());
    text.and_then(|text| text.parse().ok())
        .ok_or_else(|| Status::invalid_argument("the poll has no valid number"))
}

async fn answer(
    leader_term: Weak<LeaderTerm>,
    number: u64,
    params: PollWorkParams,
) -> Result<Response<PollWorkResult>, Status> {
    let gone = || Status::unavailable("this node is no longer the leader");
    let leader_term = leader_term.upgrade().ok_or_else(gone)?;
    let executor = params.metadata.as_ref().map(|metadata| metadata.id.clone());
    let executor =
        executor.ok_or_else(|| Status::invalid_argument("the poll names no executor"))?;
    let last = leader_term.last_answers().of(&executor);
    let mut last = last.lock().await;
    if let Some((of, answer)) = last.as_ref()
        && *of == number
    {
        return Ok(Response::new(answer.clone()));
    }
    let answer = leader_term.scheduler().poll_work(Request::new(params)).await?.into_inner();
    *last = Some((number, answer.clone()));
    leader_term.cancel_abandoned_tasks(&executor).await;
    Ok(Response::new(answer))
}
