//! The apply thread: applies committed entries to the key spaces, and answers the requests that
//! wait for them.
//!
//! # Invariants
//! - Only this thread changes key spaces.
//! - Entries are applied in order, once.
//! - A reader is published only after its entries are in the engine, and requests are answered only
//!   after that.
//! - A group waits for its own flushes only, and applies a bounded amount before it is the turn of the others.

mod machine;

pub(crate) use machine::StateMachine;

use crate::clock::Clock;
use crate::departure::Leftover;
use crate::engines::Engines;
use crate::failure::StopReason;
use crate::flush_thread::FlushSignal;
use crate::inbox::Inbox;
use crate::limits::{
    APPLY_BATCH_BYTES, BACKGROUND_STEPS, ENGINE_MEMORY_BYTES_MAX, FLUSH_BYTES, FULL_ENGINE_DELAY,
    READER_REFRESH_INTERVAL,
};
use crate::queue::{Queue, TakeResult};
use crate::requests::{Requests, Waiter};
use crate::shared_status::SharedGroup;
use crate::snapshot_thread::SnapshotTask;
use crate::stop_signal::StopSignal;
use crate::trace_point;
use crate::turns::Turns;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use synod_consensus::{GroupId, Instant, LogIndex, SoftState};
use synod_group::{Committed, Evaluate, Input, Outcome, RequestId, UnknownReason};
use synod_mvcc::{Fatal, Revision};
use synod_storage::{Engine, Generation};
use tokio::sync::oneshot;

/// The history that is removed: the compact revision of each group, in the generation in use.
pub(crate) type RemovedHistory = BTreeMap<GroupId, (Generation, Revision)>;

/// A task from the core.
#[derive(Debug)]
pub(crate) enum ApplyTask {
    /// Apply these entries, which count as so many bytes in the queue.
    Committed(GroupId, Vec<Committed>, usize),
    /// Answer a question.
    Evaluate(GroupId, Evaluate),
    /// The role or the leader changed.
    Role(GroupId, SoftState),
    /// Continue from another generation, which contains everything up to this entry.
    Switch(GroupId, Generation, LogIndex),
    /// The lease keeper's own command was refused, or its outcome is not known.
    KeeperFailed(GroupId, RequestId),
    /// Apply another group's entries from now on.
    Host(GroupId, Box<HostedMachine>),
    /// Forget a group. `SnapshotMeta` says how far this node's log of it went.
    Leave(GroupId, Leftover, oneshot::Sender<Option<Leftover>>),
    /// Remove all compacted history, even if there is always something to apply. Then replace the
    /// readers and answer.
    RemoveHistory(oneshot::Sender<RemovedHistory>),
}

impl ApplyTask {
    /// The group whose earlier tasks come first, if any.
    fn group(&self) -> Option<GroupId> {
        match self {
            Self::Committed(group, ..)
            | Self::Evaluate(group, _)
            | Self::Role(group, _)
            | Self::Switch(group, ..)
            | Self::KeeperFailed(group, _)
            | Self::Leave(group, ..) => Some(*group),
            Self::Host(..) | Self::RemoveHistory(_) => None,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Committed(_, _, bytes) => *bytes,
            _ => 0,
        }
    }
}

/// A group's state machine, and where its state is published.
#[derive(Debug)]
pub(crate) struct HostedMachine {
    pub(crate) machine: StateMachine,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) shared: Arc<SharedGroup>,
}

/// See the module's documentation.
pub(crate) struct ApplyThread {
    pub(crate) clock: Clock,
    pub(crate) engines: Arc<Engines>,
    pub(crate) queue: Arc<Queue<ApplyTask>>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) flush: Arc<FlushSignal>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    pub(crate) stop_signal: StopSignal,
    pub(crate) groups: BTreeMap<GroupId, HostedMachine>,
    /// The requests that wait until all compacted history is removed.
    pub(crate) history_waiters: Vec<oneshot::Sender<RemovedHistory>>,
    /// Whether counting keys was not complete the last time.
    pub(crate) is_counting: bool,
}

impl ApplyThread {
    /// Runs until the queue is closed or a state cannot be continued.
    pub(crate) fn run(mut self) {
        if let Err(fatal) = self.work() {
            self.stop_signal.send(stop_reason(fatal));
        }
    }

