//! The log thread: appends what is queued to the log with one sync, then reads the entries that groups ask
//! for.
//!
//! # Invariants
//! - A response leaves, and a write is reported as durable, only after the sync that covers it.
//! - Small writes go first, with a sync of their own. They wait for at most one turn of one group with large entries.
//! - After a failure nothing more is written, sent or reported. A log that cannot be read has
//!   failed.

use crate::failure::StopReason;
use crate::inbox::Inbox;
use crate::limits::{LOG_APPEND_BYTES, LOG_TURN_BYTES, RECLAIM_PAUSE_FACTOR};
use crate::peer_sender::PeerSender;
use crate::queue::{Queue, TakeResult};
use crate::stop_signal::StopSignal;
use crate::timings::Timings;
use crate::trace_point;
use crate::turns::Turns;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use synod_consensus::{GroupId, LogRead, WriteId};
use synod_group::{Input, LogWrite, Outgoing};
use synod_pacer::Pacer;
use synod_pacer::limits::BULK_BYTES;
use synod_storage::{Log, LogError, Record};
use tokio::sync::oneshot;
use tracing::debug;

/// The size that the queue counts for a record without its entries, in bytes.
const RECORD_BYTES: usize = 128;

/// What a group asks of the log.
#[derive(Debug)]
pub(crate) enum LogTask {
    /// Write records, which count as `bytes` in the queue.
    Write { group: GroupId, write: LogWrite, bytes: usize, queued: Instant },
    /// Write the records with which the node begins to host a group or leaves it, and tell once they are durable.
    Install { group: GroupId, records: Vec<Record>, installed: oneshot::Sender<()> },
    /// Read entries that are no longer in memory. A group reads one part at a time for each
    /// follower, so there are few of these.
    Read { group: GroupId, read: LogRead },
    /// See [`Log::set_low_on_space`].
    LowOnSpace(bool),
    /// Note the path of a segment that was deleted or truncated, if there is one.
    Survey(Arc<OnceLock<String>>),
}

impl LogTask {
    fn bytes(&self) -> usize {
        match self {
            Self::Write { bytes, .. } => *bytes,
            Self::Install { .. } | Self::Read { .. } | Self::LowOnSpace(_) | Self::Survey(_) => 0,
        }
    }

    /// Whether it writes a large entry.
    fn is_bulk(&self) -> bool {
        let has_large = |record: &Record| match record {
            Record::Entries(_, entries) => entries.iter().any(|it| it.payload.len() >= BULK_BYTES),
            _ => false,
        };
        match self {
            Self::Write { write, bytes, .. } => {
                *bytes >= BULK_BYTES && write.records.iter().any(has_large)
            }
            Self::Install { .. } | Self::Read { .. } | Self::LowOnSpace(_) | Self::Survey(_) => {
                false
            }
        }
    }

    /// When it was queued, if it is a write that needs a sync.
    fn awaited_since(&self) -> Option<Instant> {
        match self {
            Self::Write { write, queued, .. } => write.must_sync.then_some(*queued),
            Self::Install { .. } | Self::Read { .. } | Self::LowOnSpace(_) | Self::Survey(_) => {
                None
            }
        }
    }

    fn group(&self) -> GroupId {
        match self {
            Self::Write { group, .. } | Self::Install { group, .. } | Self::Read { group, .. } => {
                *group
            }
            Self::LowOnSpace(_) | Self::Survey(_) => GroupId::META,
        }
    }
}

/// The size that the queue counts for a write, in bytes.
pub(crate) fn weight_bytes(write: &LogWrite) -> usize {
    write.records.iter().map(record_bytes).sum()
}

fn record_bytes(record: &Record) -> usize {
    let entries = match record {
        Record::Entries(_, entries) => entries.iter().map(|entry| entry.weight_bytes()).sum(),
        _ => 0,
    };
    RECORD_BYTES + entries
}

/// See the module's documentation.
pub(crate) struct LogThread {
    pub(crate) log: Log,
    pub(crate) queue: Arc<Queue<LogTask>>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) sender: PeerSender,
    pub(crate) stop_signal: StopSignal,
    pub(crate) timings: Arc<Timings>,
    pub(crate) pacer: Pacer,
}

