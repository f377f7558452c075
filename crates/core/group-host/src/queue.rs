//! A queue between threads that is taken as a whole and counts its size in bytes.
//!
//! Pushing never blocks, because the core must not wait for a disk. Instead, producers check
//! [`Queue::bytes`] and stop above a limit.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A queue with one consumer.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    state: Mutex<State<T>>,
    ready: Condvar,
    bytes: AtomicUsize,
}

#[derive(Debug)]
struct State<T> {
    items: Vec<T>,
    closed: bool,
    /// Whether the consumer sleeps and must be woken. While awake it checks the queue by itself.
    sleeps: bool,
}

/// The result of [`Queue::take`].
#[derive(Debug)]
pub(crate) enum TakeResult<T> {
    /// Everything that waited, in order; empty if the time ran out.
    Items(Vec<T>),
    /// The queue is closed, and what still waited was dropped.
    Closed,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        let state = State { items: Vec::new(), closed: false, sleeps: false };
        Self { state: Mutex::new(state), ready: Condvar::new(), bytes: AtomicUsize::new(0) }
    }
}

impl<T> Queue<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock()
    }

    /// Adds an item that counts as `bytes`, until the consumer is done with it and calls
    /// [`Queue::release`].
    pub(crate) fn push(&self, item: T, bytes: usize) {
        let mut state = self.lock();
        if state.closed {
            return;
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        state.items.push(item);
        let must_wake = std::mem::take(&mut state.sleeps);
        // Otherwise the consumer would wake up only to wait for the lock.
        drop(state);
        if must_wake {
            self.ready.notify_one();
        }
    }

    /// The size of all items that were pushed and not released, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Reports that the consumer is done with items of this size.
    pub(crate) fn release(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "only bytes that were pushed are released");
    }

    /// Waits for items, at most for `wait_max` if given, and takes them all.
    pub(crate) fn take(&self, wait_max: Option<Duration>) -> TakeResult<T> {
        let mut state = self.lock();
        let waits = |state: &mut State<T>| {
            state.sleeps = state.items.is_empty() && !state.closed;
            state.sleeps
        };
        match wait_max {
            None => self.ready.wait_while(&mut state, waits),
            Some(Duration::ZERO) => {}
            Some(wait_max) => _ = self.ready.wait_while_for(&mut state, waits, wait_max),
        }
        state.sleeps = false;
        if state.closed {
            TakeResult::Closed
        } else {
            TakeResult::Items(std::mem::take(&mut state.items))
        }
    }

    /// Closes the queue, and drops what waits in it.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.closed = true;
        let dropped = std::mem::take(&mut state.items);
        drop(state);
        drop(dropped);
        self.ready.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_that_waits_is_taken_at_once_in_order() {
        let queue = Queue::default();
        (0..10).for_each(|number| queue.push(number, 3));
        assert_eq!(queue.bytes(), 30);
        let TakeResult::Items(items) = queue.take(None) else { panic!("closed") };
        assert_eq!(items, (0..10).collect::<Vec<_>>());
        queue.release(30);
        assert_eq!(queue.bytes(), 0);
    }

    #[test]
    fn a_closed_queue_drops_what_waits_and_takes_nothing_more() {
        let queue = Queue::default();
        queue.push(1, 1);
        queue.close();
        queue.push(2, 1);
        assert!(matches!(queue.take(None), TakeResult::Closed));
    }

    #[test]
    fn waiting_ends_without_items() {
        let queue: Queue<u8> = Queue::default();
        let taken = queue.take(Some(Duration::ZERO));
        assert!(matches!(taken, TakeResult::Items(items) if items.is_empty()));
    }
}
