//! The order in which a leader lets writes reach their items. This only affects speed: the preconditions of a commit keep it correct.
//!
//! A worker takes a batch of transactions, commits them together, and takes the next. It ends when it finds nothing to take. A *turn*
//! reserves items for a batch that another queue, perhaps on another node, commits over several groups.
//!
//! # Invariants
//! - An item is in at most one batch or turn, so the writes that pass this queue do not conflict with each other.
//! - Nothing overtakes an earlier transaction or turn with the same item.
//! - While something waits, a worker runs or a turn is held.

use crate::limits::{BATCH_ITEMS_MAX, BATCH_TRANSACTIONS_MAX, QUEUED_MAX};
use bytes::Bytes;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use synod_table_rules::{Error, Result, Routed, Written};
use tokio::sync::oneshot;

/// A transaction whose client waits for the result.
pub(crate) struct Write {
    pub(crate) routed: Arc<Routed>,
    /// Whether it needs a commit of its own.
    pub(crate) is_alone: bool,
    pub(crate) result: oneshot::Sender<Result<Vec<Written>>>,
}

/// A request for a turn. Its owner waits until it is granted, and then ends it.
pub(crate) struct Turn {
    pub(crate) items: Arc<[Bytes]>,
    pub(crate) granted: oneshot::Sender<()>,
}

enum Waiting {
    Write(Write),
    Turn(Turn),
}

impl Waiting {
    fn items(&self) -> impl Iterator<Item = &Bytes> {
        let (write, turn) = match self {
            Self::Write(write) => (Some(write.routed.keys()), None),
            Self::Turn(turn) => (None, Some(turn.items.iter())),
        };
        write.into_iter().flatten().chain(turn.into_iter().flatten())
    }

    fn has_any_of(&self, items: &HashSet<Bytes>) -> bool {
        self.items().any(|key| items.contains(key))
    }
}

pub(crate) struct Queue {
    waiting: VecDeque<Waiting>,
    /// The keys of the items in the batches in progress, and in the turns that are held.
    busy: HashSet<Bytes>,
    workers: usize,
    workers_max: usize,
    waiting_turns: usize,
    held_turns: usize,
}

