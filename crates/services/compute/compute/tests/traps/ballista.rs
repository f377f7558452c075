//! Ballista's scheduler and several executors in one process, with polls that can be lost.
//!
//! The executors share one directory, so all shuffle data is local to each of them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ballista_core::extension::SessionConfigExt;
use ballista_core::registry::BallistaFunctionRegistry;
use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use ballista_core::serde::protobuf::scheduler_grpc_server::{SchedulerGrpc, SchedulerGrpcServer};
use ballista_core::serde::protobuf::{
    ExecutorRegistration, ExecutorStoppedParams, PollWorkParams, PollWorkResult,
    job_status::Status as JobState,
};
use ballista_core::serde::scheduler::{
    ExecutorOperatingSystemSpecification, ExecutorSpecification,
};
use ballista_core::serde::{BallistaCodec, BallistaLogicalExtensionCodec};
use ballista_core::utils::default_session_builder;
use ballista_core::{BALLISTA_PROTOCOL_VERSION, JobId};
use ballista_executor::execution_loop::poll_loop;
use ballista_executor::executor::Executor;
use ballista_executor::health::ExecutorHealth;
use ballista_scheduler::cluster::BallistaCluster;
use ballista_scheduler::config::SchedulerConfig;
use ballista_scheduler::metrics::NoopMetricsCollector;
use ballista_scheduler::scheduler_server::SchedulerServer;
use ballista_scheduler::state::execution_stage::ExecutionStage;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion_proto::protobuf::{LogicalPlanNode, PhysicalPlanNode};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::{Notify, watch};
use tokio::task::{AbortHandle, JoinSet};
use tonic::{Request, Response, Status};

use crate::operators::TestCodec;
use crate::poll_only::PollHandler;
use crate::poll_only::PollOnly;

/// Longer than anything here takes.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A job's stages by their number.
pub(crate) type Stages = HashMap<usize, ExecutionStage>;

type Scheduler = SchedulerServer<LogicalPlanNode, PhysicalPlanNode>;

/// What is to be lost once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The scheduler has answered with tasks; the answer does not arrive.
    AnswerWithTasks,
    /// A poll that reports ends of tasks does not reach the scheduler.
    RequestWithReports,
}

/// How a job stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Running,
    Ended,
}

pub(crate) struct Ballista {
    scheduler: Scheduler,
    link: Arc<Link>,
    polling: BTreeMap<String, AbortHandle>,
    _executors: JoinSet<()>,
    _directory: TempDir,
}

/// The way from executors to the scheduler.
struct Link {
    scheduler: Scheduler,
    lose: Mutex<Option<Loss>>,
    /// Whose poll was lost.
    lost: watch::Sender<Option<String>>,
    polls: AtomicUsize,
    polled: Notify,
}

impl Ballista {
    pub(crate) async fn start(executors: usize, cores: usize) -> Self {
        let mut scheduler = scheduler();
        scheduler.init().await.unwrap();
        let (lost, _) = watch::channel(None);
        let link = Arc::new(Link {
            scheduler: scheduler.clone(),
            lose: Mutex::default(),
            lost,
            polls: AtomicUsize::new(0),
            polled: Notify::new(),
        });
        let directory = tempfile::tempdir().unwrap();
        let mut running = JoinSet::new();
        let mut polling = BTreeMap::new();
        for number in 0..executors {
            let id = format!("executor{number}");
            let executor = executor(&id, cores, &directory);
            let client = SchedulerGrpcServer::new(PollOnly(link.clone()));
            let client = SchedulerGrpcClient::new(client);
            let handle = running.spawn(async move {
                let health = ExecutorHealth::new();
                poll_loop(client, executor, codec(), None, None, health).await.unwrap();
            });
            polling.insert(id, handle);
        }
        Self { scheduler, link, polling, _executors: running, _directory: directory }
    }

    pub(crate) fn lose_next(&self, loss: Loss) {
        *self.link.lose.lock() = Some(loss);
    }

    /// Waits for the loss; says which executor's poll it was.
    pub(crate) async fn lost(&self) -> String {
        let mut lost = self.link.lost.subscribe();
        let lost =
            tokio::time::timeout(TEST_TIMEOUT, lost.wait_for(Option::is_some)).await.unwrap();
        lost.unwrap().clone().unwrap()
    }

    /// Waits for so many more polls.
    pub(crate) async fn polls(&self, count: usize) {
        let until = self.link.polls.load(Ordering::SeqCst) + count;
        while self.link.polls.load(Ordering::SeqCst) < until {
            self.link.polled.notified().await;
        }
    }

    pub(crate) async fn declare_lost(&self, executor: &str) {
        let params =
            ExecutorStoppedParams { executor_id: executor.to_owned(), reason: "test".to_owned() };
        SchedulerGrpc::executor_stopped(&self.scheduler, Request::new(params)).await.unwrap();
    }

