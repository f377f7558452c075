//! The compaction thread: merges flushed tables, so that reads need to search few of them, and
//! rewrites all tables on request.
//!
//! # Invariants
//!
//! - The thread works only after a flush has woken it, or for a rewrite.
//! - [`Compactor::wait_while_behind`] delays flushes rather than letting uncompacted tables pile
//!   up.
//! - Dropping the compactor interrupts the thread's work and waits for its end.

use super::super::{EngineError, Rewritten};
use super::merge_filter::Interrupt;
use super::{SUPERSEDED, Shared};
use lsm_tree::AbstractTree;
use lsm_tree::compaction::{CompactionStrategy, Leveled};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Flushes wait while more runs than this are not compacted. The strategy starts merging at four;
/// reads are still fast with three times as many.
const UNMERGED_RUNS_MAX: usize = 12;

/// The same during a rewrite, which merges nothing else meanwhile and can take minutes: some GiB of
/// writes, so that clients do not wait for it. Reads are slower until its end.
const UNMERGED_RUNS_IN_REWRITE_MAX: usize = 64;

/// The largest number of merges per wake-up; the next flush wakes the thread again. Each level can
/// need a merge after the level above it, and there are seven.
const MERGES_PER_WAKING_MAX: usize = 16;

/// How often the thread checks whether views still read tables that were replaced. Most views are replaced within seconds.
const REPLACED_CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Compactor {
    signal: Arc<Signal>,
    interrupt: Interrupt,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Signal {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    has_work: bool,
    is_merging: bool,
    /// Who waits for the next rewrite. One serves all that were requested before it began.
    rewrites: Vec<Rewritten>,
    /// The bytes that are live, if space is to be reclaimed.
    reclaim: Option<u64>,
    is_rewriting: bool,
    is_stopping: bool,
    /// The number of uncompacted runs when the thread last checked.
    unmerged: usize,
    /// The thread has failed or ended, so nothing waits for it any more.
    has_ended: bool,
}

impl Compactor {
    pub(super) fn start(shared: Arc<Shared>) -> Result<Self, EngineError> {
        let signal = Arc::new(Signal::default());
        let for_thread = signal.clone();
        let interrupt = shared.interrupt.clone();
        let thread = std::thread::Builder::new()
            .name("engine-compaction".to_owned())
            .spawn(move || work(&shared, &for_thread))
            .map_err(|error| EngineError(format!("cannot start the compaction thread: {error}")))?;
        Ok(Self { signal, interrupt, thread: Some(thread) })
    }

    /// Has all tables rewritten, and then calls `done`.
    pub(super) fn rewrite(&self, done: Rewritten) {
        let mut state = self.signal.lock();
        if !state.has_ended {
            state.rewrites.push(done);
            self.signal.changed.notify_all();
        }
    }

    /// Has the space of what was removed freed, as far as there is room for that.
    pub(super) fn reclaim(&self, live_bytes: u64) {
        let mut state = self.signal.lock();
        (state.reclaim, state.has_work) = (Some(live_bytes), true);
        self.signal.changed.notify_all();
    }

    /// Wakes the thread after a flush.
    pub(super) fn wake(&self) {
        let mut state = self.signal.lock();
        state.has_work = true;
        state.unmerged += 1;
        self.signal.changed.notify_all();
    }

    /// Waits until few enough runs are not compacted.
    pub(super) fn wait_while_behind(&self) {
        let behind = |state: &mut State| {
            let runs_max =
                if state.is_rewriting { UNMERGED_RUNS_IN_REWRITE_MAX } else { UNMERGED_RUNS_MAX };
            let may_shrink = (state.has_work || state.is_merging) && !state.has_ended;
            state.unmerged > runs_max && may_shrink
        };
        let state = self.signal.lock();
        drop(self.signal.changed.wait_while(state, behind).unwrap_or_else(PoisonError::into_inner));
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.interrupt.set();
        self.signal.lock().is_stopping = true;
        self.signal.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            // The thread has already reported a panic, and stopped the engine.
            let _ = thread.join();
        }
    }
}