/// What to report and send after the next sync.
#[derive(Default)]
struct Unsynced {
    persisted: BTreeMap<GroupId, WriteId>,
    responses: Vec<(GroupId, Outgoing)>,
    installed: Vec<oneshot::Sender<()>>,
    must_sync: bool,
    /// When to go on with reclaiming, if records were dropped.
    reclaim_at: Option<Instant>,
}

impl LogThread {
    /// Runs until the queue is closed or the log fails.
    pub(crate) fn run(mut self) {
        let (mut unsynced, mut turns) = (Unsynced::default(), Turns::default());
        let mut last_bulk = GroupId::META;
        loop {
            let until_reclaim = unsynced
                .reclaim_at
                .map(|due: Instant| due.saturating_duration_since(Instant::now()));
            let wait_max = if turns.is_empty() { until_reclaim } else { Some(Duration::ZERO) };
            let TakeResult::Items(tasks) = self.queue.take(wait_max) else { return };
            for task in tasks {
                let (group, bytes) = (task.group(), task.bytes());
                turns.add(group, task, bytes);
            }
            if let Err(error) = self.round(&mut turns, &mut last_bulk, &mut unsynced) {
                // The waiting responses are dropped with `unsynced`: they assert what may not be
                // durable. The reason is set first, so that requests that fail now can name it.
                self.stop_signal.send(StopReason::Disk(error.to_string()));
                self.inbox.log_failed();
                return;
            }
        }
    }

    /// Does the small writes of all groups, then a turn of the group with large entries that follows `last_bulk`.
    fn round(
        &mut self,
        turns: &mut Turns<LogTask>,
        last_bulk: &mut GroupId,
        unsynced: &mut Unsynced,
    ) -> Result<(), LogError> {
        let (bulk, small): (Vec<_>, Vec<_>) =
            turns.groups().into_iter().partition(|group| turns.any(*group, LogTask::is_bulk));
        if !small.is_empty() {
            let tasks = small.into_iter().flat_map(|group| turns.take(group, LOG_TURN_BYTES));
            self.work_on_small(tasks.collect(), unsynced)?;
        }
        if let Some(&group) = bulk.iter().find(|group| **group > *last_bulk).or(bulk.first()) {
            *last_bulk = group;
            let bytes_max = self.pacer.piece_bytes(group, LOG_TURN_BYTES);
            let tasks = turns.take(group, bytes_max);
            let has_bulk = tasks.iter().any(LogTask::is_bulk);
            self.work(tasks, unsynced)?;
            if has_bulk {
                self.pacer.wrote_bulk(group);
            }
        }
        if unsynced.reclaim_at.is_some_and(|due| due <= Instant::now()) {
            unsynced.reclaim_at = self.reclaim()?;
        }
        Ok(())
    }

    fn work_on_small(
        &mut self,
        tasks: Vec<LogTask>,
        unsynced: &mut Unsynced,
    ) -> Result<(), LogError> {
        let since = tasks.iter().filter_map(LogTask::awaited_since).min();
        let awaited = tasks.iter().filter(|task| task.awaited_since().is_some());
        let groups: Vec<GroupId> = awaited.map(LogTask::group).collect();
        self.work(tasks, unsynced)?;
        if let Some(since) = since {
            self.pacer.wrote_small(&groups, since.elapsed());
        }
        Ok(())
    }

    fn work(&mut self, tasks: Vec<LogTask>, unsynced: &mut Unsynced) -> Result<(), LogError> {
        let bytes = tasks.iter().map(LogTask::bytes).sum();
        let is_read = |task: &LogTask| matches!(task, LogTask::Read { .. });
        let (reads, writes): (Vec<_>, Vec<_>) = tasks.into_iter().partition(is_read);
        trace_point::record("log takes writes");
        *self.timings.log_busy_since() = writes.iter().filter_map(LogTask::awaited_since).min();
        self.append(writes, unsynced)?;
        trace_point::record("log has appended");
        if unsynced.must_sync {
            let begun = Instant::now();
            self.log.sync()?;
            let synced = Instant::now();
            self.timings.log_syncs.add(synced - begun);
            trace_point::record("log has synced");
            self.report(unsynced, synced);
        }
        assert!(unsynced.responses.is_empty(), "no response waits for a later write's sync");
        assert!(unsynced.installed.is_empty(), "no installation waits for a later write's sync");
        *self.timings.log_busy_since() = None;
        self.queue.release(bytes);
        self.read(reads)
    }

