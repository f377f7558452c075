//! Keeps planning off the threads that run the engine's other tasks, and lets it be cancelled.

use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::pin;
use std::task::Poll;
use std::time::Instant;

use tokio::sync::Semaphore;
use tokio::task::block_in_place;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::limits::{PLANNING_THREADS_MAX, PLANNING_TIME_MAX};
use crate::session::interruption::{DEADLINE, REQUEST};

/// Answers a request in a task of its own, so that the caller notices a lost client or a cancellation while the request is
/// planned. Dropping the result ends the request at its next wait or checkpoint.
pub(super) async fn cancellable(
    request: impl Future<Output = Result<(), Status>> + Send + 'static,
) -> Result<(), Status> {
    let token = CancellationToken::new();
    let _cancel_on_drop = token.clone().drop_guard();
    let request = Box::pin(REQUEST.scope(token.clone(), request));
    let task = tokio::spawn(async move {
        tokio::select! {
            biased;
            () = token.cancelled() => Err(Status::cancelled("the statement was cancelled")),
            answered = request => answered,
        }
    });
    match task.await {
        Ok(answered) => answered,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Err(_) => Err(Status::unavailable("this node is stopping")),
    }
}

/// Runs work that may compute for long between its waits, such as planning. Meanwhile another thread takes over the engine's
/// other tasks, which include the heartbeats of executors. The waits do not count towards [`PLANNING_TIME_MAX`].
pub(super) async fn off_engine_threads<T>(work: impl Future<Output = T>) -> T {
    static PERMITS: Semaphore = Semaphore::const_new(PLANNING_THREADS_MAX);
    let mut work = pin!(work);
    let mut time_left = PLANNING_TIME_MAX;
    loop {
        let permit = PERMITS.acquire().await;
        let deadline = Instant::now() + time_left;
        let step = poll_fn(|context| {
            let compute = || DEADLINE.sync_scope(deadline, || work.as_mut().poll(context));
            Poll::Ready(block_in_place(compute))
        });
        if let Poll::Ready(result) = step.await {
            return result;
        }
        time_left = deadline.saturating_duration_since(Instant::now());
        // Work that waits needs no thread, and wakes this task itself.
        drop(permit);
        futures::pending!();
    }
}
