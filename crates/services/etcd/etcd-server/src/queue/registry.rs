//! Registry of the calls that wait for locks, and their notification of deletions.
//!
//! While any call waits, one task follows the deletions in the whole key space. So a write costs
//! the same whether one call waits or thousands do. The task passes a deletion below the name of a
//! lock to the waiters of that lock. Each decides on its own whether to check its claim again
//! ([`Waiter::observe_deletion`]), so that only one of them wakes.
//!
//! # Invariants
//! From [`WaiterRegistry::register`] on, a waiter misses no deletion. It is told of it, or the
//! deletion is recorded while the waiter checks its claim, or the waiter is
//! told to check again.

use super::cached::QueueCache;
use super::events::{EventCursor, Next};
use crate::limits::DELETIONS_RECORDED_MAX;
use crate::wakeups::Wakeups;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_mvcc::{Event, KeyRange, LockName, Revision, Waiter};
use synod_service::Call;
use synod_service::errors::Error;
use tokio::sync::oneshot;
use tonic::Status;

/// The registry. Clones share it.
#[derive(Clone)]
pub(crate) struct WaiterRegistry {
    base: Call,
    pub(super) wakeups: Wakeups,
    queues: Arc<Mutex<LockQueues>>,
}

/// The waiters of all locks.
#[derive(Default)]
struct LockQueues {
    /// By the lock's prefix.
    by_lock: BTreeMap<Bytes, LockQueue>,
    /// The number of waiters.
    waiters: usize,
    /// The number given to the newest waiter.
    last_number: u64,
    /// Whether the task that follows deletions is running.
    is_followed: bool,
}

/// The waiters of one lock.
struct LockQueue {
    /// By their numbers.
    waiters: BTreeMap<u64, WaiterState>,
    cache: QueueCache,
}

/// The state of a waiter.
enum WaiterState {
    /// It is checking its claim. `deleted` has the keys that were deleted meanwhile; `missed` is
    /// set if some were not recorded.
    Checking { deleted: Vec<(Bytes, Revision)>, missed: bool },
    /// It waits until it has to check again.
    Waiting { waiter: Waiter, notifier: oneshot::Sender<Waiter> },
}

/// The result of an attempt to wait.
enum Wait {
    /// The channel returns the waiter when it has to check again.
    Pending(oneshot::Receiver<Waiter>),
    /// The waiter has to check again at once.
    Ready(Waiter),
}

/// A registered waiter. It is removed from the registry when this is dropped.
pub(crate) struct RegisteredWaiter {
    registry: WaiterRegistry,
    lock: Bytes,
    number: u64,
    /// The lock's queue, which its waiters share.
    pub(crate) cache: QueueCache,
}

impl WaiterRegistry {
    pub(crate) fn new(base: &Call, wakeups: Wakeups) -> Self {
        Self { base: base.clone(), wakeups, queues: Arc::default() }
    }

    /// The queue of a lock as its waiters know it; empty if there are none.
    pub(crate) fn cache_of(&self, lock: &LockName) -> QueueCache {
        let queues = self.queues.lock();
        queues.by_lock.get(lock.prefix()).map(|queue| queue.cache.clone()).unwrap_or_default()
    }

    /// Registers a waiter. It misses no deletion from now on if it takes its reader after this
    /// call. `cache` becomes the shared queue if this is the first waiter of the lock.
    ///
    /// # Errors
    /// [`Error::TooManyRequests`] if the limit of waiters is reached.
    pub(crate) fn register(
        &self,
        lock: &LockName,
        cache: QueueCache,
    ) -> Result<RegisteredWaiter, Status> {
        let mut queues = self.queues.lock();
        if queues.waiters >= self.base.limits().lock_waiters_max {
            return Err(Error::TooManyRequests.into());
        }
        if !queues.is_followed {
            self.begin_following(&mut queues)?;
        }
        queues.waiters += 1;
        queues.last_number += 1;
        let (number, lock) = (queues.last_number, lock.prefix().clone());
        let checking = WaiterState::Checking { deleted: Vec::new(), missed: false };
        let empty = || LockQueue { waiters: BTreeMap::new(), cache };
        let queue = queues.by_lock.entry(lock.clone()).or_insert_with(empty);
        queue.waiters.insert(number, checking);
        let cache = queue.cache.clone();
        Ok(RegisteredWaiter { registry: self.clone(), lock, number, cache })
    }

    /// Starts the task that follows deletions. Waiters that are registered may have missed some, and check again.
    fn begin_following(&self, queues: &mut LockQueues) -> Result<(), Status> {
        tokio::spawn(self.clone().notify_waiters(self.cursor_from_now()?));
        queues.is_followed = true;
        queues.wake_all();
        Ok(())
    }

    fn cursor_from_now(&self) -> Result<EventCursor, Status> {
        let from = self.base.revision()?.next();
        EventCursor::new(self.base.clone(), &self.wakeups, KeyRange::all(), from, true)
    }

