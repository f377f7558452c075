//! The attempts of one request, which may run at the same time: a member that has not answered yet
//! may still answer while another one is asked.

use crate::call::Kind;
use crate::error::{Error, Fate};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// The attempts that still run, and what is known from those that have failed.
pub(crate) struct Attempts<F> {
    kind: Kind,
    running: Vec<Pin<Box<F>>>,
    /// Whether an attempt may have carried it out. A later attempt that was certainly refused says
    /// nothing about the earlier ones.
    maybe_done: bool,
    last: Error,
}

/// What happened while a request waited for its attempts.
pub(crate) enum Progress<T> {
    /// The request has its result.
    Decided(Result<T, Error>),
    /// An attempt failed, and the request can be sent again.
    Failed,
    /// No attempt has ended.
    Slow,
}

impl<T, F: Future<Output = Result<T, (Fate, Error)>>> Attempts<F> {
    pub(crate) fn new(kind: Kind) -> Self {
        let last = Error::Unavailable("no answer in time".into());
        Self { kind, running: Vec::new(), maybe_done: false, last }
    }

    pub(crate) fn start(&mut self, attempt: F) {
        self.running.push(Box::pin(attempt));
    }

    pub(crate) fn are_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Waits until an attempt ends. A request that may be sent only once waits as long as it takes,
    /// any other one for at most `time_limit`.
    pub(crate) async fn next_within(&mut self, time_limit: Duration) -> Progress<T> {
        if self.kind == Kind::Once {
            return self.next().await;
        }
        tokio::time::timeout(time_limit, self.next()).await.unwrap_or(Progress::Slow)
    }

    /// Waits for the attempts that still run, and returns the result of the request.
    pub(crate) async fn finish(mut self) -> Result<T, Error> {
        while self.are_running() {
            if let Progress::Decided(result) = self.next().await {
                return result;
            }
        }
        Err(match self.last {
            Error::Unavailable(text) if self.maybe_done && self.kind == Kind::Repeatable => {
                Error::Unknown(text)
            }
            last => last,
        })
    }

    /// Records an attempt that failed, and after which the request can be sent again.
    pub(crate) fn record_failure(&mut self, fate: Fate, error: Error) {
        self.maybe_done |= fate == Fate::MaybeDone;
        self.last = error;
    }

    async fn next(&mut self) -> Progress<T> {
        match poll_fn(|context| self.poll_running(context)).await {
            Ok(answer) => Progress::Decided(Ok(answer)),
            Err((Fate::Refused, error)) => Progress::Decided(Err(error)),
            Err((Fate::MaybeDone, error)) if self.kind == Kind::Once => {
                Progress::Decided(Err(error))
            }
            Err((fate, error)) => {
                self.record_failure(fate, error);
                Progress::Failed
            }
        }
    }

    fn poll_running(&mut self, context: &mut Context<'_>) -> Poll<F::Output> {
        for index in 0..self.running.len() {
            if let Poll::Ready(result) = self.running[index].as_mut().poll(context) {
                drop(self.running.swap_remove(index));
                return Poll::Ready(result);
            }
        }
        Poll::Pending
    }
}
