//! One group's state machine: applies its entries, and collects garbage and counts keys between them.

use super::keeper::{CommandResult, SharedKeeper};
use super::pool::Next;
use super::{ApplyTask, ApplyThreads, RemovedHistory};
use crate::departure::Leftover;
use crate::engines::is_damaged;
use crate::limits::{
    BACKGROUND_STEPS, FULL_ENGINE_DELAY, OVERDUE_STEPS_MAX, READER_REFRESH_INTERVAL,
    SAVED_COUNTS_KEYS_MIN, SEPARATING_ROUNDS_MAX,
};
use crate::shared_status::{CoreStatus, SharedGroup};
use crate::snapshot_thread::SnapshotTask;
use crate::trace_point;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant as Monotonic;
use synod_consensus::{Entry, GroupId, Instant, LogIndex};
use synod_group::{Committed, Damage, Input, Outcome, Repair, UnknownReason};
use synod_mvcc::{
    Applied, Audience, Fatal, GarbageCollection, Keeper, KeyCounting, KeySpace, Reply,
};
use synod_storage::{Engine, Generation};
use tokio::sync::oneshot;
use tracing::{info, warn};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct StateMachine {
    group: GroupId,
    generation: Generation,
    engine: Arc<dyn Engine>,
    key_space: KeySpace,
    keeper: Arc<SharedKeeper>,
    shared: Arc<SharedGroup>,
    /// The tasks that are left for later turns.
    backlog: VecDeque<ApplyTask>,
    /// The requests that wait until all compacted history is removed.
    history_waiters: Vec<oneshot::Sender<RemovedHistory>>,
    /// Whether there may be garbage to collect or keys to count.
    has_background_work: bool,
    /// Whether counting keys was not complete the last time.
    is_counting: bool,
    /// Whether counting keys has met damage. It only makes reads faster, so the state machine continues without it.
    cannot_count: bool,
    /// What the engine held in memory when all engines together last had room, in bytes.
    bytes_with_space: u64,
    refresh_at: Instant,
    /// Whether damage keeps entries from being applied. They are dropped until a rebuilt state includes them.
    is_halted: bool,
}

impl StateMachine {
    /// The state machine of `key_space`, which is open in this generation of the engine. Publishes its state.
    pub(crate) fn new(
        group: GroupId,
        (engine, generation): (Arc<dyn Engine>, Generation),
        mut key_space: KeySpace,
        keeper: Keeper,
        status: CoreStatus,
    ) -> Self {
        if let Some(saved) = engine.read_note(&counts_note(group)) {
            key_space.load_counts(saved);
        }
        Self {
            group,
            generation,
            engine,
            keeper: Arc::new(SharedKeeper::new(group, keeper)),
            shared: Arc::new(SharedGroup::new(status, key_space.reader())),
            key_space,
            backlog: VecDeque::new(),
            history_waiters: Vec::new(),
            has_background_work: true,
            is_counting: false,
            cannot_count: false,
            bytes_with_space: 0,
            refresh_at: Instant::default(),
            is_halted: false,
        }
    }

    /// The same for a state that the log cannot continue, and which has to be rebuilt.
    pub(crate) fn halted(mut self) -> Self {
        self.shared.set_has_state(false);
        self.is_halted = true;
        self
    }

    pub(super) fn group(&self) -> GroupId {
        self.group
    }

    pub(super) fn keeper(&self) -> Arc<SharedKeeper> {
        Arc::clone(&self.keeper)
    }

    /// Where the state is published.
    pub(crate) fn shared(&self) -> Arc<SharedGroup> {
        Arc::clone(&self.shared)
    }

    /// Does a bounded amount of work. `new` follow the tasks of earlier turns.
    pub(super) fn turn(
        &mut self,
        threads: &ApplyThreads,
        new: impl Iterator<Item = ApplyTask>,
    ) -> Result<Next, Fatal> {
        self.backlog.extend(new);
        if !self.is_halted {
            match self.work(threads) {
                Err(fatal) => self.halt(threads, fatal)?,
                next => return next,
            }
        }
        self.carry_out_backlog(threads)?;
        self.history_waiters.clear();
        Ok(if self.is_halted && self.backlog.is_empty() {
            Next::At(Instant::NEVER)
        } else {
            Next::Again
        })
    }

