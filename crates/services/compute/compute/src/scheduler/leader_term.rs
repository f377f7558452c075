//! The scheduler of one leader term, from when this node becomes the leader until it loses
//! leadership.
//!
//! A leader term has its own threads, because Ballista's scheduler starts tasks that never end.
//! When the term is dropped, its threads end and its jobs are lost. Its name is the prefix of the
//! names of all its jobs, so that executors can recognize the jobs of earlier terms.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ballista_core::error::{BallistaError, Result};
use ballista_core::serde::protobuf::ExecutorStoppedParams;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_scheduler::cluster::BallistaCluster;
use ballista_scheduler::metrics::NoopMetricsCollector;
use ballista_scheduler::scheduler_server::{JobIdGenerator, SchedulerServer};
use ballista_scheduler::state::execution_graph::RunningTaskInfo;
use datafusion_proto::protobuf::{LogicalPlanNode, PhysicalPlanNode};
use parking_lot::Mutex;
use synod_consensus::StoreId;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Semaphore, watch};
use tonic::Request;

use super::last_answers::LastAnswers;
use crate::limits;
use crate::session::Sessions;

/// Ballista's scheduler for DataFusion's plans.
pub(crate) type Scheduler = SchedulerServer<LogicalPlanNode, PhysicalPlanNode>;

/// A running scheduler, and the state that the engine keeps for it.
pub(crate) struct LeaderTerm {
    name: String,
    scheduler: Scheduler,
    sessions: Sessions,
    threads: Threads,
    executors: watch::Sender<BTreeMap<String, ExecutorStreams>>,
    /// Incremented whenever executors should poll.
    work: watch::Sender<u64>,
    last_answers: LastAnswers,
    jobs: Arc<Semaphore>,
    /// The number of executors that were lost.
    losses: watch::Sender<u64>,
    /// The tasks that executors ran when they were declared lost, by executor. The scheduler forgets them, so one that is alive
    /// after all would never be told to cancel them.
    abandoned: Mutex<BTreeMap<String, Vec<RunningTaskInfo>>>,
    cluster: BallistaCluster,
}

/// What the engine knows of an executor.
struct ExecutorStreams {
    store: StoreId,
    /// The number of its open wake-up streams. There is more than one only around a reconnection.
    streams: usize,
    /// The number of wake-up streams that it has opened so far.
    opened: u64,
}

impl LeaderTerm {
    /// Starts a scheduler. `name` must be unique.
    pub(crate) async fn start(name: String, sessions: Sessions) -> Result<Arc<Self>> {
        let threads = Threads::start()?;
        let (work, _) = watch::channel(0);
        let (losses, _) = watch::channel(0);
        let cluster = BallistaCluster::new_memory(
            name.as_str(),
            sessions.builder(),
            sessions.config_producer(),
        );
        let mut scheduler = build_scheduler(&name, &sessions, cluster.clone(), work.clone());
        // Tasks that the scheduler spawns must run on the threads of the leader term.
        let begun = threads.handle().spawn(async move {
            scheduler.init().await?;
            Ok::<_, BallistaError>(scheduler)
        });
        let scheduler =
            begun.await.map_err(|error| BallistaError::General(error.to_string()))??;
        Ok(Arc::new(Self {
            name,
            scheduler,
            sessions,
            threads,
            executors: watch::Sender::default(),
            work,
            last_answers: LastAnswers::default(),
            jobs: Arc::new(Semaphore::new(limits::JOBS_MAX)),
            losses,
            abandoned: Mutex::default(),
            cluster,
        }))
    }

    /// Returns the name of this leader term.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Returns the last answers to polls.
    pub(crate) fn last_answers(&self) -> &LastAnswers {
        &self.last_answers
    }

    /// Returns a semaphore with one permit for each job that may run at the same time.
    pub(crate) fn jobs(&self) -> &Arc<Semaphore> {
        &self.jobs
    }

