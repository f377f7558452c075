//! Waits for the tasks of a stopped engine, and removes their files.
//!
//! Ballista runs tasks on its own threads. They end by themselves when its poll loop is dropped,
//! but nothing can join them. The engine therefore waits until no task holds a reference to the
//! runtime environment that all tasks share. It removes their files only then, because a running
//! task would create its directories again.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use datafusion::execution::runtime_env::RuntimeEnv;

use crate::limits;

/// Detects when the last task of an executor has ended.
#[derive(Clone)]
pub(crate) struct TaskCleanup(Weak<RuntimeEnv>);

impl TaskCleanup {
    /// `environment` must be shared with the tasks of the executor, and with nothing else.
    pub(crate) fn of(environment: &Arc<RuntimeEnv>) -> Self {
        Self(Arc::downgrade(environment))
    }

    /// Waits until no task is left, then removes `directory`. Gives up after
    /// [`limits::STOP_TIMEOUT`]; the next start of the engine removes what remains.
    pub(crate) fn remove(&self, directory: &Path) {
        let begun = Instant::now();
        let done = || self.0.strong_count() == 0 && try_remove(directory);
        while !done() && begun.elapsed() < limits::STOP_TIMEOUT {
            thread::sleep(CHECK_INTERVAL);
        }
    }
}

/// The interval of the checks. Tasks end at their next row, mostly within microseconds.
const CHECK_INTERVAL: Duration = Duration::from_millis(1);

/// Removes the directory, and returns whether it is gone. It is not if a thread has just created a
/// file in it. Such a thread creates no directories, so one of the next attempts succeeds.
fn try_remove(directory: &Path) -> bool {
    match std::fs::remove_dir_all(directory) {
        Ok(()) => true,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_removed_while_a_task_could_make_it_anew() {
        let directory = tempfile::tempdir().unwrap();
        let engine = directory.path().join("compute");
        std::fs::create_dir(&engine).unwrap();
        let task = Arc::new(RuntimeEnv::default());
        let cleanup = TaskCleanup::of(&task);
        let removing = thread::spawn({
            let engine = engine.clone();
            move || cleanup.remove(&engine)
        });
        std::fs::create_dir_all(engine.join("work/job/1/0")).unwrap();
        drop(task);
        removing.join().unwrap();
        assert!(!engine.exists());
    }
}
