//! This node's executor: Ballista's, extended to poll the current leader and to track its tasks.

pub(crate) mod cancel;
pub(crate) mod cleanup;
mod compact;
mod guard;
mod poll;
pub(crate) mod resources;
pub(crate) mod tasks;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::serde::protobuf::ExecutorRegistration;
use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpcServer;
use ballista_core::serde::scheduler::{
    ExecutorOperatingSystemSpecification, ExecutorSpecification,
};
use ballista_core::{BALLISTA_PROTOCOL_VERSION, ids::new_instance_id};
use ballista_executor::execution_engine::DefaultExecutionEngine;
use ballista_executor::execution_engine::QueryStageExecutor;
use ballista_executor::execution_loop;
use ballista_executor::executor::Executor;
use ballista_executor::health::ExecutorHealth;
use ballista_executor::metrics::ExecutorMetricsCollector;
use synod_access::Availability;
use synod_consensus::StoreId;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};

use self::cleanup::TaskCleanup;
use self::poll::Poller;
use self::resources::Resources;
use self::tasks::{Tasks, Watched};
use crate::limits;
use crate::network::dial::Dialer;
use crate::network::pool::Connections;
use crate::network::sockets;
use crate::scheduler::poll_only::PollOnly;
use crate::scheduler::wake::WakeListener;
use crate::session::Sessions;

/// The executor of this node, with everything it needs to run tasks.
pub(crate) struct Worker {
    pub(crate) executor: Arc<Executor>,
    pub(crate) tasks: Arc<Tasks>,
    pub(crate) cleanup: TaskCleanup,
    poll_now: Arc<Notify>,
    sessions: Sessions,
    dialer: Dialer,
    leader: watch::Receiver<Option<StoreId>>,
    runtime: Handle,
}

impl Worker {
    /// Creates an executor that keeps shuffle data in `work` and processes `threads` partitions at
    /// once.
    pub(crate) fn new(
        work: &Path,
        resources: Arc<Resources>,
        threads: usize,
        sessions: Sessions,
        dialer: Dialer,
        leader: watch::Receiver<Option<StoreId>>,
        runtime: Handle,
    ) -> datafusion::error::Result<Self> {
        let poll_now = Arc::new(Notify::new());
        let tasks = Tasks::new(runtime.clone(), poll_now.clone());
        let environment = sessions.task_environment();
        let cleanup = TaskCleanup::of(&environment);
        let connections = Arc::new(Connections::new(runtime.clone()));
        let engine = DefaultExecutionEngine::with_client_pool(connections);
        let executor = Executor::new(
            registration(dialer.store(), threads),
            &work.to_string_lossy(),
            Arc::new(move |_| Ok(environment.clone())),
            sessions.config_producer(),
            Arc::new(sessions.functions()?),
            Arc::new(NoMetrics),
            threads,
            Arc::new(Watched::new(engine, tasks.clone(), resources)),
        );
        let executor = Arc::new(executor);
        Ok(Self { executor, tasks, cleanup, poll_now, sessions, dialer, leader, runtime })
    }

    /// Polls for tasks and runs them. Never returns; dropping the future ends the tasks.
    ///
    /// A node whose disk hangs still answers, and would get tasks that never end. So it leaves the engine until its disk works again,
    /// and the leader treats it as lost.
    pub(crate) async fn run(self, availability: Availability) {
        let id = self.executor.metadata.id.clone();
        let listener = WakeListener {
            dialer: self.dialer.clone(),
            leader: self.leader.clone(),
            executor: id,
            availability: availability.clone(),
            poll_now: self.poll_now.clone(),
            on_leader_term: self.on_leader_term(),
        };
        let poller = Poller::new(self.dialer, self.leader, self.tasks, availability);
        // Ballista's loop needs a gRPC client. This one calls the service directly, without a
        // connection.
        let scheduler = SchedulerGrpcServer::new(PollOnly(poller))
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let scheduler = SchedulerGrpcClient::new(scheduler)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let polling = execution_loop::poll_loop(
            scheduler,
            self.executor,
            self.sessions.codec(),
            Some(self.poll_now),
            None,
            ExecutorHealth::new(),
        );
        let (ended, ()) = tokio::join!(polling, listener.run());
        tracing::error!(?ended, "the executor stopped polling; this is a bug");
    }

    /// Returns the callback for a new leader term, which cancels the tasks of earlier terms and
    /// removes their data.
    fn on_leader_term(&self) -> Box<dyn Fn(&str) + Send + Sync> {
        let executor = self.executor.clone();
        let tasks = self.tasks.clone();
        let runtime = self.runtime.clone();
        Box::new(move |leader_term: &str| {
            let prefix = format!("{leader_term}-");
            for task in tasks.running() {
                if !task.job_id.as_str().starts_with(&prefix) {
                    let executor = executor.clone();
                    runtime.spawn(async move {
                        executor.cancel_task(task.job_id, task.stage_id, task.task_id).await
                    });
                }
            }
            let work = PathBuf::from(executor.work_dir());
            runtime.spawn_blocking(move || remove_other_terms(&work, &prefix));
        })
    }
}

/// Removes the data of jobs from other leader terms.
fn remove_other_terms(work: &Path, prefix: &str) {
    let Ok(entries) = std::fs::read_dir(work) else { return };
    for entry in entries.flatten() {
        if !entry.file_name().to_string_lossy().starts_with(prefix) {
            // The next start of the engine removes what remains.
            let _left = std::fs::remove_dir_all(entry.path());
        }
    }
}

fn registration(store: StoreId, threads: usize) -> ExecutorRegistration {
    ExecutorRegistration {
        id: new_instance_id(),
        host: Some(sockets::host(store)),
        port: sockets::PORT,
        grpc_port: sockets::PORT,
        specification: Some(ExecutorSpecification::default().with_vcores(threads as u32).into()),
        os_info: Some(ExecutorOperatingSystemSpecification::default().into()),
        ballista_protocol_version: BALLISTA_PROTOCOL_VERSION,
    }
}

/// Discards metrics. Ballista's default prints every plan with its metrics at the end of every
/// task.
struct NoMetrics;

impl ExecutorMetricsCollector for NoMetrics {
    fn record_stage(&self, _: &JobId, _: usize, _: usize, _: Arc<dyn QueryStageExecutor>) {}
}
