//! The flush thread: makes the engines durable from time to time, so that the log can be reclaimed
//! and a restart is short.
//!
//! # Invariants
//! - What is reported as flushed was applied before the flush began.
//! - A large flush, which may pause or wait for merges, does not hold up those of other engines.
//! - A withdrawal of rights is flushed at the next check, without pauses, and before the node stops. A node that starts without a majority
//!   shows what was flushed, and must not show it by rights that it knew to be gone.

use crate::engines::{Engines, groups_of, is_damaged};
use crate::failure::StopReason;
use crate::inbox::Inbox;
use crate::limits::{FLUSH_CHECK_INTERVAL, FLUSH_TOTAL_FACTOR, LARGE_FLUSH_BYTES};
use crate::shared_status::SharedStatus;
use crate::stop_signal::StopSignal;
use parking_lot::{Condvar, Mutex};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};
use synod_consensus::{GroupId, StoreId};
use synod_storage::{Engine, EngineError};

/// Wakes the flush thread.
#[derive(Debug, Default)]
pub(crate) struct FlushSignal {
    state: Mutex<SignalState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct SignalState {
    asked: bool,
    ended: bool,
}

impl FlushSignal {
    /// Wakes the thread, because an engine holds too much in memory.
    pub(crate) fn ask(&self) {
        self.state.lock().asked = true;
        self.changed.notify_all();
    }

    /// Stops the thread.
    pub(crate) fn end(&self) {
        self.state.lock().ended = true;
        self.changed.notify_all();
    }

    /// Waits until the next check of the engines is due. Returns whether the thread must stop.
    fn wait(&self) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(
            &mut state,
            |state| !state.asked && !state.ended,
            FLUSH_CHECK_INTERVAL,
        );
        state.asked = false;
        state.ended
    }
}

/// See the module's documentation.
pub(crate) struct FlushThread {
    pub(crate) engines: Arc<Engines>,
    pub(crate) status: Arc<SharedStatus>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) signal: Arc<FlushSignal>,
    pub(crate) stop_signal: StopSignal,
    pub(crate) interval: Duration,
    pub(crate) thresholds: FlushThresholds,
    /// See [`Tuning::engine_bytes_urgent`](crate::Tuning::engine_bytes_urgent).
    pub(crate) urgent_bytes: u64,
}

/// The sizes in memory at which engines are flushed, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlushThresholds {
    /// Of one engine.
    engine: u64,
    /// Of all together.
    total: u64,
}

impl FlushThresholds {
    /// Each store flushes an engine at its own part of `flush_bytes`, at least half.
    pub(crate) fn of(store: StoreId, flush_bytes: u64) -> Self {
        const SHARES: u64 = 64;
        let engine = flush_bytes / 2 + flush_bytes / 2 / SHARES * (store.0 % SHARES + 1);
        Self { engine, total: FLUSH_TOTAL_FACTOR * flush_bytes }
    }
}

impl FlushThread {
    /// Runs until the signal ends it or an engine fails.
    pub(crate) fn run(self) {
        std::thread::scope(|scope| {
            if let Err(error) = self.work(scope) {
                self.stop_signal.send(StopReason::Disk(error.to_string()));
            }
        });
    }

