//! Ballista's scheduler service, which refuses everything except polls.
//!
//! Jobs arrive through the engine's own service, and the engine itself reports lost nodes, so no
//! node needs any other request.

use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::{
    CancelJobParams, CancelJobResult, CleanJobDataParams, CleanJobDataResult,
    CreateUpdateSessionParams, CreateUpdateSessionResult, ExecuteQueryParams, ExecuteQueryResult,
    ExecutorStoppedParams, ExecutorStoppedResult, GetJobMetricsParams, GetJobMetricsResult,
    GetJobStatusParams, GetJobStatusResult, HeartBeatParams, HeartBeatResult, PollWorkParams,
    PollWorkResult, RegisterExecutorParams, RegisterExecutorResult, RemoveSessionParams,
    RemoveSessionResult, UpdateTaskStatusParams, UpdateTaskStatusResult,
};
use tonic::{Request, Response, Status};

/// The metadata key of a poll's number. It names the version of the plans: a leader refuses polls without its own key, so it
/// gives tasks only to executors that decode them, and compute the same values.
pub(crate) const POLL_NUMBER_KEY: &str = "synod-poll-6";

/// Handles polls, the only requests of executors to a scheduler.
pub(crate) trait PollHandler: Send + Sync + 'static {
    /// Takes reports of ended tasks, and returns new tasks.
    fn poll(
        &self,
        request: Request<PollWorkParams>,
    ) -> impl Future<Output = Result<Response<PollWorkResult>, Status>> + Send;
}

/// Offers a [`PollHandler`] as Ballista's scheduler service.
pub(crate) struct PollOnly<P>(pub(crate) P);

fn refuse<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("executors in this cluster only poll for tasks"))
}

#[tonic::async_trait]
impl<P: PollHandler> SchedulerGrpc for PollOnly<P> {
    type ExecuteQueryPushStream = tokio_stream::Empty<Result<GetJobStatusResult, Status>>;

    async fn poll_work(
        &self,
        request: Request<PollWorkParams>,
    ) -> Result<Response<PollWorkResult>, Status> {
        self.0.poll(request).await
    }

    async fn register_executor(
        &self,
        _: Request<RegisterExecutorParams>,
    ) -> Result<Response<RegisterExecutorResult>, Status> {
        refuse()
    }

    async fn heart_beat_from_executor(
        &self,
        _: Request<HeartBeatParams>,
    ) -> Result<Response<HeartBeatResult>, Status> {
        refuse()
    }

    async fn update_task_status(
        &self,
        _: Request<UpdateTaskStatusParams>,
    ) -> Result<Response<UpdateTaskStatusResult>, Status> {
        refuse()
    }

    async fn create_update_session(
        &self,
        _: Request<CreateUpdateSessionParams>,
    ) -> Result<Response<CreateUpdateSessionResult>, Status> {
        refuse()
    }

    async fn remove_session(
        &self,
        _: Request<RemoveSessionParams>,
    ) -> Result<Response<RemoveSessionResult>, Status> {
        refuse()
    }

    async fn execute_query_push(
        &self,
        _: Request<ExecuteQueryParams>,
    ) -> Result<Response<Self::ExecuteQueryPushStream>, Status> {
        refuse()
    }

    async fn execute_query(
        &self,
        _: Request<ExecuteQueryParams>,
    ) -> Result<Response<ExecuteQueryResult>, Status> {
        refuse()
    }

    async fn get_job_status(
        &self,
        _: Request<GetJobStatusParams>,
    ) -> Result<Response<GetJobStatusResult>, Status> {
        refuse()
    }

    async fn get_job_metrics(
        &self,
        _: Request<GetJobMetricsParams>,
    ) -> Result<Response<GetJobMetricsResult>, Status> {
        refuse()
    }

    async fn executor_stopped(
        &self,
        _: Request<ExecutorStoppedParams>,
    ) -> Result<Response<ExecutorStoppedResult>, Status> {
        refuse()
    }

    async fn cancel_job(
        &self,
        _: Request<CancelJobParams>,
    ) -> Result<Response<CancelJobResult>, Status> {
        refuse()
    }

    async fn clean_job_data(
        &self,
        _: Request<CleanJobDataParams>,
    ) -> Result<Response<CleanJobDataResult>, Status> {
        refuse()
    }
}
