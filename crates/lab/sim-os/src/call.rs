//! A system call of a simulated thread: its access to the kernel, and the switch to another thread.
//!
//! # Invariants
//! - One simulated thread runs at a time, so the kernel's lock is never contended.
//! - During a call, the thread's own use of the C library reaches the real one.

use crate::kernel::{
    Kernel, MachineId, MachineState, ProcessId, Result, Stalls, ThreadId, Time, Wait,
};
use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// One in so many calls that can be preempted is.
const PREEMPTION_ODDS: u64 = 4;

/// A stall is shorter than the longest by up to so many halvings.
const STALL_HALVINGS_MAX: u64 = 10;

static KERNEL: Mutex<Option<Kernel>> = Mutex::new(None);

thread_local! {
    /// Set while this thread is simulated, and runs its program.
    pub(crate) static CURRENT: Cell<Option<Caller>> = const { Cell::new(None) };
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) thread: ThreadId,
    /// The owner of the threads and descriptors that it creates.
    pub(crate) process: ProcessId,
    pub(crate) machine: MachineId,
    /// A test that works on a machine's files, and does not feel the faults of its disk.
    pub(crate) is_visitor: bool,
}

pub(crate) fn lock_kernel() -> MutexGuard<'static, Option<Kernel>> {
    KERNEL.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) struct Call {
    pub(crate) caller: Caller,
    /// `None` while other threads run.
    kernel: Option<MutexGuard<'static, Option<Kernel>>>,
}

impl Call {
    /// Returns `None` unless a simulated thread runs its program.
    pub(crate) fn try_begin() -> Option<Self> {
        let caller = CURRENT.take()?;
        Some(Self { caller, kernel: Some(lock_kernel()) })
    }

    pub(crate) fn begin() -> Self {
        Self::try_begin().expect("only a thread inside `simulate` can do this")
    }

    pub(crate) fn machine(&mut self) -> &mut MachineState {
        let machine = self.caller.machine;
        &mut self.machines[machine.0]
    }

    pub(crate) fn wall_time(&mut self) -> Duration {
        let now = self.now;
        self.machine().clock.wall(now)
    }

    pub(crate) fn monotonic_time(&mut self) -> Duration {
        let now = self.now;
        self.machine().clock.monotonic(now)
    }

    /// When `duration` has passed on the caller's clock.
    pub(crate) fn deadline(&mut self, duration: Duration) -> Time {
        let now = self.now;
        self.machine().clock.after(now, duration)
    }

    pub(crate) fn record(&mut self, bytes: &[u8]) {
        let (now, thread) = (self.now, self.caller.thread);
        self.trace.add(now, thread, bytes);
    }

    /// Lets `next` run, and returns once the caller is chosen again.
    fn switch_to(&mut self, next: ThreadId) {
        self.record(&next.0.to_le_bytes());
        let own = self.caller.thread;
        if next == own {
            return;
        }
        let own_turn = Arc::clone(&self.scheduler.thread(own).turn);
        let next_turn = Arc::clone(&self.scheduler.thread(next).turn);
        self.kernel = None;
        next_turn.give();
        own_turn.take();
        self.kernel = Some(lock_kernel());
    }

    fn switch(&mut self) {
        let next = self.choose_thread();
        self.switch_to(next);
    }

    /// Ends the caller's thread.
    pub(crate) fn exit(mut self) {
        let own = self.caller.thread;
        self.scheduler.end_thread(own);
        let next = self.choose_thread();
        let next_turn = Arc::clone(&self.scheduler.thread(next).turn);
        self.kernel = None;
        // The thread is not simulated again.
        std::mem::forget(self);
        next_turn.give();
    }

    /// Fails with `ETIMEDOUT` if the deadline comes first.
    pub(crate) fn wait(&mut self, wait: Wait, deadline: Option<Time>) -> Result<()> {
        let own = self.caller.thread;
        self.scheduler.block(own, Some(wait), deadline);
        self.switch();
        if self.scheduler.thread(own).has_timed_out { Err(libc::ETIMEDOUT) } else { Ok(()) }
    }

    pub(crate) fn sleep(&mut self, duration: Duration) {
        let (own, deadline) = (self.caller.thread, self.deadline(duration));
        self.scheduler.block(own, None, Some(deadline));
        self.switch();
    }

    fn draw_stall(&mut self) -> Option<Duration> {
        let Stalls { one_in, longest } = self.machine().stalls?;
        self.random.one_in(one_in).then(|| longest / (1 << self.random.below(STALL_HALVINGS_MAX)))
    }

    /// Prepares the caller for a switch in the middle of its work.
    fn step_aside(&mut self, stall: Option<Duration>) {
        let (own, now) = (self.caller.thread, self.now);
        match stall {
            Some(stall) => self.scheduler.block(own, None, Some(now + stall)),
            None => self.scheduler.make_ready(own),
        }
    }

    pub(crate) fn yield_now(&mut self) {
        self.step_aside(None);
        self.switch();
    }

    /// Lets other threads run, now and then.
    pub(crate) fn maybe_preempt(&mut self) {
        let stall = self.draw_stall();
        if stall.is_some() || self.random.one_in(PREEMPTION_ODDS) {
            self.step_aside(stall);
            self.switch();
        }
    }

    /// Lets a thread that the caller has just woken run up to its next call.
    ///
    /// `parking_lot` either hands a lock to that thread or releases it, depending on the lock's address. If no third thread
    /// comes between, both have the same effect.
    pub(crate) fn hand_over(&mut self, woken: ThreadId) {
        if self.scheduler.take(woken) {
            let stall = self.draw_stall();
            self.step_aside(stall);
            self.switch_to(woken);
        }
    }
}

impl Deref for Call {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        self.kernel.as_ref().and_then(|kernel| kernel.as_ref()).expect("the caller has its turn")
    }
}

impl DerefMut for Call {
    fn deref_mut(&mut self) -> &mut Kernel {
        self.kernel.as_mut().and_then(|kernel| kernel.as_mut()).expect("the caller has its turn")
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.announce_sockets();
        self.kernel = None;
        CURRENT.set(Some(self.caller));
    }
}
