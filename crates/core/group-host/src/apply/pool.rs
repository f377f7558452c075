//! A pool of threads that serves mailboxes, and grows while its threads are busy.
//!
//! A mailbox that has tasks, or whose timer is due, goes to the thread that became idle last, whose
//! caches are warm. One idle thread waits for the earliest timer. A thread that begins a turn calls
//! for another one if mailboxes still wait or if no idle thread waits for that timer. So a single
//! busy mailbox keeps to one thread, and a burst of short turns wakes few.
//!
//! # Invariants
//! - A consumer gets its tasks in order, on one thread at a time.
//! - Below the limit of threads, no mailbox waits for the end of another one's turn.
//! - The caller of [`Pool::push`] wakes at most one thread, and starts none.

mod mailboxes;
#[cfg(test)]
mod tests;

pub(super) use mailboxes::Next;

use crate::clock::Clock;
use crate::limits::{APPLY_THREAD_IDLE_TIMEOUT, APPLY_THREADS_IDLE_MIN};
use mailboxes::Mailboxes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::{self, Scope};
use synod_consensus::Instant;
use tracing::warn;

/// What the threads do with consumers `C` and their tasks `T`.
pub(super) trait Work<C, T>: Sync {
    /// Gives a consumer a turn, which must take all `tasks`.
    fn turn(&self, consumer: &mut C, tasks: &mut VecDeque<T>) -> Next;

    /// Runs `work`, which is all that a new thread does.
    fn in_new_thread(&self, work: impl FnOnce());
}

/// Mailboxes with addresses `A`. See the module's documentation.
#[derive(Debug)]
pub(super) struct Pool<A, C, T> {
    state: Mutex<State<A, C, T>>,
}

#[derive(Debug)]
struct State<A, C, T> {
    mailboxes: Mailboxes<A, C, T>,
    /// The first waits for the earliest timer, and the last is woken next.
    idle: VecDeque<IdleThread>,
    threads: usize,
    threads_max: usize,
    /// Whether a thread was woken or started, and has not looked at the mailboxes yet.
    is_one_coming: bool,
    is_closed: bool,
}

#[derive(Debug)]
struct IdleThread {
    wake: Arc<Condvar>,
    /// The timer that it waits for, if any.
    timer: Instant,
}

/// How to get another thread. It is done after the lock is released.
enum Call {
    Wake(Arc<Condvar>),
    Start,
}

type Guard<'a, A, C, T> = MutexGuard<'a, State<A, C, T>>;

impl<A, C, T> Default for Pool<A, C, T> {
    fn default() -> Self {
        let state = State {
            mailboxes: Mailboxes::default(),
            idle: VecDeque::new(),
            threads: 0,
            threads_max: 0,
            is_one_coming: false,
            is_closed: false,
        };
        Self { state: Mutex::new(state) }
    }
}

impl<A: Copy + Ord, C, T> State<A, C, T> {
    fn take_idle_thread(&mut self) -> Option<Arc<Condvar>> {
        if self.is_one_coming {
            return None;
        }
        let idle = self.idle.pop_back()?;
        self.is_one_coming = true;
        Some(idle.wake)
    }

    fn is_timer_watched(&self) -> bool {
        self.idle.front().is_some_and(|idle| idle.timer <= self.mailboxes.next_timer())
    }

    /// The thread that takes care of the other mailboxes during a turn, if one is needed.
    fn call_for_another(&mut self) -> Option<Call> {
        if self.is_one_coming || !self.mailboxes.has_ready() && self.is_timer_watched() {
            return None;
        }
        self.take_idle_thread().map(Call::Wake).or_else(|| {
            self.is_one_coming = self.threads < self.threads_max;
            self.threads += usize::from(self.is_one_coming);
            self.is_one_coming.then_some(Call::Start)
        })
    }

    fn place_among_idle(&self, wake: &Arc<Condvar>) -> Option<usize> {
        self.idle.iter().rposition(|idle| Arc::ptr_eq(&idle.wake, wake))
    }
}