    /// Nothing is heard of an executor any more, and it is declared lost.
    pub(crate) async fn kill(&self, executor: &str) {
        self.polling[executor].abort();
        self.declare_lost(executor).await;
    }

    pub(crate) async fn submit(&self, plan: Arc<dyn ExecutionPlan>) -> Job {
        let session = Arc::new(SessionContext::new_with_config(SessionConfig::new_with_ballista()));
        let id = self.scheduler.submit_physical_plan("test", session, plan, None).await.unwrap();
        Job { scheduler: self.scheduler.clone(), id }
    }
}

pub(crate) struct Job {
    scheduler: Scheduler,
    id: JobId,
}

impl Job {
    /// Waits for the job's end; how many rows its answer has, or why it failed.
    pub(crate) async fn rows(&self) -> Result<usize, String> {
        let ended = async {
            loop {
                match self.status().await {
                    Some(JobState::Successful(done)) => {
                        let parts = done.partition_location.into_iter();
                        let rows = parts.map(|part| part.partition_stats.unwrap().num_rows);
                        return Ok(rows.map(|rows| rows as usize).sum());
                    }
                    Some(JobState::Failed(failed)) => return Err(failed.error),
                    _ => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            }
        };
        tokio::time::timeout(TEST_TIMEOUT, ended).await.expect("the job hangs")
    }

    pub(crate) async fn state(&self) -> State {
        match self.status().await {
            Some(JobState::Running(_)) => State::Running,
            _ => State::Ended,
        }
    }

    /// Waits until something can be seen of the running job's stages.
    pub(crate) async fn until<T>(&self, see: impl Fn(&Stages) -> Option<T>) -> T {
        let seen = async {
            loop {
                let running = self.scheduler.state.task_manager.get_running_job_cache();
                if let Some(job) = running.get(&self.id)
                    && let Some(seen) = see(job.execution_graph.read().await.stages())
                {
                    return seen;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TEST_TIMEOUT, seen).await.expect("the job never comes so far")
    }

    async fn status(&self) -> Option<JobState> {
        let status = self.scheduler.state.task_manager.get_job_status(&self.id).await.unwrap();
        status.and_then(|status| status.status)
    }
}

impl PollHandler for Arc<Link> {
    async fn poll(
        &self,
        request: Request<PollWorkParams>,
    ) -> Result<Response<PollWorkResult>, Status> {
        let executor = request.get_ref().metadata.as_ref().unwrap().id.clone();
        let reports = !request.get_ref().task_status.is_empty();
        self.polls.fetch_add(1, Ordering::SeqCst);
        self.polled.notify_waiters();
        self.polled.notify_one();
        if reports && self.loses(Loss::RequestWithReports, &executor) {
            return Err(Status::unavailable("the poll was lost"));
        }
        let answer = self.scheduler.poll_work(request).await?;
        if !answer.get_ref().tasks.is_empty() && self.loses(Loss::AnswerWithTasks, &executor) {
            return Err(Status::unavailable("the answer was lost"));
        }
        Ok(answer)
    }
}

impl Link {
    fn loses(&self, loss: Loss, executor: &str) -> bool {
        let mut lose = self.lose.lock();
        if *lose != Some(loss) {
            return false;
        }
        *lose = None;
        self.lost.send_replace(Some(executor.to_owned()));
        true
    }
}

fn scheduler() -> Scheduler {
    let config = Arc::new(SessionConfig::new_with_ballista);
    let cluster = BallistaCluster::new_memory("test", Arc::new(default_session_builder), config);
    let metrics = Arc::new(NoopMetricsCollector::default());
    // Everything as it comes, but that executors poll.
    let config = Arc::new(
        SchedulerConfig::default()
            .with_scheduler_policy(ballista_core::config::TaskSchedulingPolicy::PullStaged),
    );
    SchedulerServer::new("test".to_owned(), cluster, codec(), config, metrics)
}

fn codec() -> BallistaCodec {
    BallistaCodec::new(
        Arc::new(BallistaLogicalExtensionCodec::default()),
        Arc::new(TestCodec::default()),
    )
}

fn executor(id: &str, cores: usize, directory: &TempDir) -> Arc<Executor> {
    let metadata = ExecutorRegistration {
        id: id.to_owned(),
        host: Some("localhost".to_owned()),
        port: 1,
        grpc_port: 1,
        specification: Some(ExecutorSpecification::default().with_vcores(cores as u32).into()),
        os_info: Some(ExecutorOperatingSystemSpecification::default().into()),
        ballista_protocol_version: BALLISTA_PROTOCOL_VERSION,
    };
    let runtime = Arc::new(RuntimeEnv::default());
    Arc::new(Executor::with_default_execution_engine(
        metadata,
        directory.path().to_str().unwrap(),
        Arc::new(move |_| Ok(runtime.clone())),
        Arc::new(SessionConfig::new_with_ballista),
        Arc::new(BallistaFunctionRegistry::default()),
        Arc::new(ballista_executor::metrics::LoggingMetricsCollector::default()),
        cores,
    ))
}
