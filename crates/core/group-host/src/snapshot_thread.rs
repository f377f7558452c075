//! The snapshot thread: reads snapshots for followers, writes received ones into new generations,
//! and drops generations that are no longer used.
//!
//! # Invariants
//! - A generation is reported as ready only when it is complete and durable.
//! - The generation in use is neither written nor dropped here.
//! - Generations share their messages. No snapshot is written while the state machine removes those of an abandoned one.

use crate::engines::{BOOTSTRAP_GROUPS, Engines};
use crate::failure::StopReason;
use crate::inbox::Inbox;
use crate::limits::REMOVAL_BYTES_MAX;
use crate::limits::{DROP_RECORDS, GENERATIONS_SWEPT, SNAPSHOT_SESSIONS_MAX};
use crate::no_room::{NoRoom, Removing};
use crate::queue::{Queue, TakeResult};
use crate::shared_status::SharedStatus;
use crate::snapshot_source::SnapshotSource;
use crate::stop_signal::StopSignal;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_group::{Input, SnapshotEffect};
use synod_mvcc::KeySpaceStore;
use synod_storage::{Engine, EngineError, Generation, StateError, StateStore, StateWriter};
use tokio::sync::oneshot;
use tracing::{info, warn};

/// A task for the thread.
#[derive(Debug)]
pub(crate) enum SnapshotTask {
    /// Carry out an effect, which counts as `bytes` in the queue.
    Effect { group: GroupId, effect: SnapshotEffect, bytes: usize },
    /// The node hosts another group, in this generation.
    Host(GroupId, Generation),
    /// The node has left a group, whose state was in this generation. Tells when the state has been removed.
    Leave(GroupId, Generation, Option<oneshot::Sender<()>>),
    /// Drop a generation that is no longer used.
    Drop(GroupId, Generation),
}

/// A snapshot that is being received.
#[derive(Debug)]
struct Receiving {
    from: StoreId,
    session: u64,
    index: LogIndex,
    engine: Arc<dyn Engine>,
    generation: Generation,
    writer: Box<dyn StateWriter>,
    /// The room that the disk had at its beginning.
    spare_bytes: u64,
}

/// See the module's documentation.
pub(crate) struct SnapshotThread {
    pub(crate) engines: Arc<Engines>,
    pub(crate) queue: Arc<Queue<SnapshotTask>>,
    /// Has a group's state machine remove the messages that its generation does not know.
    pub(crate) remove_unapplied: Box<dyn Fn(GroupId, Generation, Removing) + Send>,
    pub(crate) status: Arc<SharedStatus>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) stop_signal: StopSignal,
    /// See [`Tuning::engine_bytes_max`](crate::Tuning::engine_bytes_max).
    pub(crate) engine_bytes_max: u64,
    /// The newest complete generation of each group: in use, or about to be.
    pub(crate) newest: BTreeMap<GroupId, Generation>,
    /// The groups that the node has left, with the generation that it used last.
    pub(crate) left: BTreeMap<GroupId, Generation>,
}

/// The thread's own state.
struct Work {
    thread: SnapshotThread,
    /// The snapshots that are being sent, by group and session.
    sending: BTreeMap<(GroupId, u64), SnapshotSource>,
    receiving: BTreeMap<GroupId, Receiving>,
    /// The groups whose last snapshot did not fit.
    no_room: BTreeMap<GroupId, NoRoom>,
}

impl SnapshotThread {
    /// Runs until the queue is closed or the engine fails.
    pub(crate) fn run(self) {
        let stop_signal = self.stop_signal.clone();
        let (sending, receiving) = (BTreeMap::new(), BTreeMap::new());
        let mut work = Work { thread: self, sending, receiving, no_room: BTreeMap::new() };
        if let Err(error) = work.run() {
            stop_signal.send(StopReason::Disk(error.to_string()));
        }
    }
}