    fn work<'s>(&'s self, scope: &'s Scope<'s, '_>) -> Result<(), EngineError> {
        let started = Instant::now();
        let mut flushed_at = BTreeMap::new();
        let mut flushed_rights = BTreeMap::new();
        let mut applied_at_flush = BTreeMap::new();
        let mut running = BTreeMap::new();
        let mut is_last = false;
        while !is_last {
            is_last = self.signal.wait();
            let has_ended =
                |_: &_, flush: &mut ScopedJoinHandle<'_, _>| is_last || flush.is_finished();
            for (_, flush) in running.extract_if(.., has_ended) {
                flush.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            }
            self.engines.pacer().set_urgent(self.engines.unflushed_bytes() > self.urgent_bytes);
            let mut engines: Vec<_> = self.engines.all();
            let flushed = |group: &_| flushed_rights.get(group).copied().unwrap_or(0);
            // An engine with nothing in memory may have entries to report: it flushed by itself, or before they were published.
            engines.retain(|(group, engine)| {
                engine.unflushed_bytes() > 0
                    || applied_at_flush.get(group).copied().unwrap_or(0)
                        != self.applied_bytes(*group)
            });
            engines.retain(|(group, _)| {
                !running.contains_key(group) || flushed(group) < self.required_rights(*group)
            });
            engines.sort_by_key(|(_, engine)| Reverse(engine.unflushed_bytes()));
            let mut total: u64 = engines.iter().map(|(_, engine)| engine.unflushed_bytes()).sum();
            for (group, engine) in engines {
                let bytes = engine.unflushed_bytes();
                let since = flushed_at.entry(group).or_insert(started);
                let is_late = since.elapsed() >= self.interval;
                // An engine that reclaims space flushes by itself, but only a flush from here shortens the log.
                let applied = self.applied_bytes(group);
                let logged = applied.abs_diff(applied_at_flush.get(&group).copied().unwrap_or(0));
                let is_due = bytes.max(logged / 2) >= self.thresholds.engine
                    || is_late
                    || total > self.thresholds.total;
                let rights = self.required_rights(group);
                let has_new_rights = flushed_rights.insert(group, rights).unwrap_or(0) < rights;
                if !has_new_rights && (is_last || !is_due) {
                    continue;
                }
                // A flush on this thread also ends the pauses of one that is running.
                let is_large = bytes >= LARGE_FLUSH_BYTES && !is_last && !has_new_rights;
                match is_large.then(|| self.begin_flush(scope, group, Arc::clone(&engine))) {
                    Some(Ok(flush)) => drop(running.insert(group, flush)),
                    // Also if the operating system has no thread for it.
                    _ => self.flush(group, &engine, || engine.flush())?,
                }
                flushed_at.insert(group, Instant::now());
                applied_at_flush.insert(group, applied);
                total -= bytes.min(total);
            }
        }
        Ok(())
    }

    /// Flushes on another thread.
    fn begin_flush<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        group: Option<GroupId>,
        engine: Arc<dyn Engine>,
    ) -> io::Result<ScopedJoinHandle<'s, Result<(), EngineError>>> {
        let thread = std::thread::Builder::new().name("synod-flush".to_owned());
        thread.spawn_scoped(scope, move || {
            self.flush(group, &engine, || engine.flush_in_background())
        })
    }

    fn applied_bytes(&self, group: Option<GroupId>) -> u64 {
        let hosted = groups_of(&group).iter().filter_map(|it| self.status.group(*it));
        hosted.map(|shared| shared.applied_bytes()).sum()
    }

    /// The version of the rights that the clients' data in an engine requires.
    fn required_rights(&self, group: Option<GroupId>) -> u64 {
        let shared = self.status.group(group.unwrap_or(GroupId::DEFAULT));
        shared.map_or(0, |shared| shared.reader().required_rights())
    }

    fn flush(
        &self,
        group: Option<GroupId>,
        engine: &Arc<dyn Engine>,
        flush: impl FnOnce() -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut applied = self.status.applied_in(groups_of(&group));
        match flush() {
            // The next write fails, too, and the state machine decides whether the node continues.
            Err(_) if is_damaged(&**engine) => return Ok(()),
            flushed => flushed?,
        }
        // A group may have switched to a rebuilt state, which this flush does not cover.
        applied.retain(|group, _| self.engines.is_in_use(*group, engine));
        self.inbox.flushed(&applied);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stores_flush_different_amounts_within_the_limit() {
        const FLUSH_BYTES: u64 = 32 << 20;
        let threshold = |store| FlushThresholds::of(StoreId(store), FLUSH_BYTES).engine;
        let each: Vec<u64> = (0..64).map(threshold).collect();
        assert!(each.windows(2).all(|pair| pair[0] < pair[1]));
        assert!(each[0] > FLUSH_BYTES / 2 && each[63] == FLUSH_BYTES);
    }
}
