//! Configuration of how queries are planned and run, shared by the scheduler and all executors.

mod bounded;
pub(crate) mod complexity;
mod conditionals;
mod corrections;
mod functions;
pub(crate) mod interruption;
pub(crate) mod json;
mod memory_pool;
mod repeatable;

use std::path::Path;
use std::sync::Arc;

use ballista_core::ConfigProducer;
use ballista_core::config::{BALLISTA_CLIENT_GRPC_MAX_MESSAGE_SIZE, TaskSchedulingPolicy};
use ballista_core::extension::{
    EndpointOverrideFn, SessionConfigExt, ballista_aggregate_functions, ballista_scalar_functions,
    ballista_window_functions,
};
use ballista_core::registry::BallistaFunctionRegistry;
use ballista_core::serde::{BallistaCodec, BallistaLogicalExtensionCodec};
use ballista_scheduler::config::SchedulerConfig;
use ballista_scheduler::scheduler_server::SessionBuilder;
use datafusion::error::Result;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::{FunctionRegistry, SessionState, SessionStateBuilder};
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion_proto::physical_plan::PhysicalExtensionCodec;

pub(crate) use self::corrections::{NumberCast, TablePlanner, common_type, with_final_types};
use self::interruption::Interruptible;
use self::memory_pool::SharedPool;
pub(crate) use self::repeatable::REPEATED_QUERY;
use crate::config::EngineConfig;
use crate::limits;
use crate::network::sockets::Sockets;
use crate::storage::{Storage, VersionStore, store_url};
use crate::topics::TopicReader;

/// Creates sessions, which share the engine's memory and disk limits. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Sessions {
    config: SessionConfig,
    overrides: EndpointOverrideFn,
    codec: Arc<dyn PhysicalExtensionCodec>,
    /// The runtime environment of the scheduler's own queries.
    runtime: Arc<RuntimeEnv>,
    recovers_jobs: bool,
}

impl Sessions {
    /// For an engine that spills to `spill`.
    pub(crate) fn new(
        spill: &Path,
        engine: &EngineConfig,
        sockets: &Arc<Sockets>,
        codec: Arc<dyn PhysicalExtensionCodec>,
        storage: Storage,
        topics: Arc<TopicReader>,
        tables: synod_table_server::Tables,
    ) -> Result<Self> {
        let disk = DiskManagerBuilder::default()
            .with_mode(DiskManagerMode::Directories(vec![spill.to_owned()]))
            .with_max_temp_directory_size(engine.disk_bytes);
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(SharedPool::new(engine.memory_bytes)))
            .with_disk_manager_builder(disk)
            .build_arc()?;
        // Files are read through `storage` alone, which checks rights.
        runtime.deregister_object_store(ObjectStoreUrl::local_filesystem().as_ref())?;
        runtime.register_object_store(
            store_url().as_ref(),
            Arc::new(VersionStore { storage: storage.clone(), named: None }),
        );
        let overrides = sockets.overrides();
        let config = configure(overrides.clone())
            .with_ballista_physical_extension_codec(codec.clone())
            .with_extension(Arc::new(storage))
            .with_extension(Arc::new(sockets.runtime().clone()))
            .with_extension(topics)
            .with_extension(Arc::new(tables))
            .with_extension(Arc::new(engine.clone()));
        let recovers_jobs = engine.injected_fault_recover_jobs;
        Ok(Self { config, overrides, codec, runtime, recovers_jobs })
    }

    /// Adds a service of the node that tasks find in their configuration.
    pub(crate) fn with_extension<T: Send + Sync + 'static>(mut self, service: Arc<T>) -> Self {
        self.config.set_extension(service);
        self
    }

    /// Returns whether all jobs that lost an executor continue.
    pub(crate) fn recovers_jobs(&self) -> bool {
        self.recovers_jobs
    }

    /// Returns the configuration of tasks, which the settings of their job override.
    pub(crate) fn config_producer(&self) -> ConfigProducer {
        let config = self.config.clone();
        Arc::new(move || config.clone())
    }

    /// Returns the runtime environment for the tasks of an executor, which nothing else may use. It
    /// has the engine's memory and disk limits.
    pub(crate) fn task_environment(&self) -> Arc<RuntimeEnv> {
        Arc::new(self.runtime.as_ref().clone())
    }

    /// Returns the function that creates sessions for planning.
    pub(crate) fn builder(&self) -> SessionBuilder {
        let runtime = self.runtime.clone();
        Arc::new(move |config| state(config, &runtime))
    }

    /// Creates a session for one request, whose queries have `partitions` partitions. It has no tables.
    pub(crate) fn session(
        &self,
        partitions: usize,
        settings: &[(&str, &str)],
    ) -> Result<SessionContext> {
        let partitions = partitions.clamp(1, limits::PARTITIONS_MAX);
        let mut config = self.config.clone().with_target_partitions(partitions);
        for (name, value) in settings {
            config = config.set_str(name, value);
        }
        let state = state(config, &self.runtime)?;
        Ok(SessionContext::new_with_state(state))
    }

    /// Returns the functions that tasks can call.
    pub(crate) fn functions(&self) -> Result<BallistaFunctionRegistry> {
        Ok(BallistaFunctionRegistry::from(&state(self.config.clone(), &self.runtime)?))
    }

    /// Returns the codec for plans.
    pub(crate) fn codec(&self) -> BallistaCodec {
        let logical = Arc::new(BallistaLogicalExtensionCodec::default());
        BallistaCodec::new(logical, self.codec.clone())
    }

    /// Returns the function that redirects Ballista's own connections.
    pub(crate) fn overrides(&self) -> EndpointOverrideFn {
        self.overrides.clone()
    }

    /// Returns the configuration of a scheduler.
    pub(crate) fn scheduler_config(&self, name: &str) -> SchedulerConfig {
        let mut config = SchedulerConfig::default()
            .with_scheduler_id(name)
            .with_scheduler_policy(TaskSchedulingPolicy::PullStaged)
            .with_override_config_producer(self.config_producer())
            .with_override_session_builder(self.builder())
            .with_override_create_grpc_client_endpoint(self.overrides())
            .with_finished_job_data_clean_up_interval_seconds(limits::DATA_RETENTION.as_secs())
            .with_finished_job_state_clean_up_interval_seconds(limits::STATE_RETENTION.as_secs())
            .with_no_executors_grace_period_seconds(limits::NO_EXECUTOR_TIMEOUT.as_secs())
            .with_grpc_client_max_message_size(limits::MESSAGE_BYTES_MAX as u32);
        config.executor_timeout_seconds = limits::SILENCE_TIMEOUT.as_secs();
        config.expire_dead_executor_interval_seconds = limits::SILENCE_CHECK_INTERVAL.as_secs();
        config.task_max_failures = limits::TASK_ATTEMPTS_MAX;
        config.stage_max_failures = limits::TASK_ATTEMPTS_MAX;
        config
    }
}