    /// Stops applying entries if the cause is damage, and another member may have the state. Other errors stop the node.
    fn halt(&mut self, threads: &ApplyThreads, fatal: Fatal) -> Result<(), Fatal> {
        let has_peers = self
            .shared
            .with_status(|it| it.group.membership.stores().any(|store| store != threads.store));
        if !has_peers || !is_damaged(&*self.engine) {
            return Err(fatal);
        }
        warn!(group = %self.group, "this replica applies no entries until it is rebuilt: {fatal}");
        self.is_halted = true;
        Ok(())
    }

    fn work(&mut self, threads: &ApplyThreads) -> Result<Next, Fatal> {
        let is_idle = self.backlog.is_empty();
        let must_wait = (!is_idle || self.has_background_work) && self.is_full(threads);
        if must_wait {
            // A slow flush slows the writes of this group down.
            threads.flush.ask();
        } else {
            self.carry_out_backlog(threads)?;
            if self.is_halted {
                return Ok(Next::Again);
            }
            if self.has_background_work && (is_idle || !self.history_waiters.is_empty()) {
                self.has_background_work = self.work_in_background()?;
            } else if !is_idle {
                self.key_space.remove_batches(BACKGROUND_STEPS)?;
            }
            if is_idle {
                self.key_space.forget_overdue_steps();
            } else {
                self.take_overdue_steps()?;
            }
        }
        let now = threads.clock.now();
        let poll_at = self.keeper.poll(threads, now, &self.key_space)?;
        if now >= self.refresh_at {
            self.refresh();
            self.key_space.reclaim_space()?;
            self.refresh_at = now.after(threads.clock.until_check(READER_REFRESH_INTERVAL));
        }
        Ok(match () {
            () if must_wait => Next::At(now.after(FULL_ENGINE_DELAY)),
            () if self.has_background_work || !self.backlog.is_empty() => Next::Again,
            () => Next::At(poll_at.min(self.refresh_at)),
        })
    }

    /// Whether the group has to wait, because engines hold too much in memory and its own is one of those to blame.
    fn is_full(&mut self, threads: &ApplyThreads) -> bool {
        let own = self.engine.unflushed_bytes();
        // The sum visits every engine, so it is not taken for each small batch.
        let had_space = own.abs_diff(self.bytes_with_space) < threads.tuning.batch_bytes as u64;
        // Group 0 writes little: the default key space has filled their engine.
        if own <= threads.tuning.flush_bytes || had_space || self.group == GroupId::META {
            return false;
        }
        // A damaged engine may never flush again.
        let is_full = threads.engines.unflushed_bytes() > threads.tuning.engine_bytes_max()
            && self.engine.damage().is_none();
        self.bytes_with_space = if is_full { 0 } else { own };
        is_full
    }

    /// Carries out the tasks that begin within one batch.
    fn carry_out_backlog(&mut self, threads: &ApplyThreads) -> Result<(), Fatal> {
        let mut bytes = 0;
        while bytes < threads.tuning.batch_bytes
            && let Some(task) = self.backlog.pop_front()
        {
            bytes += task.bytes();
            self.has_background_work = true;
            self.carry_out(threads, task)?;
        }
        Ok(())
    }

