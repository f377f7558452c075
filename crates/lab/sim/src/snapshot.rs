//! Transfer of snapshots by simulated stores.

use crate::history::Response;
use crate::network::StoreIndex;
use crate::sim::Sim;
use crate::violation::Violation;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_group::{Committed, Input, Outcome, SnapshotEffect, UnknownReason};
use synod_mvcc::KeySpace;
use synod_storage::{Engine, EngineError, Generation, StateError, StateView};

/// Size of a chunk, in bytes: small, so that a transfer takes many.
const CHUNK_BYTES: usize = 300;
/// Number of records of an abandoned generation that are deleted in one step.
const DROP_RECORDS: usize = 64;

impl Sim {
    pub(crate) fn snapshot_effect(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        effect: SnapshotEffect,
    ) -> Result<(), Violation> {
        match effect {
            SnapshotEffect::Open { session } => self.open_view(place, group, session),
            SnapshotEffect::ReadChunk { session, number, after } => {
                self.read_chunk(place, group, session, number, after)
            }
            SnapshotEffect::Close { session } => {
                self.with(place, group, |member| member.sending.remove(&session));
                Ok(())
            }
            SnapshotEffect::Begin { from, session, .. } => {
                self.begin_import(place, group, from, session)
            }
            SnapshotEffect::WriteChunk { from, session, number, chunk } => {
                self.write_chunk(place, group, (from, session), number, chunk)
            }
            SnapshotEffect::Finish { from, session } => {
                self.finish_import(place, group, from, session)
            }
            SnapshotEffect::Abandon { .. } => {
                self.with(place, group, |member| member.receiving = None);
                Ok(())
            }
            SnapshotEffect::Switch { generation, index } => {
                self.switch(place, group, generation, index)
            }
            SnapshotEffect::BeginRebuild { .. } | SnapshotEffect::SwitchToRebuilt { .. } => {
                unreachable!("the simulator reports no damaged state")
            }
        }
    }

    fn with<T>(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        act: impl FnOnce(&mut crate::member::Member) -> T,
    ) -> Option<T> {
        self.stores[place].process.as_mut()?.members.get_mut(&group).map(act)
    }

    fn tell(&mut self, place: StoreIndex, group: GroupId, input: Input) {
        let now = self.stores[place].now(self.now);
        self.with(place, group, |member| member.handle(now, input));
    }

    fn open_view(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        session: u64,
    ) -> Result<(), Violation> {
        let index = self.with(place, group, |member| {
            let state: Arc<dyn StateView> = Arc::new(member.published.clone());
            let index = state.applied();
            member.sending.insert(session, state);
            index
        });
        if let Some(index) = index {
            self.tell(place, group, Input::SnapshotOpened { session, index });
        }
        Ok(())
    }

    fn read_chunk(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        session: u64,
        number: u64,
        after: Bytes,
    ) -> Result<(), Violation> {
        let after = Some(after).filter(|after| !after.is_empty());
        let read = self.with(place, group, |member| {
            member.sending.get(&session).map(|state| state.part(after.as_ref(), CHUNK_BYTES))
        });
        let Some(Some(read)) = read else { return Ok(()) };
        let part = read.map_err(|error| self.broken(error.to_string()))?;
        let last = part.resume_after.is_none();
        let resume = part.resume_after.unwrap_or_default();
        let chunk = part.bytes;
        self.tell(place, group, Input::ChunkRead { session, number, chunk, resume, last });
        Ok(())
    }

    fn begin_import(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        from: StoreId,
        session: u64,
    ) -> Result<(), Violation> {
        let begun = self.with(place, group, |member| {
            member.receiving = None;
            member.last_generation += 1;
            let generation = member.last_generation;
            // A crash may have left part of an earlier attempt in the same generation.
            member.states.remove(generation, DROP_RECORDS, &mut || Ok(()))?;
            member.receiving = Some((from, session, member.states.write(generation)?));
            Ok(())
        });
        begun.unwrap_or(Ok(())).map_err(|error: StateError| self.broken(error.to_string()))
    }

    fn write_chunk(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        (from, session): (StoreId, u64),
        number: u64,
        chunk: Bytes,
    ) -> Result<(), Violation> {
        let written = self.with(place, group, |member| match &mut member.receiving {
            Some((source, known, writer)) if (*source, *known) == (from, session) => {
                (writer.add(chunk).is_ok(), writer.next_request())
            }
            _ => (false, None),
        });
        if let Some((accepted, request)) = written {
            self.counters.streams.partial_snapshots += u64::from(request.is_some());
            self.tell(
                place,
                group,
                Input::ChunkWritten { from, session, number, accepted, request },
            );
        }
        Ok(())
    }

    fn finish_import(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        from: StoreId,
        session: u64,
    ) -> Result<(), Violation> {
        let taken =
            self.with(place, group, |member| (member.receiving.take(), member.last_generation));
        let Some((Some((_, _, writer)), generation)) = taken else { return Ok(()) };
        let finished = writer.finish().map(|_| generation);
        let flushed = self.stores[place].engine_of(group).flush();
        flushed.map_err(|error| self.broken(error.to_string()))?;
        let generation = finished.map(Some).map_err(|error| self.broken(error.to_string()))?;
        self.tell(place, group, Input::InstallReady { from, session, generation });
        Ok(())
    }

    fn switch(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        generation: Generation,
        index: LogIndex,
    ) -> Result<(), Violation> {
        let engine: Arc<dyn Engine> = self.stores[place].engine_of(group);
        let options = self.scenario.key_space_options();
        let opened = KeySpace::open_with(engine, group, generation, options);
        let keyspace = opened.map_err(|fatal| self.broken(fatal.to_string()))?;
        if keyspace.applied() != index {
            let detail =
                format!("a snapshot of {index} contains the state of {}", keyspace.applied());
            return Err(self.broken(detail));
        }
        let now = self.stores[place].now(self.now);
        let left = self.with(place, group, |member| {
            let left = std::mem::replace(&mut member.generation, generation);
            member.published = keyspace.reader();
            member.keyspace = keyspace;
            member.keeper.state_replaced(now);
            member.keeper.applied_through(now, index);
            let queue = std::mem::take(&mut member.queue);
            let (overtaken, queue) = queue.into_iter().partition(|it| it.entry.index <= index);
            member.queue = queue;
            (left, Vec::<Committed>::from_iter(overtaken as VecDeque<_>))
        });
        if let Some((left, overtaken)) = left {
            self.overtaken(place, overtaken)?;
            // As after a crash: the rest stays until another snapshot needs the generation.
            let mut stop = || Err(EngineError("the removal was interrupted".to_owned()));
            self.with(place, group, |member| member.states.remove(left, DROP_RECORDS, &mut stop));
        }
        self.counters.snapshots += 1;
        self.check_partitions(place, group)?;
        self.tell(place, group, Input::Applied(index));
        Ok(())
    }

    /// Ends the requests whose entries were handed out and are now covered by the snapshot. They
    /// took effect, but their results are unknown.
    fn overtaken(&mut self, place: StoreIndex, overtaken: Vec<Committed>) -> Result<(), Violation> {
        let outcome = Outcome::Unknown(UnknownReason::BehindSnapshot);
        for request in overtaken.into_iter().filter_map(|committed| committed.request) {
            self.end(place, request, Response::Ended(outcome))?;
        }
        Ok(())
    }
}