impl Signal {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for work and takes it. Returns who waits for a rewrite, or `None` when the engine closes.
    fn take_work(&self, shared: &Shared) -> Option<Vec<Rewritten>> {
        let idle =
            |state: &mut State| !state.has_work && state.rewrites.is_empty() && !state.is_stopping;
        while shared.drop_replaced() {
            let waited =
                self.changed.wait_timeout_while(self.lock(), REPLACED_CHECK_INTERVAL, idle);
            if !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out() {
                break;
            }
        }
        let waited = self.changed.wait_while(self.lock(), idle);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.has_work = false;
        state.is_merging = true;
        let rewrites = std::mem::take(&mut state.rewrites);
        state.is_rewriting = !rewrites.is_empty() || state.reclaim.is_some();
        (!state.is_stopping).then_some(rewrites)
    }

    fn finish_rewrite(&self) {
        self.lock().is_rewriting = false;
    }

    fn finish_work(&self) {
        self.lock().is_merging = false;
        self.changed.notify_all();
    }

    fn report(&self, unmerged: usize) {
        let mut state = self.lock();
        state.unmerged = unmerged;
        self.changed.notify_all();
    }

    fn is_stopping(&self) -> bool {
        self.lock().is_stopping
    }
}

/// Reports the end of the thread, even after a panic.
struct Ending<'a> {
    shared: &'a Shared,
    signal: &'a Signal,
}

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Otherwise tables would pile up and reads slow down without a visible cause.
            self.shared.stopped().get_or_insert_with(|| EngineError(PANICKED.to_owned()));
        }
        let mut state = self.signal.lock();
        state.has_ended = true;
        state.rewrites.clear();
        self.signal.changed.notify_all();
    }
}

const PANICKED: &str =
    "compaction panicked; this is a bug: restart the node, and report the panic message";

fn work(shared: &Shared, signal: &Signal) {
    let _ending = Ending { shared, signal };
    let strategy: Arc<dyn CompactionStrategy> = Arc::new(Leveled::default());
    while let Some(rewrites) = signal.take_work(shared) {
        if !rewrites.is_empty() && rewrite(shared, signal, rewrites).is_err() {
            return;
        }
        let reclaim = signal.lock().reclaim.take();
        if reclaim
            .is_some_and(|live_bytes| shared.stop_on_error(shared.reclaim(live_bytes)).is_err())
        {
            return;
        }
        signal.finish_rewrite();
        if shared.stop_on_error(merge(shared, signal, &strategy)).is_err() {
            return;
        }
        signal.finish_work();
    }
}

/// Rewrites all tables and reports the result. Returns the error that ends the engine.
fn rewrite(shared: &Shared, signal: &Signal, waiting: Vec<Rewritten>) -> Result<(), EngineError> {
    let room = shared.check_room();
    let rewritten = if room.is_ok() { shared.stop_on_error(shared.rewrite()) } else { Ok(()) };
    if shared.interrupt.is_set() {
        return rewritten;
    }
    signal.finish_rewrite();
    let result = room.and(rewritten.clone());
    waiting.into_iter().for_each(|done| done(result.clone()));
    rewritten
}

/// Merges until the tree has nothing left to merge.
fn merge(
    shared: &Shared,
    signal: &Signal,
    strategy: &Arc<dyn CompactionStrategy>,
) -> Result<(), EngineError> {
    for _ in 0..MERGES_PER_WAKING_MAX {
        let before = shared.tree.current_version().id();
        let merged = shared.tree.compact(strategy.clone(), SUPERSEDED);
        merged.map_err(|error| shared.merge_failed("compacting", &error))?;
        shared.refresh_tables();
        signal.report(shared.count_unmerged_runs());
        if shared.tree.current_version().id() == before || signal.is_stopping() {
            break;
        }
    }
    Ok(())
}
