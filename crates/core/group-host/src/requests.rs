//! The table of pending requests.
//!
//! # Invariants
//! - A request is answered once, by the thread that takes it out of the table.
//! - Closing the table ends every request that is still in it.

use crate::answers::{Answers, Recipient, deliver};
use crate::failure::{failure_of, transfer_failure_of};
use crate::timeline::Timeline;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;
use synod_access::{Failure, Refused, Unknown};
use synod_group::{Outcome, RequestId};
use synod_mvcc::Applied;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// Where the outcome of a request goes.
#[derive(Debug)]
pub(crate) enum Waiter {
    /// A client's command.
    Propose(Recipient<Applied>, OwnedSemaphorePermit),
    /// A client's read.
    Read(Recipient<()>, OwnedSemaphorePermit),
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
    /// See [`HostHandle::is_disk_stalled`](crate::HostHandle::is_disk_stalled).
    is_disk_stalled: AtomicBool,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    closed: bool,
    table: HashMap<RequestId, (Waiter, Timeline)>,
}

impl Requests {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }

    pub(crate) fn is_disk_stalled(&self) -> bool {
        self.is_disk_stalled.load(Ordering::Relaxed)
    }

    pub(crate) fn set_disk_stalled(&self, is_stalled: bool) {
        self.is_disk_stalled.store(is_stalled, Ordering::Relaxed);
    }

    /// Adds a request, and returns its id. Returns `None` if the node has stopped.
    pub(crate) fn add(&self, waiter: Waiter, timeline: Timeline) -> Option<RequestId> {
        let id = RequestId(self.last.fetch_add(1, Ordering::Relaxed) + 1);
        let mut waiting = self.lock();
        if waiting.closed {
            return None;
        }
        waiting.table.insert(id, (waiter, timeline));
        Some(id)
    }

    /// Updates the timelines of requests, each with its own value and the present time.
    pub(crate) fn note<T>(
        &self,
        requests: impl Iterator<Item = (RequestId, T)>,
        mut update: impl FnMut(&mut Timeline, T, Instant),
    ) {
        let mut locked = None;
        for (id, value) in requests {
            let (waiting, now) = locked.get_or_insert_with(|| (self.lock(), Instant::now()));
            if let Some((_, timeline)) = waiting.table.get_mut(&id) {
                update(timeline, value, *now);
            }
        }
    }

    /// The timeline of a request that is still pending.
    pub(crate) fn timeline(&self, id: RequestId) -> Option<Timeline> {
        self.lock().table.get(&id).map(|(_, timeline)| *timeline)
    }

    /// Takes a request out of the table, to be answered.
    fn take(&self, id: RequestId) -> Option<(Waiter, Timeline)> {
        self.lock().table.remove(&id)
    }

    /// Answers clients' commands with the results of their entries.
    pub(crate) fn applied(&self, results: impl Iterator<Item = (RequestId, Applied)>) {
        let (mut answers, ended) = (Answers::new(), Some(Instant::now()));
        for (id, applied) in results {
            let Some((waiter, timeline)) = self.take(id) else { continue };
            let has_proposed = matches!(waiter, Waiter::Propose(..) | Waiter::Keeper);
            assert!(has_proposed, "only a proposal gets the result of an entry");
            if let Waiter::Propose(recipient, _permit) = waiter {
                answers.push((recipient, (Ok(applied), Timeline { ended, ..timeline })));
            }
        }
        deliver(answers);
    }

    /// Answers requests as their group has ended them. Returns the ids of a lease keeper's own requests.
    pub(crate) fn finish_all(
        &self,
        outcomes: impl Iterator<Item = (RequestId, Outcome)>,
    ) -> Vec<RequestId> {
        let mut reads = Answers::new();
        let of_keeper = outcomes.filter_map(|(id, outcome)| self.end(id, outcome, &mut reads));
        let of_keeper = of_keeper.collect();
        deliver(reads);
        of_keeper
    }

    /// Answers one request that was not applied. A lease keeper does not learn of it.
    pub(crate) fn finish(&self, id: RequestId, outcome: Outcome) {
        self.finish_all(std::iter::once((id, outcome)));
    }

    /// Answers a request, except that the answer to a read is added to `reads`. Returns the id of a lease keeper's own request.
    fn end(&self, id: RequestId, outcome: Outcome, reads: &mut Answers<()>) -> Option<RequestId> {
        let (waiter, mut timeline) = self.take(id)?;
        if matches!(outcome, Outcome::ReadReady) {
            assert!(matches!(waiter, Waiter::Read(..)), "only a read becomes ready");
        }
        timeline.ended = Some(Instant::now());
        match waiter {
            Waiter::Propose(recipient, _permit) => {
                self.proposals_failed.fetch_add(1, Ordering::Relaxed);
                recipient.send((Err(failure_of(outcome)), timeline));
            }
            Waiter::Read(recipient, _permit) => {
                reads.push((recipient, (read_result(outcome), timeline)));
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
        let waiting = self.lock();
        let is_proposal = |(waiter, _): &&(Waiter, _)| matches!(waiter, Waiter::Propose(..));
        let pending = waiting.table.values().filter(is_proposal).count();
        (pending as u64, self.proposals_failed.load(Ordering::Relaxed))
    }

    /// Answers a question.
    pub(crate) fn answer(&self, id: RequestId, answer: Bytes) {
        let Some((waiter, _)) = self.take(id) else { return };
        let Waiter::Ask(sender, _permit) = waiter else {
            unreachable!("only a question gets an answer")
        };
        let _ = sender.send(Ok(answer));
    }

    /// Drops every waiter, which ends its request, and accepts no further ones.
    pub(crate) fn close(&self) {
        let mut waiting = self.lock();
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

/// Waits for the answer to a question, which changes nothing.
pub(crate) async fn read_only_result<T>(
    receiver: oneshot::Receiver<Result<T, Failure>>,
) -> Result<T, Failure> {
    receiver.await.unwrap_or(Err(Failure::Refused(Refused::Stopped)))
}