    fn carry_out(&mut self, threads: &ApplyThreads, task: ApplyTask) -> Result<(), Fatal> {
        match task {
            ApplyTask::Committed(committed, bytes) => {
                let begun = Monotonic::now();
                self.apply_unless_halted(threads, committed)?;
                threads.timings.applies.add(begun.elapsed());
                // The core may wait for this room, and looks when it gets the report.
                self.shared.applied(bytes);
                threads.queues.release(bytes);
                if !self.is_halted {
                    threads.inbox.applied(self.group, self.key_space.applied());
                    self.shared.count_applied(bytes);
                }
            }
            ApplyTask::Switch(..) if self.is_halted => {}
            ApplyTask::Switch(generation, index) => {
                assert_ne!(generation, self.generation, "the generation in use is not dropped");
                assert!(
                    index >= self.key_space.applied(),
                    "a snapshot takes back no applied entry"
                );
                let before = self.generation;
                self.switch(threads, Arc::clone(&self.engine), generation, index)?;
                threads.snapshots.push(SnapshotTask::Drop(self.group, before), 0);
            }
            ApplyTask::SwitchToRebuilt(generation, index) => {
                self.switch_to_rebuilt(threads, generation, index)?
            }
            ApplyTask::RemoveUnapplied(generation, _removing) => {
                if generation == self.generation && !self.is_halted {
                    self.key_space.remove_unapplied_batches()?;
                    self.refresh();
                }
            }
            ApplyTask::ReportDamage(repair) => self.report_damage(threads, repair),
            ApplyTask::KeeperFailed(request) => self.keeper.failed(threads.clock.now(), request),
            ApplyTask::Leave(leftover, left) => {
                threads.queues.forget(self.group);
                // The node may be stopping; then it leaves the group after its next start.
                let _ = left.send(Some(Leftover { generation: self.generation, ..leftover }));
            }
            ApplyTask::RemoveHistory(waiter) => self.history_waiters.push(waiter),
        }
        Ok(())
    }

    fn report_damage(&self, threads: &ApplyThreads, repair: Repair) {
        // The task may be older than the switch to a rebuilt state.
        if threads.engines.damage_of(self.group).is_some() {
            let damage = if self.is_halted { Damage::Halted } else { Damage::Degraded };
            threads.inbox.completion(self.group, Input::Damaged { damage, repair });
        }
    }

    fn apply_unless_halted(
        &mut self,
        threads: &ApplyThreads,
        committed: Vec<Committed>,
    ) -> Result<(), Fatal> {
        let requests: Vec<_> = committed.iter().filter_map(|it| it.request).collect();
        if !self.is_halted {
            self.apply(threads, committed).or_else(|fatal| self.halt(threads, fatal))?;
        }
        for request in requests.into_iter().filter(|_| self.is_halted) {
            threads.requests.finish(request, Outcome::Unknown(UnknownReason::BehindSnapshot));
        }
        Ok(())
    }

    fn apply(&mut self, threads: &ApplyThreads, committed: Vec<Committed>) -> Result<(), Fatal> {
        trace_point::record("apply begins");
        let mut results = Vec::with_capacity(committed.len());
        for Committed { entry, request } in committed {
            let is_in_snapshot = entry.index <= self.key_space.applied();
            let audience = if request.is_some() { Audience::Client } else { Audience::Node };
            let applied = if is_in_snapshot { None } else { self.apply_entry(&entry, audience)? };
            if let Some(applied) = applied {
                let begins_epoch = matches!(applied.result, Ok(Reply::LessorEpoch { .. }));
                results.push((applied, request));
                if begins_epoch {
                    // A new lessor reads the state right after its entry.
                    self.publish(threads, &mut results)?;
                }
            } else if let Some(request) = request {
                let behind = Outcome::Unknown(UnknownReason::BehindSnapshot);
                threads.requests.finish(request, behind);
            }
        }
        self.count_with(|it| it.count_keys_among_deleted(SEPARATING_ROUNDS_MAX, BACKGROUND_STEPS))?;
        self.publish(threads, &mut results)
    }

    fn apply_entry(&mut self, entry: &Entry, audience: Audience) -> Result<Option<Applied>, Fatal> {
        let applied = self.key_space.apply_for(entry, audience)?;
        let history = self.shared.history();
        history.add(entry.index, self.key_space.history_digest());
        if let Some(Applied { result: Ok(Reply::Checkpoint { id }), .. }) = applied {
            history.reach_checkpoint(id, self.key_space.reader());
        }
        Ok(applied)
    }

    /// Publishes the reader, then tells the keeper, then answers the requests. Leaves `results` empty.
    fn publish(
        &self,
        threads: &ApplyThreads,
        results: &mut Vec<CommandResult>,
    ) -> Result<(), Fatal> {
        self.shared.set_reader(self.key_space.reader());
        trace_point::record("apply has published");
        self.keeper.applied(threads.clock.now(), results, &self.key_space)?;
        let own = results.drain(..).filter_map(|(applied, request)| Some((request?, applied)));
        threads.requests.applied(own);
        Ok(())
    }

