//! Keeps the tasks of a node within its memory and disk, and says which limit a task has met.
//!
//! DataFusion limits the memory of operators and their spill files. Ballista does not limit shuffle data, which could fill the
//! disk of the node's log. So the engine measures its directory while tasks run, and fails the job that has the most there.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballista_core::error::BallistaError;
use datafusion::error::DataFusionError;
use tokio::sync::watch;

use crate::config::EngineConfig;
use crate::error::Error;
use crate::limits::{DISK_CHECK_INTERVAL, DISK_FREE_BYTES_MIN, SMALL_JOB_BYTES_MAX};
use crate::scheduler::job::is_connection_error;

const OUT_OF_MEMORY: &str = "the job needs more memory";

/// Whether a job has failed at the memory limit of a node.
pub(crate) fn is_out_of_memory(status: &tonic::Status) -> bool {
    status.message().starts_with(OUT_OF_MEMORY)
}

/// The limits of one node's tasks.
pub(crate) struct Resources {
    config: EngineConfig,
    /// Each has a directory of shuffle data for each job.
    shuffle_directories: Vec<PathBuf>,
    /// The job that must end, by the last measurement. Each running task has a receiver.
    excess: watch::Sender<Option<(String, Error)>>,
}

/// The use of the disk at one moment, in bytes.
struct Usage {
    total: u64,
    free: u64,
    /// The job with the most shuffle data.
    largest: (u64, String),
}

impl Resources {
    pub(crate) fn new(config: EngineConfig, shuffle_directories: Vec<PathBuf>) -> Arc<Self> {
        Arc::new(Self { config, shuffle_directories, excess: watch::Sender::new(None) })
    }

    /// Measures the disk while tasks run. Never returns.
    pub(crate) async fn watch_disk(self: Arc<Self>) {
        loop {
            tokio::time::sleep(DISK_CHECK_INTERVAL).await;
            let mut excess = None;
            if self.excess.receiver_count() > 0 {
                let resources = self.clone();
                let usage = tokio::task::spawn_blocking(move || resources.measure()).await;
                excess = usage.ok().flatten().and_then(|usage| self.judge(usage));
            }
            self.excess.send_if_modified(|last| std::mem::replace(last, excess) != *last);
        }
    }

    /// Completes if a job must end because it needs too much disk space.
    pub(crate) async fn exceeded_by(&self, job: &str) -> Error {
        let mut excess = self.excess.subscribe();
        let found = excess.wait_for(|it| it.as_ref().is_some_and(|(named, _)| named == job)).await;
        found.ok().and_then(|it| it.clone()).expect("`self` has the sender").1
    }

    fn measure(&self) -> Option<Usage> {
        let disk = rustix::fs::statvfs(&self.config.directory).ok()?;
        let jobs = self.shuffle_directories.iter().flat_map(std::fs::read_dir).flatten().flatten();
        let largest = jobs
            .map(|job| (bytes_in(&job.path()), job.file_name().to_string_lossy().into_owned()))
            .max()?;
        Some(Usage {
            total: bytes_in(&self.config.directory),
            free: disk.f_bavail * disk.f_frsize,
            largest,
        })
    }

    fn judge(
        &self,
        Usage { total, free, largest: (bytes, job) }: Usage,
    ) -> Option<(String, Error)> {
        if total > self.config.disk_bytes {
            return Some((job, self.out_of_disk()));
        }
        (free < DISK_FREE_BYTES_MIN && bytes > SMALL_JOB_BYTES_MAX).then(|| {
            let text = format!(
                "the job needs more disk space than {} has: jobs leave {} free for its log; free some space there, or process less data",
                self.config.name,
                size(DISK_FREE_BYTES_MIN)
            );
            (job, Error::failed(text))
        })
    }

    fn out_of_disk(&self) -> Error {
        Error::failed(format!(
            "the job needs more disk space than {} gives to jobs, {}: start the nodes with a larger --compute-disk-bytes, or process less data",
            self.config.name,
            size(self.config.disk_bytes)
        ))
    }

    fn out_of_memory(&self) -> Error {
        Error::failed(format!(
            "{OUT_OF_MEMORY} than {} gives to jobs, {}: start the nodes with a larger --compute-memory-bytes, or run fewer jobs at once",
            self.config.name,
            size(self.config.memory_bytes as u64)
        ))
    }

    /// Turns the error of a task into one for its user. Errors on which the scheduler acts stay as they are.
    pub(crate) fn explain(&self, error: DataFusionError) -> DataFusionError {
        // Ballista's writers turn some errors into their `Debug` form.
        let text = format!("{error:?}");
        if Error::within(&text).is_some() || is_connection_error(&text) {
            error
        } else if text.contains("ResourcesExhausted") || text.contains("Resources exhausted") {
            tracing::info!(error = %error.find_root(), "a task has reached --compute-memory-bytes");
            self.out_of_memory().into()
        } else if text.contains("spilling process has exceeded") {
            tracing::info!(error = %error.find_root(), "a task has reached --compute-disk-bytes");
            self.out_of_disk().into()
        } else {
            cause_of(&error).map_or(error, |cause| Error::failed(cause).into())
        }
    }
}

/// The text of the innermost error; `None` for those that the scheduler retries.
fn cause_of(error: &DataFusionError) -> Option<String> {
    match error.find_root() {
        DataFusionError::IoError(_) => None,
        DataFusionError::ArrowError(cause, _) => Some(cause.to_string()),
        DataFusionError::External(cause) => match cause.downcast_ref::<BallistaError>() {
            Some(BallistaError::ArrowError(cause)) => Some(cause.to_string()),
            Some(BallistaError::DataFusionError(cause)) => cause_of(cause),
            Some(_) => None,
            None => Some(cause.to_string()),
        },
        root => Some(root.message().into_owned()),
    }
}

fn size(bytes: u64) -> String {
    format!("{bytes} bytes ({} MiB)", bytes >> 20)
}

/// The size of all files below a path. Those that are deleted meanwhile do not count.
fn bytes_in(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        found => found.map_or(0, |it| it.len()),
    };
    entries.map(bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(total: u64, free: u64, largest: u64) -> Option<String> {
        let config = EngineConfig { disk_bytes: 1 << 30, ..EngineConfig::new(PathBuf::new()) };
        let usage = Usage { total, free, largest: (largest, "job".to_owned()) };
        Resources::new(config, Vec::new()).judge(usage).map(|(_, error)| error.to_string())
    }

    #[test]
    fn a_job_ends_above_the_limit_or_on_a_full_disk_unless_it_is_small() {
        assert_eq!(judged(1 << 30, DISK_FREE_BYTES_MIN, 1 << 30), None);
        assert!(judged((1 << 30) + 1, u64::MAX, 1).unwrap().contains("1073741824 bytes"));
        assert!(
            judged(1 << 29, DISK_FREE_BYTES_MIN - 1, 1 << 29).unwrap().contains("free for its log")
        );
        assert_eq!(judged(1 << 29, 0, SMALL_JOB_BYTES_MAX), None);
    }
}
