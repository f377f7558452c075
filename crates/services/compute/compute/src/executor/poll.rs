//! Polls for tasks, each processed once however often the connection breaks.
//!
//! Ballista's poll loop reports the ends of tasks with a poll, and receives new tasks with its
//! answer. If either message is lost, it is never repeated, and the job waits forever. Here each
//! poll has a number and is retried until it is answered, and [`crate::scheduler::assign`] answers a repeated
//! number with the same answer.

use super::tasks::Tasks;
use crate::limits;
use crate::network::dial::Dialer;
use crate::scheduler::poll_only::{POLL_NUMBER_KEY, PollHandler};
use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use ballista_core::serde::protobuf::{PollWorkParams, PollWorkResult};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_access::Availability;
use synod_backoff::Backoff;
use synod_consensus::StoreId;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// The executor's side: sends polls to the current leader.
pub(crate) struct Poller {
    dialer: Dialer,
    leader: watch::Receiver<Option<StoreId>>,
    tasks: Arc<Tasks>,
    availability: Availability,
    numbers: AtomicU64,
}

impl Poller {
    pub(crate) fn new(
        dialer: Dialer,
        leader: watch::Receiver<Option<StoreId>>,
        tasks: Arc<Tasks>,
        availability: Availability,
    ) -> Self {
        Self { dialer, leader, tasks, availability, numbers: AtomicU64::new(1) }
    }

    async fn try_once(
        &self,
        number: u64,
        params: &PollWorkParams,
    ) -> Result<PollWorkResult, Status> {
        let mut known = self.leader.clone();
        let leader = *known
            .wait_for(Option::is_some)
            .await
            .map_err(|_| Status::unavailable("this node is stopping"))?;
        let leader = leader.expect("waited for it");
        let mut client = SchedulerGrpcClient::new(self.dialer.connection(leader))
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let mut request = Request::new(params.clone());
        request.metadata_mut().insert(POLL_NUMBER_KEY, number.into());
        match tokio::time::timeout(limits::POLL_TIMEOUT, client.poll_work(request)).await {
            Ok(answer) => answer.map(Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("the scheduler did not answer")),
        }
    }
}

impl PollHandler for Poller {
    async fn poll(
        &self,
        request: Request<PollWorkParams>,
    ) -> Result<Response<PollWorkResult>, Status> {
        let params = request.into_inner();
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let backoff =
            Backoff { min: limits::POLL_RETRY_DELAY_MIN, max: limits::POLL_RETRY_DELAY_MAX };
        let mut pause = backoff.min;
        loop {
            // A poll would make the leader take this executor back.
            self.availability.until_disk_works().await;
            match self.try_once(number, &params).await {
                Ok(answer) => {
                    self.tasks.reported(&params.task_status);
                    return Ok(Response::new(answer));
                }
                Err(status) => tracing::debug!(%status, "retrying a poll for tasks"),
            }
            tokio::time::sleep(pause).await;
            pause = backoff.following(pause);
        }
    }
}