impl<A: Copy + Ord + Send, C: Send, T: Send> Pool<A, C, T> {
    fn lock(&self) -> Guard<'_, A, C, T> {
        self.state.lock()
    }

    /// Adds a mailbox, whose consumer gets a first turn without tasks.
    pub(super) fn add(&self, address: A, consumer: C) {
        self.change(|mailboxes| mailboxes.add(address, consumer));
    }

    /// Adds a task to a mailbox. Drops it if there is none.
    pub(super) fn push(&self, address: A, task: T) {
        self.change(|mailboxes| mailboxes.push(address, task));
    }

    /// Removes a mailbox with its tasks. A turn in progress is its last.
    pub(super) fn remove(&self, address: A) {
        self.change(|mailboxes| mailboxes.remove(address));
    }

    /// Drops the result of `change` after the lock is released.
    fn change<R>(&self, change: impl FnOnce(&mut Mailboxes<A, C, T>) -> R) {
        let mut state = self.lock();
        if state.is_closed {
            return;
        }
        let _result = change(&mut state.mailboxes);
        let idle = if state.mailboxes.has_ready() { state.take_idle_thread() } else { None };
        // Otherwise the thread would wake up only to wait for the lock.
        drop(state);
        if let Some(wake) = idle {
            wake.notify_one();
        }
    }

    /// Has the threads end after their current turns.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        state.idle.drain(..).for_each(|idle| _ = idle.wake.notify_one());
    }

    /// Serves the mailboxes on this thread, and on others with its name, until the pool is closed. Then waits for those, and
    /// drops all consumers and tasks.
    pub(super) fn run(&self, clock: Clock, threads_max: usize, work: &impl Work<C, T>) {
        let mut state = self.lock();
        (state.threads, state.threads_max) = (1, threads_max);
        drop(state);
        thread::scope(|scope| self.serve(scope, clock, work, false));
        let _dropped_after_the_lock = std::mem::take(&mut self.lock().mailboxes);
    }

    fn serve<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        clock: Clock,
        work: &'scope impl Work<C, T>,
        may_end: bool,
    ) {
        let (wake, mut tasks) = (Arc::new(Condvar::new()), VecDeque::new());
        let mut state = self.lock();
        state.is_one_coming = false;
        while !state.is_closed {
            let Some(mut turn) = state.mailboxes.begin_turn(clock.now(), &mut tasks) else {
                let Some(woken) = Self::wait(state, clock, &wake, may_end) else { return };
                state = woken;
                continue;
            };
            let call = state.call_for_another();
            drop(state);
            match call {
                Some(Call::Wake(other)) => _ = other.notify_one(),
                Some(Call::Start) => self.start_thread(scope, clock, work),
                None => {}
            }
            let next = work.turn(&mut turn.consumer, &mut tasks);
            state = self.lock();
            if let Some(removed) = state.mailboxes.end_turn(turn, next) {
                drop(state);
                drop(removed);
                state = self.lock();
            }
        }
    }

    /// Waits until the thread is called or a timer is due. Returns `None` if the pool does not need the thread any more.
    fn wait<'a>(
        mut state: Guard<'a, A, C, T>,
        clock: Clock,
        wake: &Arc<Condvar>,
        may_end: bool,
    ) -> Option<Guard<'a, A, C, T>> {
        let is_surplus = |state: &State<A, C, T>| {
            may_end && state.idle.len() >= APPLY_THREADS_IDLE_MIN && state.is_timer_watched()
        };
        let wait_max = if state.is_timer_watched() {
            state.idle.push_back(IdleThread { wake: Arc::clone(wake), timer: Instant::NEVER });
            (may_end && state.threads > APPLY_THREADS_IDLE_MIN).then_some(APPLY_THREAD_IDLE_TIMEOUT)
        } else {
            let timer = state.mailboxes.next_timer();
            state.idle.push_front(IdleThread { wake: Arc::clone(wake), timer });
            clock.until(timer)
        };
        let is_idle = |state: &mut State<A, C, T>| state.place_among_idle(wake).is_some();
        match wait_max {
            None => wake.wait_while(&mut state, is_idle),
            Some(wait_max) => _ = wake.wait_while_for(&mut state, is_idle, wait_max),
        }
        let Some(place) = state.place_among_idle(wake) else {
            state.is_one_coming = false;
            return Some(state);
        };
        state.idle.remove(place);
        if is_surplus(&state) {
            state.threads -= 1;
            return None;
        }
        Some(state)
    }

    fn start_thread<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        clock: Clock,
        work: &'scope impl Work<C, T>,
    ) {
        let name = thread::current().name().unwrap_or_default().to_owned();
        let serve = move || work.in_new_thread(|| self.serve(scope, clock, work, true));
        if let Err(error) = thread::Builder::new().name(name).spawn_scoped(scope, serve) {
            let mut state = self.lock();
            state.threads -= 1;
            state.threads_max = state.threads;
            state.is_one_coming = false;
            let threads = state.threads;
            drop(state);
            warn!(%error, threads, "cannot start another thread to apply entries; groups take turns");
        }
    }
}