    fn work(&mut self) -> Result<(), Fatal> {
        let mut background_work = true;
        let mut refresh_at = self.clock.now();
        let mut turns = Turns::default();
        let mut wait_max = Duration::ZERO;
        loop {
            let TakeResult::Items(tasks) = self.queue.take(Some(wait_max)) else { return Ok(()) };
            background_work |= !tasks.is_empty();
            for task in tasks {
                match task.group() {
                    Some(group) => {
                        let bytes = task.bytes();
                        turns.add(group, task, bytes);
                    }
                    None => self.task(task)?,
                }
            }
            let idle = turns.is_empty();
            let is_full = self.take_turns(&mut turns)?;
            self.poll_keepers()?;
            if background_work && (idle || !self.history_waiters.is_empty()) {
                background_work = self.work_in_background()?;
            }
            if self.clock.now() >= refresh_at {
                self.refresh();
                refresh_at = self.clock.now().after(READER_REFRESH_INTERVAL);
            }
            wait_max = match () {
                () if is_full => FULL_ENGINE_DELAY,
                () if background_work || !turns.is_empty() => Duration::ZERO,
                () => self.wait_max(refresh_at),
            };
        }
    }

    /// Gives each group a turn. Returns whether one has to wait because its engine is full.
    fn take_turns(&mut self, turns: &mut Turns<ApplyTask>) -> Result<bool, Fatal> {
        let mut is_full = false;
        for group in turns.groups() {
            if self.is_full(group) {
                // A slow flush slows the writes of this group down.
                self.flush.ask();
                is_full = true;
                continue;
            }
            for task in turns.take(group, APPLY_BATCH_BYTES) {
                self.task(task)?;
            }
        }
        Ok(is_full)
    }

    /// Whether a group has to wait, because engines hold too much in memory and its own is one of those to blame.
    fn is_full(&self, group: GroupId) -> bool {
        let own = self.groups.get(&group).map_or(0, |group| group.engine.unflushed_bytes());
        own > FLUSH_BYTES && self.engines.unflushed_bytes() > ENGINE_MEMORY_BYTES_MAX
    }

    fn wait_max(&self, refresh_at: Instant) -> Duration {
        let keepers = self.groups.values().map(|group| group.machine.next_timeout());
        let next = keepers.fold(refresh_at, Instant::min);
        self.clock.until(next).unwrap_or(READER_REFRESH_INTERVAL)
    }

    fn task(&mut self, task: ApplyTask) -> Result<(), Fatal> {
        match task {
            ApplyTask::Committed(group, committed, bytes) => {
                self.apply(group, committed)?;
                self.group(group).shared.applied(bytes);
                self.queue.release(bytes);
            }
            ApplyTask::Evaluate(group, evaluate) => self.evaluate(group, evaluate),
            ApplyTask::Role(group, soft_state) => self.machine(group).role_changed(soft_state),
            ApplyTask::Switch(group, generation, index) => self.switch(group, generation, index)?,
            ApplyTask::KeeperFailed(group, request) => {
                let now = self.clock.now();
                self.machine(group).keeper_failed(now, request);
            }
            ApplyTask::Host(group, hosted) => {
                self.groups.insert(group, *hosted);
            }
            ApplyTask::Leave(group, leftover, left) => {
                if let Some(HostedMachine { machine, .. }) = self.groups.remove(&group) {
                    let generation = machine.generation();
                    // The node may be stopping; then it leaves the group after its next start.
                    let _ = left.send(Some(Leftover { generation, ..leftover }));
                }
            }
            ApplyTask::RemoveHistory(waiter) => self.history_waiters.push(waiter),
        }
        Ok(())
    }

    fn group(&mut self, group: GroupId) -> &mut HostedMachine {
        self.groups.get_mut(&group).expect("the core names hosted groups only")
    }

    fn machine(&mut self, group: GroupId) -> &mut StateMachine {
        &mut self.group(group).machine
    }

