//! The compaction thread: merges flushed tables, so that reads need to search few of them, and
//! rewrites all tables on request.
//!
//! # Invariants
//!
//! - The thread works only after a flush has woken it, for a rewrite, or for the conversion to extents.
//! - [`Compactor::wait_while_behind`] delays flushes rather than letting uncompacted tables pile
//!   up.
//! - Dropping the compactor interrupts the thread's work and waits for its end.

use super::super::{EngineError, Rewritten};
use super::Shared;
use super::merge::Merged;
use super::merge_filter::MergeControl;
use super::relocation::Urgency;
use lsm_tree::AbstractTree;
use lsm_tree::compaction::Leveled;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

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

/// After a search for garbage, the next one waits this many times as long as it took.
const SEARCH_PAUSE_FACTOR: u32 = 10;

pub(super) struct Compactor {
    signal: Arc<Signal>,
    merges: Arc<MergeControl>,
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
    /// Whether to search for garbage, and when the next search may begin.
    searches: bool,
    next_search: Option<Instant>,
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
        let merges = Arc::clone(&shared.merges);
        let thread = std::thread::Builder::new()
            .name("engine-compaction".to_owned())
            .spawn(move || work(&shared, &for_thread))
            .map_err(|error| EngineError(format!("cannot start the compaction thread: {error}")))?;
        Ok(Self { signal, merges, thread: Some(thread) })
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

    /// Has the thread search for garbage, unless it has just done so.
    pub(super) fn search_for_garbage(&self) {
        let mut state = self.signal.lock();
        if state.next_search.is_none_or(|next| next <= Instant::now()) {
            (state.searches, state.has_work) = (true, true);
            self.signal.changed.notify_all();
        }
    }

    /// Like [`Compactor::search_for_garbage`], however recent the last search is.
    pub(super) fn search_at_once(&self) {
        self.signal.lock().next_search = None;
        self.search_for_garbage();
    }

    /// Wakes the thread for the conversion to extents.
    pub(super) fn work(&self) {
        self.signal.lock().has_work = true;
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
        self.signal.changed.wait_while(&mut self.signal.lock(), behind);
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.merges.interrupt();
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
        self.state.lock()
    }

    /// Waits for work and takes it. Returns who waits for a rewrite, or `None` when the engine closes.
    fn take_work(&self, shared: &Shared) -> Option<Vec<Rewritten>> {
        let idle =
            |state: &mut State| !state.has_work && state.rewrites.is_empty() && !state.is_stopping;
        while shared.drop_replaced() | shared.segments.free_unused() {
            let waited =
                self.changed.wait_while_for(&mut self.lock(), idle, REPLACED_CHECK_INTERVAL);
            if !waited.timed_out() {
                break;
            }
        }
        let mut state = self.lock();
        self.changed.wait_while(&mut state, idle);
        state.has_work = false;
        state.is_merging = true;
        let rewrites = std::mem::take(&mut state.rewrites);
        state.is_rewriting = !rewrites.is_empty() || state.reclaim.is_some() || state.searches;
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
    let mut worker = Worker { shared, signal, too_little_space: None, converted_bytes: 0 };
    while let Some(rewrites) = signal.take_work(shared) {
        if shared.stop_on_error(worker.turn(rewrites)).is_err() {
            return;
        }
        signal.finish_work();
    }
}

/// The thread's own state.
struct Worker<'a> {
    shared: &'a Shared,
    signal: &'a Signal,
    /// The room in which the last merge did not fit, in bytes. Another attempt would fill it again in vain.
    too_little_space: Option<u64>,
    /// See [`Shared::convert`].
    converted_bytes: u64,
}

impl Worker<'_> {
    /// Does all that was asked for. Returns the error that ends the engine.
    fn turn(&mut self, rewrites: Vec<Rewritten>) -> Result<(), EngineError> {
        if !rewrites.is_empty() {
            self.rewrite(rewrites)?;
        }
        let reclaim = self.signal.lock().reclaim.take();
        reclaim.map_or(Ok(()), |live_bytes| self.shared.reclaim(live_bytes))?;
        if self.signal.lock().searches {
            self.search_for_garbage()?;
        }
        self.signal.finish_rewrite();
        if self.shared.may_convert() {
            self.shared.convert(&mut self.converted_bytes)?;
            self.signal.lock().has_work |=
                !self.shared.is_converted.load(std::sync::atomic::Ordering::Relaxed);
        }
        self.merge()?;
        if self.shared.collect_blob_files(Urgency::Background)? {
            self.signal.lock().has_work = true;
        }
        Ok(())
    }

    /// Rewrites all tables and reports the result.
    fn rewrite(&self, waiting: Vec<Rewritten>) -> Result<(), EngineError> {
        let rewritten = self.shared.stop_on_error(self.shared.rewrite());
        if !self.shared.merges.is_interrupted() {
            self.signal.finish_rewrite();
            waiting.into_iter().for_each(|done| done(rewritten.clone().flatten()));
        }
        rewritten.map(drop)
    }

    fn search_for_garbage(&self) -> Result<(), EngineError> {
        let begun = Instant::now();
        self.shared.search_for_garbage()?;
        let mut state = self.signal.lock();
        state.searches = false;
        state.next_search = Some(Instant::now() + begun.elapsed() * SEARCH_PAUSE_FACTOR);
        Ok(())
    }

    /// Merges until the tree has nothing left to merge, or there is no room for it.
    fn merge(&mut self) -> Result<(), EngineError> {
        let Self { shared, signal, .. } = *self;
        for _ in 0..MERGES_PER_WAKING_MAX {
            let before = shared.tree.current_version().id();
            if self.merge_levels()? == Merged::NoSpace
                && shared.count_unmerged_runs() >= UNMERGED_RUNS_MAX
            {
                // Each run costs the next merge a file descriptor.
                shared.merge_flushed_runs()?;
            }
            signal.report(shared.count_unmerged_runs());
            if shared.tree.current_version().id() == before || signal.is_stopping() {
                break;
            }
        }
        Ok(())
    }

    fn merge_levels(&mut self) -> Result<Merged, EngineError> {
        let space_bytes = self.shared.merges.space_bytes();
        let is_hopeless = |failed: u64| {
            space_bytes <= failed + failed / 4 && space_bytes < self.shared.table_bytes()
        };
        if self.too_little_space.is_some_and(is_hopeless) {
            return Ok(Merged::NoSpace);
        }
        let merged = self.shared.merge(Arc::new(Leveled::default()))?;
        self.too_little_space = (merged == Merged::NoSpace).then_some(space_bytes);
        Ok(merged)
    }
}