impl Queue {
    pub(crate) fn new(workers_max: usize) -> Self {
        Self {
            waiting: VecDeque::new(),
            busy: HashSet::new(),
            workers: 0,
            workers_max,
            waiting_turns: 0,
            held_turns: 0,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.workers == 0 && self.held_turns == 0
    }

    /// Adds a transaction, or refuses it if the queue is full. Returns whether the caller must start a worker.
    pub(crate) fn push_write(&mut self, write: Write) -> bool {
        if self.waiting.len() >= QUEUED_MAX {
            // The client may have left.
            _ = write.result.send(Err(Error::Overloaded));
            return false;
        }
        let new = Waiting::Write(write);
        // A further worker could not take a transaction with a busy item.
        let is_ready = !new.has_any_of(&self.busy);
        self.waiting.push_back(new);
        let needs_worker = is_ready && self.add_worker();
        self.check_progress();
        needs_worker
    }

    /// Adds a request for a turn, unless the queue is full.
    pub(crate) fn push_turn(&mut self, turn: Turn) -> Result<()> {
        if self.waiting.len() >= QUEUED_MAX {
            return Err(Error::Overloaded);
        }
        self.waiting.push_back(Waiting::Turn(turn));
        self.waiting_turns += 1;
        self.grant_turns();
        self.check_progress();
        Ok(())
    }

    /// Frees the items of a turn. Returns whether the caller must start a worker.
    pub(crate) fn end_turn(&mut self, items: &[Bytes]) -> bool {
        assert!(self.held_turns > 0, "only a granted turn ends");
        self.held_turns -= 1;
        assert!(items.iter().all(|key| self.busy.contains(key)), "a turn keeps its items busy");
        for key in items {
            self.busy.remove(key);
        }
        self.grant_turns();
        let has_writes = self.waiting.len() > self.waiting_turns;
        let needs_worker = has_writes && self.add_worker();
        self.check_progress();
        needs_worker
    }

    /// Takes the next batch for a worker, and marks its items as busy. `None` ends the worker.
    pub(crate) fn begin_batch(&mut self) -> Option<Vec<Write>> {
        assert!(self.workers > 0, "only a running worker asks for a batch");
        let batch = self.take_ready();
        let is_free = |write: &Write| write.routed.keys().all(|key| !self.busy.contains(key));
        assert!(batch.iter().all(is_free), "an item is in at most one batch or turn");
        for write in &batch {
            self.busy.extend(write.routed.keys().cloned());
        }
        self.grant_turns();
        if !batch.is_empty() {
            return Some(batch);
        }
        self.workers -= 1;
        self.check_progress();
        None
    }

    /// Frees the items of a batch. Its `deferred` transactions, which did not fit into the commit, come first in the next.
    pub(crate) fn end_batch(&mut self, batch: &[Arc<Routed>], deferred: Vec<Write>) {
        assert!(self.workers > 0, "only a running worker ends a batch");
        let is_busy = |routed: &Arc<Routed>| routed.keys().all(|key| self.busy.contains(key));
        assert!(batch.iter().all(is_busy), "a batch keeps its items busy");
        for key in batch.iter().flat_map(|routed| routed.keys()) {
            self.busy.remove(key);
        }
        self.put_back(deferred.into_iter().map(Waiting::Write).collect());
    }

    fn add_worker(&mut self) -> bool {
        let has_room = self.workers < self.workers_max;
        if has_room {
            self.workers += 1;
        }
        has_room
    }

    /// Removes the first transactions that can share a commit now.
    fn take_ready(&mut self) -> Vec<Write> {
        let mut batch = Vec::new();
        let mut items = 0;
        let mut skipped = Vec::new();
        let mut skipped_items = HashSet::new();
        while !is_full(&batch)
            && items < BATCH_ITEMS_MAX
            && let Some(next) = self.waiting.pop_front()
        {
            let is_free = !next.has_any_of(&self.busy) && !next.has_any_of(&skipped_items);
            match next {
                Waiting::Write(write) if is_free && (batch.is_empty() || !write.is_alone) => {
                    let has_client_left = write.result.is_closed();
                    if !has_client_left {
                        items += write.routed.keys().count();
                        batch.push(write);
                    }
                }
                waiting => {
                    skipped_items.extend(waiting.items().cloned());
                    skipped.push(waiting);
                }
            }
        }
        self.put_back(skipped);
        batch
    }

    /// Grants each turn whose items are neither busy nor wanted by anything before it.
    fn grant_turns(&mut self) {
        let mut unseen_turns = self.waiting_turns;
        let mut skipped = Vec::new();
        let mut skipped_items = HashSet::new();
        while unseen_turns > 0
            && let Some(next) = self.waiting.pop_front()
        {
            if matches!(next, Waiting::Turn(_)) {
                unseen_turns -= 1;
            }
            let is_free = !next.has_any_of(&self.busy) && !next.has_any_of(&skipped_items);
            match next {
                Waiting::Turn(turn) if is_free => self.grant(turn),
                waiting => {
                    skipped_items.extend(waiting.items().cloned());
                    skipped.push(waiting);
                }
            }
        }
        self.put_back(skipped);
    }

    fn grant(&mut self, turn: Turn) {
        let is_free = turn.items.iter().all(|key| !self.busy.contains(key));
        assert!(is_free, "an item is in at most one batch or turn");
        self.waiting_turns -= 1;
        self.held_turns += 1;
        self.busy.extend(turn.items.iter().cloned());
        // Its owner is gone only if the node is stopping.
        _ = turn.granted.send(());
    }

    fn check_progress(&self) {
        if self.is_idle() {
            assert_eq!(self.waiting_turns, 0, "only turns in the queue count as waiting");
            assert!(self.busy.is_empty(), "an item is busy only in a batch or a turn");
            assert!(
                self.waiting.is_empty(),
                "while something waits, a worker runs or a turn is held"
            );
        }
    }

    /// Returns what was taken to the front of the queue, in its order.
    fn put_back(&mut self, taken: Vec<Waiting>) {
        for waiting in taken.into_iter().rev() {
            self.waiting.push_front(waiting);
        }
    }
}

fn is_full(batch: &[Write]) -> bool {
    batch.len() >= BATCH_TRANSACTIONS_MAX || batch.first().is_some_and(|first| first.is_alone)
}