fn configure(overrides: EndpointOverrideFn) -> SessionConfig {
    let bytes = limits::MESSAGE_BYTES_MAX.to_string();
    SessionConfig::new_with_ballista()
        // Adaptive plans hang if a node is lost while a stage runs whose input is complete:
        // Ballista 55.0.0 reruns the input, then cannot find the stage that needs it. See
        // `tests/loss.rs`.
        .with_ballista_adaptive_query_planner(false)
        .with_round_robin_repartition(false)
        // The pool keeps a share for each merge, in place of this fixed amount.
        .with_sort_spill_reservation_bytes(0)
        .with_ballista_override_create_grpc_client_endpoint(overrides)
        // Spark's timestamps. As nanoseconds, those after 2262 would wrap around.
        .set_str("datafusion.execution.parquet.coerce_int96", "us")
        // The logical and the physical plan disagree on whether `x IS TRUE` can be NULL.
        .set_bool("datafusion.execution.skip_physical_aggregate_schema_check", true)
        .set_bool("datafusion.sql_parser.parse_float_as_decimal", true)
        // The order of a subquery can matter: see `corrections/order.rs`.
        .set_bool("datafusion.sql_parser.enable_subquery_sort_elimination", false)
        // It cuts groups off below windows, and below select lists that reuse a key's name.
        .set_bool("datafusion.optimizer.enable_topk_aggregation", false)
        // It confuses columns of the same name when it moves the fields of structs down.
        .set_bool("datafusion.optimizer.enable_leaf_expression_pushdown", false)
        .set_str(BALLISTA_CLIENT_GRPC_MAX_MESSAGE_SIZE, &bytes)
}

/// Creates a session. All sessions share the cache of files' metadata, whose locations name their versions.
fn state(config: SessionConfig, runtime: &Arc<RuntimeEnv>) -> Result<SessionState> {
    let mut builder = SessionStateBuilder::new()
        .with_default_features()
        .with_config(config)
        .with_runtime_env(runtime.clone())
        .with_scalar_functions(ballista_scalar_functions())
        .with_aggregate_functions(ballista_aggregate_functions())
        .with_window_functions(ballista_window_functions());
    for rule in &mut builder.physical_optimizers().get_or_insert_default().rules {
        *rule = Arc::new(Interruptible(rule.clone()));
    }
    let mut state = corrections::build(builder)?;
    // DataFusion's own factories open any path.
    state.table_factories_mut().clear();
    json::register(&mut state)?;
    bounded::register(&mut state)?;
    state.register_udf(Arc::new(conditionals::eager_coalesce()))?;
    repeatable::register(&mut state)?;
    Ok(state)
}
