//! The core's inbox: everything that other threads and peers have for the core.
//!
//! # Invariants
//! - Adding something never blocks.
//! - The inbox is bounded. Peers' messages are dropped over a limit; clients' requests are limited
//!   before they get here; each completion answers something that the core began; and progress is
//!   kept as one number for each group.
//! - Progress that no group waits for does not wake the core, which sees it when it next wakes.

use crate::core_group::CoreGroup;
use crate::departure::{Departure, Leftover};
use crate::limits::{INBOX_BYTES_MAX, INBOX_MESSAGES_MAX};
use crate::review::Review;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::{Duration, Instant as Monotonic};
use synod_consensus::{GroupId, Instant, LogIndex, StoreId, WriteId};
use synod_group::{Awaited, GroupMessage, Input, Proposal, RequestId};
use tokio::sync::{Notify, oneshot};
use tokio::task::yield_now;
use tokio::time::timeout;

/// A peer's message and its size on the wire, in bytes.
#[derive(Debug)]
pub(crate) struct PeerMessage {
    pub(crate) group: GroupId,
    pub(crate) from: StoreId,
    pub(crate) message: GroupMessage,
    pub(crate) bytes: usize,
}

/// Everything that arrived since the core last took it.
#[derive(Debug, Default)]
pub(crate) struct InboxBatch {
    /// Groups that the node hosts from now on.
    pub(crate) hosted: Vec<(GroupId, Box<CoreGroup>)>,
    /// Groups that the node leaves.
    pub(crate) left: Vec<(GroupId, Departure)>,
    /// The last durable write of each group.
    pub(crate) persisted: BTreeMap<GroupId, WriteId>,
    /// The same for each sync, with its time. There are at most as many as the core has queued writes.
    pub(crate) synced: Vec<(GroupId, WriteId, Monotonic)>,
    /// The last applied entry of each group.
    pub(crate) applied: BTreeMap<GroupId, LogIndex>,
    /// The last entry of each group whose effect is durable in the engine.
    pub(crate) flushed: BTreeMap<GroupId, LogIndex>,
    /// Completions of snapshot work, log reads and questions, in order.
    pub(crate) completions: Vec<(GroupId, Input)>,
    /// Peers' messages, in order.
    pub(crate) messages: Vec<PeerMessage>,
    /// Clients' commands, by group.
    pub(crate) proposals: BTreeMap<GroupId, Vec<Proposal>>,
    /// No command is proposed before this time. It replaces an earlier one.
    pub(crate) hold_proposals_until: Option<Instant>,
    /// Clients' reads.
    pub(crate) reads: Vec<(GroupId, RequestId, Instant)>,
    /// Clients' questions.
    pub(crate) questions: Vec<(GroupId, RequestId, Bytes, Instant)>,
    /// Requests to transfer leadership.
    pub(crate) controls: Vec<(GroupId, Input)>,
    /// The groups are due for a review.
    pub(crate) review: Option<Review>,
    /// The log has failed permanently.
    pub(crate) log_failed: bool,
    /// The core must stop.
    pub(crate) stop: bool,
    message_bytes: usize,
}

impl InboxBatch {
    /// Whether the core has anything to do.
    fn wakes_core(&self, awaited: Awaited) -> bool {
        (awaited.persisted && !self.persisted.is_empty())
            || (awaited.applied && !self.applied.is_empty())
            || !self.flushed.is_empty()
            || !self.completions.is_empty()
            || !self.messages.is_empty()
            || !self.proposals.is_empty()
            || self.hold_proposals_until.is_some()
            || !self.reads.is_empty()
            || !self.questions.is_empty()
            || !self.controls.is_empty()
            || !self.hosted.is_empty()
            || !self.left.is_empty()
            || self.review.is_some()
            || self.log_failed
            || self.stop
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    state: Mutex<State>,
    ready: Notify,
}

#[derive(Debug, Default)]
struct State {
    batch: InboxBatch,
    /// The progress reports that the core waits for; `None` while it is awake.
    awaited: Option<Awaited>,
}

impl State {
    /// Whether the core sleeps and must be woken. Returns `true` once for each sleep.
    fn must_wake(&mut self) -> bool {
        let wakes_core = self.awaited.is_some_and(|awaited| self.batch.wakes_core(awaited));
        if wakes_core {
            self.awaited = None;
        }
        wakes_core
    }
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn add(&self, change: impl FnOnce(&mut InboxBatch)) {
        let mut state = self.lock();
        change(&mut state.batch);
        let must_wake = state.must_wake();
        drop(state);
        if must_wake {
            self.ready.notify_one();
        }
    }

