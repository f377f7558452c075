//! Work that would block the threads of all connections.

use std::sync::Arc;
use tokio::sync::Semaphore;

/// Runs one kind of work on other threads, a limited number of jobs at a time, in the order of arrival.
#[derive(Debug)]
pub(crate) struct BlockingWork(Arc<Semaphore>);

impl BlockingWork {
    pub(crate) fn new(jobs_max: usize) -> Self {
        Self(Arc::new(Semaphore::new(jobs_max)))
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        // The job owns the permit, because it continues if its connection closes.
        let running = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            job()
        });
        match running.await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }
}
