//! The apply threads: apply committed entries to the key spaces, and answer the requests that wait
//! for them.
//!
//! Each group has two mailboxes in one [`Pool`] of threads: one for its state machine (`machine.rs`),
//! and one for its keeper of leases (`keeper.rs`). So a group that is busy, or whose engine is full,
//! delays only its own entries, and not even the renewals of its leases.
//!
//! # Invariants
//! - Only these threads change key spaces, each key space one thread at a time.
//! - The entries of a group are applied in order, once.
//! - A reader is published only after its entries are in the engine, and requests are answered only
//!   after that.

mod keeper;
mod machine;
mod pool;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use machine::StateMachine;
pub(crate) use task::{ApplyTask, KeeperTask, RemovedHistory};

use crate::clock::Clock;
use crate::engines::Engines;
use crate::failure::StopReason;
use crate::flush_thread::FlushSignal;
use crate::inbox::Inbox;
use crate::queue::Queue;
use crate::requests::Requests;
use crate::snapshot_thread::SnapshotTask;
use crate::stop_signal::StopSignal;
use crate::timings::Timings;
use crate::trace_point;
use crate::tuning::Tuning;
use keeper::SharedKeeper;
use pool::{Next, Pool};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use synod_consensus::{GroupId, Instant, StoreId};
use synod_mvcc::Fatal;

/// The address of a mailbox.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Address {
    Machine(GroupId),
    Keeper(GroupId),
}

#[derive(Debug)]
enum Consumer {
    Machine(Box<StateMachine>),
    Keeper(Arc<SharedKeeper>),
}

#[derive(Debug)]
enum Task {
    Machine(ApplyTask),
    Keeper(KeeperTask),
}

/// The mailboxes of all hosted groups. Adding a task never blocks; one for a group that is not hosted is dropped.
#[derive(Debug, Default)]
pub(crate) struct ApplyQueues {
    pool: Pool<Address, Consumer, Task>,
    bytes: AtomicUsize,
}

impl ApplyQueues {
    /// Applies a group's entries from now on.
    pub(crate) fn host(&self, machine: StateMachine) {
        let group = machine.group();
        self.pool.add(Address::Keeper(group), Consumer::Keeper(machine.keeper()));
        self.pool.add(Address::Machine(group), Consumer::Machine(Box::new(machine)));
    }

    fn forget(&self, group: GroupId) {
        self.pool.remove(Address::Keeper(group));
        self.pool.remove(Address::Machine(group));
    }

    /// Adds a task for a group's state machine.
    pub(crate) fn push(&self, group: GroupId, task: ApplyTask) {
        self.bytes.fetch_add(task.bytes(), Ordering::Relaxed);
        self.pool.push(Address::Machine(group), Task::Machine(task));
    }

    /// Adds a task for a group's keeper.
    pub(crate) fn push_for_keeper(&self, group: GroupId, task: KeeperTask) {
        self.pool.push(Address::Keeper(group), Task::Keeper(task));
    }

    /// The size of the entries of all groups that are not applied yet, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn release(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "only bytes that were queued are released");
    }

    /// Has the threads end after their current turns, and drop all groups and tasks.
    pub(crate) fn close(&self) {
        self.pool.close();
    }
}

/// What the apply threads share. See the module's documentation.
pub(crate) struct ApplyThreads {
    pub(crate) store: StoreId,
    pub(crate) clock: Clock,
    pub(crate) tuning: Tuning,
    pub(crate) engines: Arc<Engines>,
    pub(crate) queues: Arc<ApplyQueues>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) timings: Arc<Timings>,
    pub(crate) flush: Arc<FlushSignal>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    pub(crate) stop_signal: StopSignal,
}

impl ApplyThreads {
    /// Runs until the queues are closed or a state cannot be continued. Returns after all threads that it started.
    pub(crate) fn run(self) {
        self.queues.pool.run(self.clock, self.tuning.apply_threads, &self);
    }
}

impl pool::Work<Consumer, Task> for ApplyThreads {
    fn turn(&self, consumer: &mut Consumer, tasks: &mut VecDeque<Task>) -> Next {
        let result = match consumer {
            Consumer::Machine(machine) => {
                let own = tasks.drain(..).map(|task| match task {
                    Task::Machine(task) => task,
                    Task::Keeper(_) => unreachable!("it has another address"),
                });
                machine.turn(self, own)
            }
            Consumer::Keeper(keeper) => {
                tasks.drain(..).for_each(|task| match task {
                    Task::Keeper(task) => keeper.carry_out(self, task),
                    Task::Machine(_) => unreachable!("it has another address"),
                });
                Ok(Next::At(Instant::NEVER))
            }
        };
        result.unwrap_or_else(|fatal| {
            self.stop_signal.send(stop_reason(fatal));
            self.queues.close();
            Next::At(Instant::NEVER)
        })
    }

    fn in_new_thread(&self, work: impl FnOnce()) {
        trace_point::set_node(self.store);
        let _guard = self.stop_signal.watch_thread("apply");
        work();
    }
}

fn stop_reason(fatal: Fatal) -> StopReason {
    match fatal {
        Fatal::Engine(_) => StopReason::Disk(fatal.to_string()),
        other => StopReason::State(other.to_string()),
    }
}