    /// Tells waiters of deletions, as long as there are any. If it has to end early, all waiters
    /// check again. They meet the reason themselves, or start another task if it has passed.
    async fn notify_waiters(self, mut cursor: EventCursor) {
        let mut closing = self.base.closing.clone();
        loop {
            let mut next = tokio::select! {
                next = cursor.next() => next,
                () = closing.wait() => Err(Error::Stopped.into()),
            };
            // The new cursor comes first: waiters that check again see all deletions before it.
            if let Ok(Next::Gap) = next {
                match self.cursor_from_now() {
                    Ok(newer) => cursor = newer,
                    Err(status) => next = Err(status),
                }
            }
            let mut queues = self.queues.lock();
            match next {
                Ok(Next::Events(events)) => queues.notify(&events),
                Ok(Next::Gap) => queues.wake_all(),
                Err(_) => return queues.stop_following(),
            }
            if queues.waiters == 0 {
                return queues.stop_following();
            }
        }
    }
}

impl LockQueues {
    fn notify(&mut self, events: &[Event]) {
        for event in events {
            let Event::Delete { key, revision } = event else { continue };
            for (index, _) in key.iter().enumerate().filter(|(_, byte)| **byte == b'/') {
                let Some(queue) = self.by_lock.get_mut(&key[..=index]) else { continue };
                for waiter in queue.waiters.values_mut() {
                    waiter.observe_deletion(key, *revision);
                }
            }
        }
    }

    /// Notes that the task has ended, and makes every waiter check again.
    fn stop_following(&mut self) {
        assert!(self.is_followed, "one task follows the deletions");
        self.is_followed = false;
        self.wake_all();
    }

    fn wake_all(&mut self) {
        let waiters = self.by_lock.values_mut().flat_map(|queue| queue.waiters.values_mut());
        waiters.for_each(WaiterState::wake);
    }
}

impl WaiterState {
    fn observe_deletion(&mut self, key: &Bytes, at: Revision) {
        match self {
            Self::Checking { deleted, .. } if deleted.len() < DELETIONS_RECORDED_MAX => {
                deleted.push((key.clone(), at));
            }
            Self::Checking { missed, .. } => *missed = true,
            Self::Waiting { waiter, .. } => {
                if waiter.observe_deletion(key, at) {
                    self.wake();
                }
            }
        }
    }

    /// Returns the waiter to its call, and records deletions for it from now on.
    fn wake(&mut self) {
        let checking = Self::Checking { deleted: Vec::new(), missed: false };
        match std::mem::replace(self, checking) {
            // An error means that the call has ended, and is about to drop its registration.
            Self::Waiting { waiter, notifier } => _ = notifier.send(waiter),
            Self::Checking { .. } => *self = Self::Checking { deleted: Vec::new(), missed: true },
        }
    }

    /// Lets a waiter wait after its check, unless it has to check again at once.
    fn wait(&mut self, mut waiter: Waiter) -> Wait {
        let checking = Self::Checking { deleted: Vec::new(), missed: false };
        let Self::Checking { deleted, missed } = std::mem::replace(self, checking) else {
            unreachable!("a call waits once at a time")
        };
        if deleted.iter().any(|(key, at)| waiter.observe_deletion(key, *at)) || missed {
            return Wait::Ready(waiter);
        }
        let (notifier, notified) = oneshot::channel();
        *self = Self::Waiting { waiter, notifier };
        Wait::Pending(notified)
    }
}

impl RegisteredWaiter {
    /// Waits until a waiter that has just checked its claim has to check it again.
    ///
    /// # Errors
    /// If the server is gone, or cannot read.
    pub(crate) async fn wait(&mut self, waiter: Waiter) -> Result<Waiter, Status> {
        let wait = {
            let mut queues = self.registry.queues.lock();
            if !queues.is_followed {
                self.registry.begin_following(&mut queues)?;
            }
            let queue = queues.by_lock.get_mut(&self.lock);
            let own = queue.and_then(|queue| queue.waiters.get_mut(&self.number));
            own.expect("a waiter is registered until it is dropped").wait(waiter)
        };
        match wait {
            Wait::Pending(notified) => notified.await.map_err(|_| Error::Stopped.into()),
            Wait::Ready(waiter) => Ok(waiter),
        }
    }
}

impl Drop for RegisteredWaiter {
    fn drop(&mut self) {
        let mut queues = self.registry.queues.lock();
        queues.waiters -= 1;
        let queue = queues.by_lock.get_mut(&self.lock).expect("a waiter keeps its lock's queue");
        let own = queue.waiters.remove(&self.number);
        assert!(own.is_some(), "a waiter is registered until it is dropped");
        if queue.waiters.is_empty() {
            queues.by_lock.remove(&self.lock);
        }
        assert_eq!(queues.waiters == 0, queues.by_lock.is_empty(), "every waiter is counted");
    }
}