impl Work {
    fn run(&mut self) -> Result<(), StateError> {
        self.sweep()?;
        while let TakeResult::Items(tasks) = self.thread.queue.take(None) {
            for task in tasks {
                match task {
                    SnapshotTask::Effect { group, effect, bytes } => {
                        let done = self.effect(group, effect);
                        self.survive_damage(group, done)?;
                        self.thread.queue.release(bytes);
                    }
                    SnapshotTask::Host(group, generation) => {
                        let known = self.thread.newest.insert(group, generation);
                        assert!(known.is_none(), "a group is left before it is hosted again");
                    }
                    SnapshotTask::Leave(group, generation, removed) => {
                        self.leave(group, generation)?;
                        // The caller may have given up.
                        let _ = removed.map(|removed| removed.send(()));
                    }
                    SnapshotTask::Drop(group, generation) => {
                        let newest = self.thread.newest.get(&group);
                        assert_ne!(
                            newest,
                            Some(&generation),
                            "the newest generation is not dropped"
                        );
                        let dropped = self.drop_all(group, generation);
                        self.survive_damage(group, dropped)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Ends only the snapshot that a group receives if its damaged engine has failed. That engine is replaced as a whole.
    fn survive_damage(
        &mut self,
        group: GroupId,
        result: Result<(), StateError>,
    ) -> Result<(), StateError> {
        let Err(error) = result else { return Ok(()) };
        if self.thread.engines.damage_of(group).is_none() {
            return Err(error);
        }
        warn!(%group, "cannot write a snapshot, or remove an old one: {error}");
        if let Some(Receiving { from, session, .. }) = self.receiving.remove(&group) {
            self.complete(group, Input::InstallReady { from, session, generation: None });
        }
        Ok(())
    }

    /// Ends all transfers of a group, and removes its state.
    fn leave(&mut self, group: GroupId, generation: Generation) -> Result<(), StateError> {
        self.sending.retain(|(sent, _), _| *sent != group);
        self.receiving.remove(&group);
        self.no_room.remove(&group);
        self.thread.newest.remove(&group);
        if !BOOTSTRAP_GROUPS.contains(&group) {
            let deleted = self.thread.engines.delete(group);
            return deleted.map_err(|error| EngineError(error.to_string()).into());
        }
        self.drop_around(group, generation)?;
        self.drop_all(group, generation)
    }

    /// Drops what a crash may have left: generations beside the ones in use, and the state of groups that the node has
    /// left.
    fn sweep(&mut self) -> Result<(), StateError> {
        for (group, newest) in self.thread.newest.clone() {
            let dropped = self.drop_around(group, newest);
            self.survive_damage(group, dropped)?;
        }
        for (group, generation) in std::mem::take(&mut self.thread.left) {
            self.leave(group, generation)?;
        }
        Ok(())
    }

    fn drop_around(&self, group: GroupId, used: Generation) -> Result<(), StateError> {
        let first = used.saturating_sub(GENERATIONS_SWEPT);
        let mut others = (first..=used + GENERATIONS_SWEPT).filter(|one| *one != used);
        others.try_for_each(|generation| self.drop_all(group, generation))
    }

    fn drop_all(&self, group: GroupId, generation: Generation) -> Result<(), StateError> {
        remove(&self.engine(group)?, group, generation)
    }

    fn engine(&self, group: GroupId) -> Result<Arc<dyn Engine>, StateError> {
        Ok(self.thread.engines.of(group)?)
    }

    fn effect(&mut self, group: GroupId, effect: SnapshotEffect) -> Result<(), StateError> {
        match effect {
            SnapshotEffect::Open { session } => self.open(group, session),
            SnapshotEffect::ReadChunk { session, number, after } => {
                self.read_chunk(group, session, number, &after);
            }
            SnapshotEffect::Close { session } => {
                self.sending.remove(&(group, session));
            }
            SnapshotEffect::Begin { from, session, meta } => {
                let generation = self.thread.newest.get(&group).map_or(1, |newest| newest + 1);
                self.begin(group, (from, session), meta.index, self.engine(group)?, generation)?;
            }
            SnapshotEffect::BeginRebuild { from, session, index, generation } => {
                let engine = self.thread.engines.replacement_of(group)?;
                self.begin(group, (from, session), index, engine, generation)?;
            }
            SnapshotEffect::WriteChunk { from, session, number, chunk } => {
                self.write_chunk(group, from, session, number, chunk)?;
            }
            SnapshotEffect::Finish { from, session } => self.finish(group, from, session)?,
            SnapshotEffect::Abandon { from, session } => self.abandon(group, from, session)?,
            // The core sends it to the state machine.
            SnapshotEffect::Switch { .. } | SnapshotEffect::SwitchToRebuilt { .. } => {}
        }
        Ok(())
    }

    fn open(&mut self, group: GroupId, session: u64) {
        if self.sending.len() >= SNAPSHOT_SESSIONS_MAX {
            // Its receiver gets no more chunks, and asks again.
            self.sending.pop_first();
        }
        let Some(shared) = self.thread.status.group(group) else { return };
        let state = shared.state();
        let index = state.applied();
        self.sending.insert((group, session), SnapshotSource::new(state));
        info!(%group, session, %index, "sending a snapshot to a follower");
        self.complete(group, Input::SnapshotOpened { session, index });
    }

    fn read_chunk(&mut self, group: GroupId, session: u64, number: u64, after: &Bytes) {
        let dropped = Input::ChunkDropped { from: None, session };
        let Some(source) = self.sending.get_mut(&(group, session)) else {
            return self.complete(group, dropped);
        };
        let part = match source.chunk(after) {
            Ok(part) => part,
            Err(error) => {
                // Its receiver gets no more chunks, and asks again.
                self.sending.remove(&(group, session));
                self.complete(group, dropped);
                return warn!(%group, "cannot read a snapshot: {error}");
            }
        };
        let last = part.resume_after.is_none();
        let resume = part.resume_after.unwrap_or_default();
        let chunk = part.bytes;
        let read = Input::ChunkRead { session, number, chunk, resume, last };
        self.thread.inbox.completion(group, read);
        source.read_ahead();
    }

    fn begin(
        &mut self,
        group: GroupId,
        (from, session): (StoreId, u64),
        index: LogIndex,
        engine: Arc<dyn Engine>,
        generation: Generation,
    ) -> Result<(), StateError> {
        self.receiving.remove(&group);
        remove(&engine, group, generation)?;
        let spare_bytes = self.spare_bytes();
        let may_retry = |no_room: &NoRoom| no_room.allows_retry(spare_bytes, Instant::now());
        if !self.no_room.get(&group).is_none_or(may_retry) {
            // The session's chunks are dropped, and the group begins another one after a while.
            self.report_no_room(group);
            return Ok(());
        }
        match KeySpaceStore::new(Arc::clone(&engine), group).write(generation) {
            Ok(writer) => {
                info!(%group, %from, %index, generation, "receiving a snapshot");
                let receiving =
                    Receiving { from, session, index, engine, generation, writer, spare_bytes };
                self.receiving.insert(group, receiving);
                Ok(())
            }
            Err(error) => warn_unless_fatal(group, error),
        }
    }

    /// The snapshot that is being received in this session, if it still is.
    fn session(&mut self, group: GroupId, from: StoreId, session: u64) -> Option<&mut Receiving> {
        let current = |one: &&mut Receiving| one.from == from && one.session == session;
        self.receiving.get_mut(&group).filter(current)
    }

    fn write_chunk(
        &mut self,
        group: GroupId,
        from: StoreId,
        session: u64,
        number: u64,
        chunk: Bytes,
    ) -> Result<(), StateError> {
        let spare_bytes = self.spare_bytes();
        let bytes_max = self.thread.engine_bytes_max;
        let dropped = Input::ChunkDropped { from: Some(from), session };
        let Some(receiving) = self.session(group, from, session) else {
            self.complete(group, dropped);
            return Ok(());
        };
        keep_memory_bounded(&*receiving.engine, bytes_max)?;
        if spare_bytes < receiving.engine.unflushed_bytes() + chunk.len() as u64 {
            // The group gives the session up after a while, and begins again.
            self.complete(group, dropped);
            return self.abandon_for_lack_of_room(group);
        }
        let written = receiving.writer.add(chunk);
        let (accepted, request) = (written.is_ok(), receiving.writer.next_request());
        if let Err(error) = written {
            warn_unless_fatal(group, error)?;
        }
        self.complete(group, Input::ChunkWritten { from, session, number, accepted, request });
        Ok(())
    }

    fn finish(&mut self, group: GroupId, from: StoreId, session: u64) -> Result<(), StateError> {
        if self.session(group, from, session).is_none() {
            return Ok(());
        }
        let receiving = self.receiving.remove(&group).expect("the session was just found");
        self.no_room.remove(&group);
        let (generation, whole) = (receiving.generation, receiving.finish(group));
        let generation = (whole == Ok(true)).then_some(generation);
        self.thread.newest.extend(generation.map(|generation| (group, generation)));
        self.complete(group, Input::InstallReady { from, session, generation });
        whole.map(drop)
    }

    fn abandon(&mut self, group: GroupId, from: StoreId, session: u64) -> Result<(), StateError> {
        if self.session(group, from, session).is_none() {
            return Ok(());
        }
        // A replica is suspended only for lack of room, and then gets no further chunks.
        if self.thread.status.group(group).is_some_and(|replica| replica.is_suspended()) {
            return self.abandon_for_lack_of_room(group);
        }
        let receiving = self.receiving.remove(&group).expect("the session was just found");
        remove(&receiving.engine, group, receiving.generation)
    }

    /// Frees all that the snapshot has taken. One that is abandoned for another reason leaves its messages to the next.
    fn abandon_for_lack_of_room(&mut self, group: GroupId) -> Result<(), StateError> {
        warn!(%group, "the disk has no room for a snapshot; make room, or enlarge the disk");
        self.report_no_room(group);
        let receiving = self.receiving.remove(&group).expect("the caller has found the session");
        remove(&receiving.engine, group, receiving.generation)?;
        let previous = self.no_room.get(&group);
        let (no_room, removing) = NoRoom::new(receiving.spare_bytes, Instant::now(), previous);
        self.no_room.insert(group, no_room);
        if let Some(newest) = self.thread.newest.get(&group) {
            (self.thread.remove_unapplied)(group, *newest, removing);
        }
        Ok(())
    }

    fn report_no_room(&self, group: GroupId) {
        if let Some(replica) = self.thread.status.group(group) {
            replica.note_no_room_to_catch_up();
        }
    }

    fn spare_bytes(&self) -> u64 {
        self.thread.engines.space().map_or(u64::MAX, |space| space.spare_bytes())
    }

    fn complete(&self, group: GroupId, input: Input) {
        self.thread.inbox.completion(group, input);
    }
}

impl Receiving {
    /// Makes the generation durable, or drops it. Returns whether it is complete.
    fn finish(self, group: GroupId) -> Result<bool, StateError> {
        let expected = self.index;
        match self.writer.finish() {
            Ok(index) if index == expected => return Ok(self.engine.flush().map(|()| true)?),
            Ok(index) => {
                warn!(%group, %index, %expected, "a received snapshot ends at another entry")
            }
            Err(error) => warn_unless_fatal(group, error)?,
        }
        remove(&self.engine, group, self.generation).map(|()| false)
    }
}

/// Removes a generation that is not in use.
fn remove(
    engine: &Arc<dyn Engine>,
    group: GroupId,
    generation: Generation,
) -> Result<(), StateError> {
    let states = KeySpaceStore::new(Arc::clone(engine), group);
    states
        .remove(generation, DROP_RECORDS, &mut || keep_memory_bounded(&**engine, REMOVAL_BYTES_MAX))
}

/// Flushes an engine if it holds too much in memory: nothing else slows a snapshot down.
fn keep_memory_bounded(engine: &dyn Engine, bytes_max: u64) -> Result<(), EngineError> {
    if engine.unflushed_bytes() > bytes_max {
        engine.flush()?;
    }
    Ok(())
}

/// Logs why a snapshot is invalid, which ends its session. Returns a failure that stops the node.
fn warn_unless_fatal(group: GroupId, error: StateError) -> Result<(), StateError> {
    match error {
        StateError::Fatal(_) => Err(error),
        StateError::Invalid(why) => {
            warn!(%group, "a received snapshot cannot be used: {why}");
            Ok(())
        }
    }
}
