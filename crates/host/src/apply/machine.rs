//! One group's state machine: its key space, and its keeper of leases.

use crate::inbox::Inbox;
use crate::limits::REQUEST_TIMEOUT_DEFAULT;
use crate::requests::{Requests, Waiter};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::{Entry, GroupId, Instant, LogIndex, Role, SoftState};
use synod_group::{Evaluate, Proposal, RequestId};
use synod_mvcc::{
    Applied, Fatal, GarbageCollection, Keeper, KeyCounting, KeySpace, Reader, Revision,
};
use synod_storage::{Engine, Generation};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct StateMachine {
    group: GroupId,
    generation: Generation,
    key_space: KeySpace,
    keeper: Keeper,
    /// The keeper's command in progress.
    own_request: Option<RequestId>,
}

impl StateMachine {
    /// Opens the key space in `generation`.
    pub(crate) fn open(
        engine: Arc<dyn Engine>,
        group: GroupId,
        generation: Generation,
        keeper: Keeper,
    ) -> Result<Self, Fatal> {
        let key_space = KeySpace::open(engine, group, generation)?;
        Ok(Self { group, generation, key_space, keeper, own_request: None })
    }

    /// Where the engine has the state.
    pub(crate) fn generation(&self) -> Generation {
        self.generation
    }

    /// The last applied entry.
    pub(crate) fn applied(&self) -> LogIndex {
        self.key_space.applied()
    }

    /// A reader of the current state.
    pub(crate) fn reader(&self) -> Reader {
        self.key_space.reader()
    }

    /// Applies the next entry. Returns `None` if the entry carries no command, or if a snapshot had
    /// its effect already.
    pub(crate) fn apply(
        &mut self,
        now: Instant,
        entry: &Entry,
        request: Option<RequestId>,
    ) -> Result<Option<Applied>, Fatal> {
        if entry.index <= self.applied() {
            return Ok(None);
        }
        let applied = self.key_space.apply(entry)?;
        if let Some(applied) = &applied {
            let own = request.is_some() && request == self.own_request;
            if own {
                self.own_request = None;
            }
            self.keeper.applied(now, applied, own, || self.key_space.reader())?;
        }
        Ok(applied)
    }

    /// Continues from another generation, and returns the one before it.
    pub(crate) fn switch(
        &mut self,
        now: Instant,
        engine: Arc<dyn Engine>,
        generation: Generation,
    ) -> Result<Generation, Fatal> {
        self.own_request = None;
        self.keeper.state_replaced(now);
        self.key_space = KeySpace::open(engine, self.group, generation)?;
        Ok(std::mem::replace(&mut self.generation, generation))
    }

    /// Reports a change of this node's role, or of the ballot with which it leads.
    pub(crate) fn role_changed(&mut self, soft_state: SoftState) {
        let leads = (soft_state.role == Role::Leader).then_some(soft_state.ballot);
        self.keeper.leadership(leads);
        if leads.is_none() {
            self.own_request = None;
        }
    }

    /// Reports that the keeper's command was refused, or that its outcome is not known.
    pub(crate) fn keeper_failed(&mut self, now: Instant, request: RequestId) {
        if self.own_request == Some(request) {
            self.own_request = None;
            self.keeper.failed(now);
        }
    }

    /// Answers a question; `None` if the keeper cannot.
    pub(crate) fn answer(&mut self, now: Instant, evaluate: Evaluate) -> Option<Bytes> {
        self.keeper.answer(now, evaluate.confirmed_at, evaluate.question)
    }

    /// When the keeper has something to do next.
    pub(crate) fn next_timeout(&self) -> Instant {
        self.keeper.next_timeout()
    }

    /// Lets the keeper take over some more leases, if it has just become lessor.
    pub(crate) fn take_over(&mut self, now: Instant) -> Result<(), Fatal> {
        self.keeper.take_over(now, || self.key_space.reader())
    }

    /// Proposes the keeper's next command, if one is due.
    pub(crate) fn poll_keeper(&mut self, now: Instant, requests: &Requests, inbox: &Inbox) {
        let Some(command) = self.keeper.poll(now) else { return };
        // The keeper has one command in progress at a time, and a stopping node proposes nothing.
        self.own_request = requests.add(Waiter::Keeper);
        if let Some(request) = self.own_request {
            let deadline = now.after(REQUEST_TIMEOUT_DEFAULT);
            inbox.propose(self.group, Proposal { request, payload: command.encode(), deadline });
        }
    }

    /// The compact revision, and the generation that it belongs to.
    pub(crate) fn removed_history(&self) -> (Generation, Revision) {
        (self.generation, self.reader().compact_revision())
    }

    /// Collects garbage in at most `steps` steps. Returns whether more is left.
    pub(crate) fn collect_garbage(&mut self, steps: usize) -> Result<bool, Fatal> {
        Ok(self.key_space.collect_garbage(steps)? == GarbageCollection::More)
    }

    /// Counts keys in at most `steps` steps. Returns whether more are left.
    pub(crate) fn count_keys(&mut self, steps: usize) -> Result<bool, Fatal> {
        Ok(self.key_space.count_keys(steps)? == KeyCounting::More)
    }
}
