//! One group's keeper of leases. It answers questions on one thread while the state machine applies
//! entries on another.
//!
//! # Invariants
//! The keeper is never locked while an entry is applied.

use super::{ApplyThreads, KeeperTask};
use crate::limits::REQUEST_TIMEOUT_DEFAULT;
use crate::requests::Waiter;
use crate::timeline::Timeline;
use parking_lot::{Mutex, MutexGuard};
use synod_consensus::{GroupId, Instant, LogIndex, Role, SoftState};
use synod_group::{Evaluate, Input, Proposal, RequestId};
use synod_mvcc::{Applied, Fatal, Keeper, KeySpace};

/// The result of a command, and the local request that waits for it.
pub(super) type CommandResult = (Applied, Option<RequestId>);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct SharedKeeper {
    group: GroupId,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    keeper: Keeper,
    /// The keeper's command in progress.
    own_request: Option<RequestId>,
}

impl SharedKeeper {
    pub(super) fn new(group: GroupId, keeper: Keeper) -> Self {
        Self { group, state: Mutex::new(State { keeper, own_request: None }) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn carry_out(&self, threads: &ApplyThreads, task: KeeperTask) {
        match task {
            KeeperTask::Role(soft_state) => self.role_changed(threads, soft_state),
            KeeperTask::Evaluate(evaluate) => self.evaluate(threads, evaluate),
        }
    }

    /// A new leader claims the lessor's epoch at once. The result reaches the state machine, which runs the timers.
    fn role_changed(&self, threads: &ApplyThreads, soft_state: SoftState) {
        let leads = (soft_state.role == Role::Leader).then_some(soft_state.ballot);
        let mut state = self.lock();
        state.keeper.leadership(leads);
        if leads.is_none() {
            state.own_request = None;
        }
        self.propose(threads, &mut state, threads.clock.now());
    }

    fn evaluate(&self, threads: &ApplyThreads, evaluate: Evaluate) {
        let Evaluate { ask, question, confirmed_at, index, unapplied } = evaluate;
        let mut state = self.lock();
        state.keeper.preview(&unapplied);
        let answer = state.keeper.answer(threads.clock.now(), confirmed_at, index, question);
        drop(state);
        threads.inbox.completion(self.group, Input::Answered { ask, answer });
    }

    /// Reports the results of all commands that `key_space` has applied since the last call. Only the last one may begin an
    /// epoch. New leases last from `now`.
    pub(super) fn applied(
        &self,
        now: Instant,
        results: &[CommandResult],
        key_space: &KeySpace,
    ) -> Result<(), Fatal> {
        let mut state = self.lock();
        for (applied, request) in results {
            let own = state.own_request.take_if(|own| Some(*own) == *request).is_some();
            state.keeper.applied(now, applied, own, || key_space.reader())?;
        }
        state.keeper.applied_through(now, key_space.applied());
        Ok(())
    }

    /// Reports that a snapshot has replaced the state by that after this entry.
    pub(super) fn state_replaced(&self, now: Instant, applied: LogIndex) {
        let mut state = self.lock();
        state.own_request = None;
        state.keeper.state_replaced(now);
        state.keeper.applied_through(now, applied);
    }

    /// Reports that the keeper's command was refused, or that its outcome is not known.
    pub(super) fn failed(&self, now: Instant, request: RequestId) {
        let mut state = self.lock();
        if state.own_request.take_if(|own| *own == request).is_some() {
            state.keeper.failed(now);
        }
    }

    /// Lets a new lessor take over some more leases, and proposes the command that is due. Returns when to call this again.
    pub(super) fn poll(
        &self,
        threads: &ApplyThreads,
        now: Instant,
        key_space: &KeySpace,
    ) -> Result<Instant, Fatal> {
        let mut state = self.lock();
        state.keeper.take_over(now, || key_space.reader())?;
        self.propose(threads, &mut state, now);
        Ok(state.keeper.next_timeout())
    }

    fn propose(&self, threads: &ApplyThreads, state: &mut State, now: Instant) {
        let Some(command) = state.keeper.poll(now) else { return };
        // The keeper has one command in progress at a time, and a stopping node proposes nothing.
        state.own_request = threads.requests.add(Waiter::Keeper, Timeline::begin());
        if let Some(request) = state.own_request {
            let (payload, deadline) = (command.encode(), now.after(REQUEST_TIMEOUT_DEFAULT));
            threads.inbox.propose(self.group, Proposal::new(request, payload, deadline));
        }
    }
}