    /// Returns the runtime of the scheduler's own work, which ends with the leader term.
    pub(crate) fn runtime(&self) -> &Handle {
        self.threads.handle()
    }

    /// Returns a value that changes whenever an executor is lost.
    pub(crate) fn losses(&self) -> watch::Receiver<u64> {
        self.losses.subscribe()
    }

    /// Returns the state of the scheduler, which includes that of finished jobs.
    pub(crate) fn cluster(&self) -> &BallistaCluster {
        &self.cluster
    }

    /// Returns a value that changes whenever executors should poll.
    pub(crate) fn work(&self) -> watch::Receiver<u64> {
        self.work.subscribe()
    }

    /// Records that an executor has opened a wake-up stream.
    pub(crate) fn stream_opened(&self, executor: &str, store: StoreId) {
        self.executors.send_modify(|executors| {
            let new = ExecutorStreams { store, streams: 0, opened: 0 };
            let executor_streams = executors.entry(executor.to_owned()).or_insert(new);
            executor_streams.streams += 1;
            executor_streams.opened += 1;
        });
    }

    /// Whether a store's executor has a wake-up stream.
    pub(crate) fn has_executor(&self, store: StoreId) -> bool {
        self.executors.borrow().values().any(|it| it.store == store && it.streams > 0)
    }

    /// Waits until each known executor has a wake-up stream or was declared lost, which
    /// takes at most [`limits::RECONNECT_TIMEOUT`]. A job that started earlier could be assigned
    /// to an executor that is gone, and might have to restart when that is declared lost.
    pub(crate) async fn wait_for_executors(&self) {
        let mut executors = self.executors.subscribe();
        let there =
            |known: &BTreeMap<String, ExecutorStreams>| known.values().all(|one| one.streams > 0);
        // The sender lives as long as `self`.
        let _there = executors.wait_for(there).await;
    }

    /// Records that a wake-up stream has ended. The executor is lost unless it opens another within
    /// [`limits::RECONNECT_TIMEOUT`].
    pub(crate) fn stream_closed(self: &Arc<Self>, executor: String) {
        let Some(opened) = self.remove_stream(&executor) else { return };
        let leader_term = Arc::downgrade(self);
        self.runtime().spawn(async move {
            tokio::time::sleep(limits::RECONNECT_TIMEOUT).await;
            let Some(leader_term) = leader_term.upgrade() else { return };
            if leader_term.opened_none_since(&executor, opened) {
                leader_term.declare_lost(executor, "its stream to the leader ended").await;
            }
        });
    }

    /// Removes a stream. If it was the last one, returns how many had been opened.
    fn remove_stream(&self, executor: &str) -> Option<u64> {
        let mut last_of = None;
        self.executors.send_modify(|executors| {
            let Some(executor_streams) = executors.get_mut(executor) else { return };
            executor_streams.streams = executor_streams.streams.saturating_sub(1);
            last_of = (executor_streams.streams == 0).then_some(executor_streams.opened);
        });
        last_of
    }

    /// Returns whether no stream was opened after the first `opened` ones.
    fn opened_none_since(&self, executor: &str, opened: u64) -> bool {
        self.executors
            .borrow()
            .get(executor)
            .is_some_and(|executor_streams| executor_streams.opened == opened)
    }

    /// Declares all executors of a store lost.
    pub(crate) async fn declare_store_lost(&self, store: StoreId) {
        let lost: Vec<String> = {
            let executors = self.executors.borrow();
            let of_store =
                executors.iter().filter(|(_, executor_streams)| executor_streams.store == store);
            of_store.map(|(executor, _)| executor.clone()).collect()
        };
        for executor in lost {
            self.declare_lost(executor, "its node is gone").await;
        }
    }

