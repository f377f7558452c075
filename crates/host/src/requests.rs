//! The table of pending requests.
//!
//! # Invariants
//! - A request is answered once, by the thread that takes it out of the table.
//! - Closing the table ends every request that is still in it.

use crate::failure::{failure_of, transfer_failure_of};
use bytes::Bytes;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use synod_backend::{Failure, Refused, Unknown};
use synod_group::{Outcome, RequestId};
use synod_mvcc::Applied;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// Where the outcome of a request goes.
#[derive(Debug)]
pub(crate) enum Waiter {
    /// A client's command.
    Propose(oneshot::Sender<Result<Applied, Failure>>, OwnedSemaphorePermit),
    /// A client's read.
    Read(oneshot::Sender<Result<(), Failure>>, OwnedSemaphorePermit),
    /// A client's question.
    Ask(oneshot::Sender<Result<Bytes, Failure>>, OwnedSemaphorePermit),
    /// An operator's request.
    Control(oneshot::Sender<Result<(), Failure>>, OwnedSemaphorePermit),
    /// The lease keeper's own command, whose outcome an apply thread handles.
    Keeper,
}

/// The pending requests.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    last: AtomicU64,
    proposals_failed: AtomicU64,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    closed: bool,
    table: HashMap<RequestId, Waiter>,
}

impl Requests {
    /// Adds a request, and returns its id. Returns `None` if the node has stopped.
    pub(crate) fn add(&self, waiter: Waiter) -> Option<RequestId> {
        let id = RequestId(self.last.fetch_add(1, Ordering::Relaxed) + 1);
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.closed {
            return None;
        }
        waiting.table.insert(id, waiter);
        Some(id)
    }

    /// Takes a request out of the table, to be answered.
    pub(crate) fn take(&self, id: RequestId) -> Option<Waiter> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).table.remove(&id)
    }

    /// Answers a request as its group has ended it. Returns the id of a lease keeper's own request.
    pub(crate) fn finish(&self, id: RequestId, outcome: Outcome) -> Option<RequestId> {
        match self.take(id)? {
            Waiter::Propose(sender, _permit) => {
                self.proposals_failed.fetch_add(1, Ordering::Relaxed);
                let _ = sender.send(Err(failure_of(outcome)));
            }
            Waiter::Read(sender, _permit) => {
                let _ = sender.send(read_result(outcome));
            }
            Waiter::Ask(sender, _permit) => {
                let _ = sender.send(Err(failure_of(outcome)));
            }
            Waiter::Control(sender, _permit) => {
                let _ = sender.send(control_result(outcome));
            }
            Waiter::Keeper => return Some(id),
        }
        None
    }

    /// The number of clients' commands that are pending, and of those that failed so far.
    pub(crate) fn proposals(&self) -> (u64, u64) {
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let is_proposal = |waiter: &&Waiter| matches!(waiter, Waiter::Propose(..));
        let pending = waiting.table.values().filter(is_proposal).count();
        (pending as u64, self.proposals_failed.load(Ordering::Relaxed))
    }

    /// Answers a question.
    pub(crate) fn answer(&self, id: RequestId, answer: Bytes) {
        if let Some(Waiter::Ask(sender, _permit)) = self.take(id) {
            let _ = sender.send(Ok(answer));
        }
    }

    /// Drops every waiter, which ends its request, and accepts no further ones.
    pub(crate) fn close(&self) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.closed = true;
        waiting.table.clear();
    }
}

fn read_result(outcome: Outcome) -> Result<(), Failure> {
    match outcome {
        Outcome::ReadReady => Ok(()),
        other => Err(failure_of(other)),
    }
}

fn control_result(outcome: Outcome) -> Result<(), Failure> {
    match outcome {
        Outcome::Done => Ok(()),
        other => Err(transfer_failure_of(other)),
    }
}

/// Waits for the answer to a request that changes the group. If its waiter was dropped, the outcome
/// is not known.
pub(crate) async fn proposal_result<T>(
    receiver: oneshot::Receiver<Result<T, Failure>>,
) -> Result<T, Failure> {
    receiver.await.unwrap_or(Err(Failure::Unknown(Unknown::ConnectionLost)))
}

/// Waits for the answer to a read or a question, which change nothing.
pub(crate) async fn read_only_result<T>(
    receiver: oneshot::Receiver<Result<T, Failure>>,
) -> Result<T, Failure> {
    receiver.await.unwrap_or(Err(Failure::Refused(Refused::Stopped)))
}