    fn switch(
        &mut self,
        threads: &ApplyThreads,
        engine: Arc<dyn Engine>,
        generation: Generation,
        index: LogIndex,
    ) -> Result<(), Fatal> {
        let options = self.key_space.options();
        self.key_space = KeySpace::open_with(Arc::clone(&engine), self.group, generation, options)?;
        let applied = self.key_space.applied();
        assert!(applied >= index, "an installed generation holds what it was to hold");
        self.shared.history().begin_with(&self.key_space.reader());
        self.shared.set_reader(self.key_space.reader());
        (self.engine, self.generation, self.cannot_count) = (engine, generation, false);
        self.keeper.state_replaced(threads.clock.now(), applied);
        threads.inbox.applied(self.group, applied);
        Ok(())
    }

    fn switch_to_rebuilt(
        &mut self,
        threads: &ApplyThreads,
        generation: Generation,
        index: LogIndex,
    ) -> Result<(), Fatal> {
        let engine = threads.engines.replacement_of(self.group)?;
        // From here on, a failure is one of the new engine.
        let _old = std::mem::replace(&mut self.engine, Arc::clone(&engine));
        threads.engines.switch_to_replacement(self.group)?;
        self.switch(threads, engine, generation, index)?;
        self.is_halted = false;
        self.shared.set_has_state(true);
        threads.inbox.completion(self.group, Input::Rebuilt);
        info!(group = %self.group, %index, "the replica is rebuilt");
        Ok(())
    }

    /// A group whose entries never pause would otherwise keep its history until the disk is full.
    fn take_overdue_steps(&mut self) -> Result<(), Fatal> {
        for _ in 0..OVERDUE_STEPS_MAX {
            if !self.key_space.take_overdue_step(BACKGROUND_STEPS) {
                break;
            }
            if !self.work_in_background()? {
                self.key_space.forget_overdue_steps();
            }
        }
        Ok(())
    }

    /// Collects some garbage, or counts some keys once there is none. Returns whether work is left.
    fn work_in_background(&mut self) -> Result<bool, Fatal> {
        if self.key_space.collect_garbage(BACKGROUND_STEPS)? == GarbageCollection::More {
            return Ok(true);
        }
        self.report_removed_history();
        let counted = self.count_with(|it| it.count_keys(BACKGROUND_STEPS))?;
        let more = counted == Some(KeyCounting::More);
        if self.is_counting && !more {
            // Reads gain from the counts at once.
            self.refresh();
        }
        self.is_counting = more;
        Ok(more)
    }

    /// Counts keys with `count`. Returns `None` once that has met damage.
    fn count_with<T>(
        &mut self,
        count: impl FnOnce(&mut KeySpace) -> Result<T, Fatal>,
    ) -> Result<Option<T>, Fatal> {
        if self.cannot_count {
            return Ok(None);
        }
        let counted = count(&mut self.key_space);
        self.cannot_count = counted.is_err() && self.engine.damage().is_some();
        if self.cannot_count { Ok(None) } else { counted.map(Some) }
    }

    /// Answers the requests that wait for the end of the garbage collection.
    fn report_removed_history(&mut self) {
        if self.history_waiters.is_empty() {
            return;
        }
        self.refresh();
        let removed = (self.generation, self.shared.reader().compact_revision());
        for waiter in self.history_waiters.drain(..) {
            // The request may have been given up.
            let _ = waiter.send(removed);
        }
    }

    /// Replaces the reader, since an old one keeps the engine from reclaiming what it sees.
    fn refresh(&self) {
        self.shared.replace_reader(self.key_space.reader());
    }
}

impl Drop for StateMachine {
    /// Saves the counts of keys for the next start.
    fn drop(&mut self) {
        // A panic may have come between an entry and its counts.
        if self.is_halted || std::thread::panicking() {
            return;
        }
        if let Some(counts) = self.key_space.save_counts(SAVED_COUNTS_KEYS_MIN) {
            self.engine.write_note(&counts_note(self.group), &counts);
        }
    }
}

fn counts_note(group: GroupId) -> String {
    format!("counts-{group}")
}