    async fn declare_lost(&self, executor: String, reason: &str) {
        tracing::warn!(executor, reason, "an executor is lost");
        self.abandon_tasks(&executor).await;
        self.losses.send_modify(|count| *count += 1);
        self.executors.send_modify(|executors| {
            executors.remove(&executor);
        });
        self.last_answers.forget(&executor);
        let params = ExecutorStoppedParams { executor_id: executor, reason: reason.to_owned() };
        if let Err(status) = self.scheduler.executor_stopped(Request::new(params)).await {
            tracing::error!(%status, "cannot report a lost executor to the scheduler");
        }
        self.wake_repeatedly();
    }

    async fn abandon_tasks(&self, executor: &str) {
        let mut tasks = Vec::new();
        for job in self.scheduler.state.task_manager.get_running_job_cache().values() {
            tasks.extend(job.execution_graph.read().await.running_tasks());
        }
        tasks.retain(|task| task.executor_id == executor);
        if !tasks.is_empty() {
            let mut abandoned = self.abandoned.lock();
            abandoned.entry(executor.to_owned()).or_default().extend(tasks);
        }
    }

    /// Cancels the tasks that were given to others while an executor counted as lost. It must have polled since.
    pub(crate) async fn cancel_abandoned_tasks(&self, executor: &str) {
        let tasks = self.abandoned.lock().remove(executor);
        let Some(tasks) = tasks else { return };
        if let Err(error) = self.scheduler.state.executor_manager.cancel_running_tasks(tasks).await
        {
            tracing::warn!(executor, %error, "cannot cancel the tasks of an executor that was lost");
        }
    }

    /// Wakes executors several times, because the scheduler does not report when it has made work
    /// available again after a loss.
    fn wake_repeatedly(&self) {
        let work = self.work.clone();
        self.runtime().spawn(async move {
            for _ in 0..limits::WAKES_AFTER_LOSS {
                tokio::time::sleep(limits::WAKE_DELAY).await;
                work.send_modify(|count| *count += 1);
            }
        });
    }

    /// Returns the number of cores of all present executors, at least one.
    pub(crate) async fn cores(&self) -> usize {
        let cluster = &self.scheduler.state.executor_manager;
        let executors = cluster.get_executors_state().await.unwrap_or_default();
        let cores = executors.iter().map(|(one, ..)| one.specification.vcores as usize).sum();
        std::cmp::max(cores, 1)
    }
}

/// The threads of one leader term.
struct Threads {
    /// `None` only while being dropped.
    runtime: Option<Runtime>,
}

impl Threads {
    fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(limits::SCHEDULER_THREADS)
            .max_blocking_threads(limits::BLOCKING_THREADS_MAX)
            .thread_stack_size(limits::PLANNING_STACK_BYTES)
            .thread_name("synod-schedule")
            .enable_all()
            .build()?;
        Ok(Self { runtime: Some(runtime) })
    }

    fn handle(&self) -> &Handle {
        self.runtime.as_ref().expect("taken only by drop").handle()
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Does not wait, because a task of this runtime may hold the last reference.
            runtime.shutdown_background();
        }
    }
}

fn build_scheduler(
    name: &str,
    sessions: &Sessions,
    cluster: BallistaCluster,
    work: watch::Sender<u64>,
) -> Scheduler {
    let config = sessions.scheduler_config(name).with_on_work_available(Arc::new(move |_| {
        work.send_modify(|count| *count += 1);
    }));
    let config = config.with_job_id_generator(Arc::new(JobNames::new(name)));
    let metrics = Arc::new(NoopMetricsCollector::default());
    SchedulerServer::new(name.to_owned(), cluster, sessions.codec(), Arc::new(config), metrics)
}

/// Generates the names of jobs: the name of the leader term and a number.
struct JobNames {
    leader_term: String,
    next: AtomicU64,
}

impl JobNames {
    fn new(leader_term: &str) -> Self {
        Self { leader_term: leader_term.to_owned(), next: AtomicU64::new(1) }
    }
}

#[tonic::async_trait]
impl JobIdGenerator for JobNames {
    async fn next_id(&self) -> String {
        format!("{}-{}", self.leader_term, self.next.fetch_add(1, Ordering::Relaxed))
    }
}
