//! The configuration of an engine.

use std::path::PathBuf;
use std::sync::Arc;

use datafusion::execution::TaskContext;

use crate::limits;

/// The configuration of an engine.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// The name of the node, for errors.
    pub name: String,
    /// The directory for shuffle data and spilled operators. It must be used by the engine only,
    /// which deletes its contents on start and on stop.
    pub directory: PathBuf,
    /// The memory that all operators together may use, in bytes.
    pub memory_bytes: usize,
    /// The disk space for shuffle data and spilled operators, in bytes.
    pub disk_bytes: u64,
    /// The number of partitions processed at once, and of the threads that process them.
    pub task_threads: usize,
    /// [`limits::SINGLE_TASK_BYTES_MAX`], except in tests.
    pub single_task_bytes_max: u64,
    /// Injects a fault: Ballista recovers all queries that lost an executor, also those that the engine
    /// would restart. Their answers are then wrong, as a test shows.
    pub injected_fault_recover_jobs: bool,
}

impl EngineConfig {
    /// The configuration of the engine that runs a task.
    #[must_use]
    pub fn of(context: &TaskContext) -> Option<Arc<Self>> {
        context.session_config().get_extension()
    }

    /// Returns the defaults for an engine that keeps its files in `directory`: one task thread for
    /// each CPU core, and those in [`limits`].
    pub fn new(directory: PathBuf) -> Self {
        let task_threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            name: "a node".to_owned(),
            directory,
            disk_bytes: limits::DISK_BYTES_DEFAULT,
            memory_bytes: limits::MEMORY_BYTES_DEFAULT,
            task_threads,
            single_task_bytes_max: limits::SINGLE_TASK_BYTES_MAX,
            injected_fault_recover_jobs: false,
        }
    }
}