    /// Adds a peer's message. Returns `false` if the inbox is full and the message was dropped.
    pub(crate) fn message(&self, message: PeerMessage) -> bool {
        let mut taken = false;
        self.add(|batch| {
            let bytes = batch.message_bytes + message.bytes;
            if batch.messages.len() < INBOX_MESSAGES_MAX && bytes <= INBOX_BYTES_MAX {
                batch.message_bytes = bytes;
                batch.messages.push(message);
                taken = true;
            }
        });
        taken
    }

    pub(crate) fn propose(&self, group: GroupId, proposal: Proposal) {
        self.add(|batch| batch.proposals.entry(group).or_default().push(proposal));
    }

    pub(crate) fn hold_proposals(&self, until: Instant) {
        self.add(|batch| batch.hold_proposals_until = Some(until));
    }

    pub(crate) fn read(&self, group: GroupId, request: RequestId, deadline: Instant) {
        self.add(|batch| batch.reads.push((group, request, deadline)));
    }

    pub(crate) fn ask(&self, group: GroupId, id: RequestId, question: Bytes, deadline: Instant) {
        self.add(|batch| batch.questions.push((group, id, question, deadline)));
    }

    /// Adds a group that the node hosts from now on. The other threads know it already. What they have reported of an earlier
    /// replica does not count.
    pub(crate) fn host(&self, group: GroupId, hosted: Box<CoreGroup>) {
        self.add(|batch| {
            batch.persisted.remove(&group);
            batch.synced.retain(|(other, ..)| *other != group);
            batch.applied.remove(&group);
            batch.flushed.remove(&group);
            batch.hosted.push((group, hosted));
        });
    }

    /// Has the core and the apply threads give up a group, unless it has added the node again after this was `removed`. Nothing
    /// uses the group any more when the answer comes.
    pub(crate) fn leave(
        &self,
        group: GroupId,
        removed: Option<LogIndex>,
    ) -> oneshot::Receiver<Option<Leftover>> {
        let (left, receiver) = oneshot::channel();
        self.add(|batch| batch.left.push((group, Departure { removed, left })));
        receiver
    }

    /// Adds an operator's request.
    pub(crate) fn control(&self, group: GroupId, input: Input) {
        self.add(|batch| batch.controls.push((group, input)));
    }

    /// Reports the last durable write of each group.
    pub(crate) fn persisted(&self, writes: &BTreeMap<GroupId, WriteId>, at: Monotonic) {
        self.add(|batch| {
            raise(&mut batch.persisted, writes);
            batch.synced.extend(writes.iter().map(|(group, write)| (*group, *write, at)));
        });
    }

    pub(crate) fn applied(&self, group: GroupId, index: LogIndex) {
        self.add(|batch| raise(&mut batch.applied, &BTreeMap::from([(group, index)])));
    }

    pub(crate) fn flushed(&self, indexes: &BTreeMap<GroupId, LogIndex>) {
        self.add(|batch| raise(&mut batch.flushed, indexes));
    }

    pub(crate) fn completion(&self, group: GroupId, input: Input) {
        self.add(|batch| batch.completions.push((group, input)));
    }

    pub(crate) fn review(&self, review: Review) {
        self.add(|batch| batch.review = Some(review));
    }

    pub(crate) fn log_failed(&self) {
        self.add(|batch| batch.log_failed = true);
    }

    pub(crate) fn stop(&self) {
        self.add(|batch| batch.stop = true);
    }