    /// Appends in order, in batches of a bounded size.
    fn append(&mut self, tasks: Vec<LogTask>, unsynced: &mut Unsynced) -> Result<(), LogError> {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        for task in tasks {
            let (group, write, bytes) = match task {
                LogTask::Write { group, write, bytes, .. } => (group, write, bytes),
                LogTask::Install { records, installed, .. } => {
                    batch.extend(records);
                    unsynced.installed.push(installed);
                    unsynced.must_sync = true;
                    unsynced.reclaim_at.get_or_insert_with(Instant::now);
                    continue;
                }
                LogTask::LowOnSpace(is_low) => {
                    self.log.set_low_on_space(is_low);
                    unsynced.reclaim_at.get_or_insert_with(Instant::now);
                    continue;
                }
                LogTask::Survey(lost) => {
                    if let Some(path) = self.log.find_lost_segment() {
                        lost.get_or_init(|| path);
                    }
                    continue;
                }
                LogTask::Read { .. } => continue,
            };
            if batch_bytes + bytes > LOG_APPEND_BYTES && !batch.is_empty() {
                self.log.append(&batch)?;
                batch.clear();
                batch_bytes = 0;
            }
            batch_bytes += bytes;
            unsynced.add(group, &write);
            batch.extend(write.records);
            unsynced
                .responses
                .extend(write.responses.into_iter().map(|response| (group, response)));
        }
        if batch.is_empty() { Ok(()) } else { self.log.append(&batch).map(|_| ()) }
    }

    /// Reads the entries that groups asked for, and passes them to the core.
    fn read(&self, tasks: Vec<LogTask>) -> Result<(), LogError> {
        for task in tasks {
            let LogTask::Read { group, read } = task else { continue };
            let entries = self.log.read(group, read.from, read.upto, read.bytes_max)?;
            self.inbox.completion(group, Input::LogRead { id: read.id, entries });
        }
        Ok(())
    }

    fn report(&self, unsynced: &mut Unsynced, synced: Instant) {
        self.inbox.persisted(&unsynced.persisted, synced);
        self.sender.send_now(&unsynced.responses);
        unsynced.responses.clear();
        for installed in unsynced.installed.drain(..) {
            // The caller may have given up.
            let _ = installed.send(());
        }
        unsynced.persisted.clear();
        unsynced.must_sync = false;
    }

    /// Takes a step towards removing segments that are no longer needed. Returns when the next one is due, if any.
    fn reclaim(&mut self) -> Result<Option<Instant>, LogError> {
        let begun = Instant::now();
        let reclaimed = self.log.reclaim_step()?;
        if reclaimed.segments > 0 {
            debug!(segments = reclaimed.segments, "reclaimed log segments");
        }
        let pauses = if self.log.is_far_over_bound() { 0 } else { RECLAIM_PAUSE_FACTOR };
        Ok(reclaimed.more.then(|| Instant::now() + pauses * begun.elapsed()))
    }
}

impl Unsynced {
    fn add(&mut self, group: GroupId, write: &LogWrite) {
        let last = self.persisted.insert(group, write.id);
        assert!(last.is_none_or(|last| last < write.id), "a group's writes come in order");
        // A response asserts its write, which must then be durable even if it asks for no sync.
        self.must_sync |= write.must_sync || !write.responses.is_empty();
        let forgets = |record: &Record| matches!(record, Record::Compact(..) | Record::Install(..));
        if write.records.iter().any(forgets) {
            self.reclaim_at.get_or_insert_with(Instant::now);
        }
    }
}

#[cfg(test)]
mod tests;