    /// Applies entries, then publishes the reader, then answers requests.
    fn apply(&mut self, group: GroupId, committed: Vec<Committed>) -> Result<(), Fatal> {
        trace_point::record("apply begins");
        let now = self.clock.now();
        let HostedMachine { machine, shared, .. } = self.group(group);
        let mut answers = Vec::new();
        for Committed { entry, request } in committed {
            let applied = machine.apply(now, &entry, request)?;
            answers.extend(request.map(|request| (request, applied)));
        }
        let index = machine.applied();
        shared.set_reader(machine.reader());
        trace_point::record("apply has published");
        for (request, applied) in answers {
            self.answer(request, applied);
        }
        self.inbox.applied(group, index);
        Ok(())
    }

    /// Answers an entry's request. `applied` is `None` if a snapshot had its effect already.
    fn answer(&self, request: RequestId, applied: Option<synod_mvcc::Applied>) {
        match applied {
            Some(applied) => {
                if let Some(Waiter::Propose(sender, _permit)) = self.requests.take(request) {
                    let _ = sender.send(Ok(applied));
                }
            }
            None => {
                let behind = Outcome::Unknown(UnknownReason::BehindSnapshot);
                let _ = self.requests.finish(request, behind);
            }
        }
    }

    fn evaluate(&mut self, group: GroupId, evaluate: Evaluate) {
        let now = self.clock.now();
        let (ask, answer) = (evaluate.ask, self.machine(group).answer(now, evaluate));
        self.inbox.completion(group, Input::Answered { ask, answer });
    }

    fn switch(
        &mut self,
        group: GroupId,
        generation: Generation,
        index: LogIndex,
    ) -> Result<(), Fatal> {
        let now = self.clock.now();
        let HostedMachine { machine, engine, shared } = self.group(group);
        let before = machine.switch(now, Arc::clone(engine), generation)?;
        assert!(machine.applied() >= index, "an installed generation holds what it was to hold");
        let index = machine.applied();
        shared.set_reader(machine.reader());
        self.snapshots.push(SnapshotTask::Drop(group, before), 0);
        self.inbox.applied(group, index);
        Ok(())
    }

    /// Runs the keepers' timers, and proposes their commands.
    fn poll_keepers(&mut self) -> Result<(), Fatal> {
        let now = self.clock.now();
        for HostedMachine { machine, .. } in self.groups.values_mut() {
            machine.take_over(now)?;
            machine.poll_keeper(now, &self.requests, &self.inbox);
        }
        Ok(())
    }

    /// Collects some garbage, or counts some keys once there is none. Returns whether work is left.
    fn work_in_background(&mut self) -> Result<bool, Fatal> {
        let mut more = false;
        let waiting: Vec<GroupId> =
            self.groups.keys().copied().filter(|group| self.is_full(*group)).collect();
        for (group, HostedMachine { machine, .. }) in &mut self.groups {
            more |= waiting.contains(group) || machine.collect_garbage(BACKGROUND_STEPS)?;
        }
        if more {
            return Ok(true);
        }
        self.report_removed_history();
        for HostedMachine { machine, .. } in self.groups.values_mut() {
            more |= machine.count_keys(BACKGROUND_STEPS)?;
        }
        if self.is_counting && !more {
            // Reads gain from the counts at once.
            self.refresh();
        }
        self.is_counting = more;
        Ok(more)
    }

    /// Answers the requests that wait for the end of the garbage collection.
    fn report_removed_history(&mut self) {
        if self.history_waiters.is_empty() {
            return;
        }
        self.refresh();
        let groups = self.groups.iter();
        let removed = groups.map(|(id, group)| (*id, group.machine.removed_history()));
        let removed: RemovedHistory = removed.collect();
        for waiter in self.history_waiters.drain(..) {
            // The request may have been given up.
            let _ = waiter.send(removed.clone());
        }
    }

    /// Replaces all readers, since an old one keeps the engine from reclaiming what it sees.
    fn refresh(&mut self) {
        for HostedMachine { machine, shared, .. } in self.groups.values() {
            shared.replace_reader(machine.reader());
        }
    }
}

fn stop_reason(fatal: Fatal) -> StopReason {
    match fatal {
        Fatal::Engine(_) => StopReason::Disk(fatal.to_string()),
        other => StopReason::State(other.to_string()),
    }
}