    /// Waits until the core has something to do, at most for `wait_max`, and takes everything.
    /// Always lets the other tasks on the core's thread run in between.
    pub(crate) async fn take(&self, wait_max: Option<Duration>, awaited: Awaited) -> InboxBatch {
        if self.has_work(awaited) {
            yield_now().await;
        } else {
            let ready = self.ready.notified();
            match wait_max {
                None => ready.await,
                // After a timeout there may be nothing new, but a timer of the core is due.
                Some(wait_max) => drop(timeout(wait_max, ready).await),
            }
        }
        let mut state = self.lock();
        state.awaited = None;
        std::mem::take(&mut state.batch)
    }

    /// Takes everything without waiting.
    pub(crate) fn take_now(&self) -> InboxBatch {
        std::mem::take(&mut self.lock().batch)
    }

    /// Whether the core has anything to do; if not, it counts as asleep from now on.
    fn has_work(&self, awaited: Awaited) -> bool {
        let mut state = self.lock();
        let wakes_core = state.batch.wakes_core(awaited);
        state.awaited = (!wakes_core).then_some(awaited);
        wakes_core
    }
}

fn raise<T: Copy + Ord>(kept: &mut BTreeMap<GroupId, T>, news: &BTreeMap<GroupId, T>) {
    for (group, value) in news {
        let kept = kept.entry(*group).or_insert(*value);
        *kept = (*kept).max(*value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Awaited = Awaited { persisted: true, applied: true };

    #[tokio::test]
    async fn progress_that_no_group_awaits_does_not_wake_the_core_and_is_not_lost() {
        let (inbox, applied) = (Inbox::default(), Awaited { persisted: false, applied: true });
        inbox.persisted(&BTreeMap::from([(GroupId::META, WriteId(1))]), Monotonic::now());
        assert!(!inbox.has_work(applied));
        assert!(inbox.has_work(ALL));
        let taken = inbox.take(Some(Duration::ZERO), applied).await;
        assert_eq!(taken.persisted.len(), 1);
        inbox.applied(GroupId::META, LogIndex(1));
        assert_eq!(inbox.take(None, applied).await.applied.len(), 1);
    }

    #[tokio::test]
    async fn what_comes_while_the_core_sleeps_wakes_it() {
        let inbox = Inbox::default();
        let (taken, ()) = tokio::join!(inbox.take(None, ALL), async { inbox.log_failed() });
        assert!(taken.log_failed);
    }

    #[tokio::test]
    async fn others_get_their_turn_however_much_comes() {
        let inbox = Inbox::default();
        inbox.log_failed();
        let other = tokio::spawn(async {});
        inbox.take(None, ALL).await;
        assert!(other.is_finished());
    }

    fn message(bytes: usize) -> PeerMessage {
        let message = GroupMessage::SnapshotGone { session: 1 };
        PeerMessage { group: GroupId::META, from: StoreId(1), message, bytes }
    }

    #[tokio::test]
    async fn messages_over_either_bound_are_dropped_and_space_comes_back() {
        let inbox = Inbox::default();
        assert!(inbox.message(message(INBOX_BYTES_MAX)));
        assert!(!inbox.message(message(1)));
        assert_eq!(inbox.take(None, ALL).await.messages.len(), 1);
        for _ in 0..INBOX_MESSAGES_MAX {
            assert!(inbox.message(message(1)));
        }
        assert!(!inbox.message(message(1)));
    }

    #[tokio::test]
    async fn progress_is_one_number_a_group_and_never_falls() {
        let inbox = Inbox::default();
        for index in [3, 9, 4] {
            inbox.applied(GroupId::META, LogIndex(index));
        }
        let applied = inbox.take(None, ALL).await.applied;
        assert_eq!(applied, BTreeMap::from([(GroupId::META, LogIndex(9))]));
    }

    #[tokio::test]
    async fn waiting_ends_with_the_timeout() {
        assert!(!Inbox::default().take(Some(Duration::ZERO), ALL).await.wakes_core(ALL));
    }
}
