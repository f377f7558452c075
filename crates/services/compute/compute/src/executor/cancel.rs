//! The service through which the scheduler cancels tasks of this node's executor.
//!
//! Ballista offers it only for executors to which tasks are pushed. Its polling executors would
//! continue with the tasks of a cancelled job.

use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::serde::protobuf::executor_grpc_server::ExecutorGrpc;
use ballista_core::serde::protobuf::{
    CancelTasksParams, CancelTasksResult, LaunchMultiTaskParams, LaunchMultiTaskResult,
    LaunchTaskParams, LaunchTaskResult, RemoveJobDataParams, RemoveJobDataResult,
    StopExecutorParams, StopExecutorResult,
};
use ballista_executor::executor::Executor;
use tonic::{Request, Response, Status};

/// Cancels tasks of one executor.
pub(crate) struct Canceller(pub(crate) Arc<Executor>);

fn refuse<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("executors in this cluster poll for tasks"))
}

#[tonic::async_trait]
impl ExecutorGrpc for Canceller {
    async fn launch_task(
        &self,
        _: Request<LaunchTaskParams>,
    ) -> Result<Response<LaunchTaskResult>, Status> {
        refuse()
    }

    async fn launch_multi_task(
        &self,
        _: Request<LaunchMultiTaskParams>,
    ) -> Result<Response<LaunchMultiTaskResult>, Status> {
        refuse()
    }

    /// Does nothing: only an operator stops a node. An executor that the scheduler considers lost
    /// becomes known again with its next poll.
    async fn stop_executor(
        &self,
        _: Request<StopExecutorParams>,
    ) -> Result<Response<StopExecutorResult>, Status> {
        Ok(Response::new(StopExecutorResult {}))
    }

    async fn cancel_tasks(
        &self,
        request: Request<CancelTasksParams>,
    ) -> Result<Response<CancelTasksResult>, Status> {
        let mut all = true;
        for task in request.into_inner().task_infos {
            let job = JobId::from(task.job_id);
            let cancelled =
                self.0.cancel_task(job, task.stage_id as usize, task.task_id as usize).await;
            all &= cancelled.map_err(|error| Status::internal(error.to_string()))?;
        }
        Ok(Response::new(CancelTasksResult { cancelled: all }))
    }

    async fn remove_job_data(
        &self,
        _: Request<RemoveJobDataParams>,
    ) -> Result<Response<RemoveJobDataResult>, Status> {
        refuse()
    }
}
