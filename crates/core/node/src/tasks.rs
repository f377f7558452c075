//! Waits for a set of tasks.

use std::future::pending;
use std::panic::resume_unwind;
use tokio::task::JoinSet;

pub(crate) trait Tasks<T> {
    /// The results of all tasks, in the order of their ends.
    ///
    /// A runtime that shuts down may cancel them while their caller still runs. [`JoinSet::join_all`] then panics, which turns a
    /// clean stop into a crash. This waits to be cancelled, too.
    async fn results(self) -> Vec<T>;
}

impl<T: 'static> Tasks<T> for JoinSet<T> {
    async fn results(mut self) -> Vec<T> {
        let mut results = Vec::with_capacity(self.len());
        while let Some(ended) = self.join_next().await {
            match ended {
                Ok(result) => results.push(result),
                Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                Err(_) => pending().await,
            }
        }
        results
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn a_cancelled_task_gives_neither_a_panic_nor_partial_results() {
        let mut tasks = JoinSet::new();
        tasks.spawn(async {});
        tasks.spawn(pending()).abort();
        assert!(timeout(Duration::from_millis(20), tasks.results()).await.is_err());
    }
}
