//! Restores the groups of streams. They keep their ids, because topics name their data groups by id.

use super::history::apply;
use super::{Filling, GENERATION, RestoreError, RestoredRecord, RestoredState};
use std::collections::BTreeMap;
use std::error::Error;
use synod_catalog::{Service, StreamGroups};
use synod_consensus::GroupId;
use synod_mvcc::{Command, KeySpace, Reader, RevisionPolicy, Txn};

/// Returns the commands that make the service group fit the data groups, given the states of both.
pub type FitTopics =
    fn(&Reader, &BTreeMap<GroupId, Reader>) -> Result<Vec<Command>, Box<dyn Error + Send + Sync>>;

/// The groups of streams in a backup.
#[derive(Clone, Debug)]
pub struct RestoredStreams<R> {
    /// The service group.
    pub topics: (GroupId, RestoredState<R>),
    /// Every data group. One without a state begins empty.
    pub messages: Vec<(GroupId, Option<RestoredState<R>>)>,
    /// The states were not saved at one moment.
    pub fit: FitTopics,
}

impl Filling {
    pub(super) fn import_streams<E: Error + Send + Sync + 'static>(
        &mut self,
        streams: RestoredStreams<impl Iterator<Item = RestoredRecord<E>>>,
        policy: RevisionPolicy,
    ) -> Result<(), RestoreError> {
        let mut data = BTreeMap::new();
        for (group, state) in streams.messages {
            self.record_group(StreamGroups::data_group_restored_on(
                &self.meta.reader(),
                self.store,
                group,
            ))?;
            match state {
                Some(state) => self.import(group, state, policy)?,
                // A member that joins must get the state, not a log from its first entry.
                None => self.change(group, &[Command::Txn(Txn::default())])?,
            }
            data.insert(group, self.open(group)?.reader());
        }
        let (group, state) = streams.topics;
        self.record_group(Service::Streams.restored_on(&self.meta.reader(), self.store, group))?;
        self.import(group, state, policy)?;
        let commands = (streams.fit)(&self.open(group)?.reader(), &data);
        self.change(group, &commands.map_err(RestoreError::Source)?)
    }

    fn open(&self, group: GroupId) -> Result<KeySpace, RestoreError> {
        let engine = self.engines.of(group).map_err(RestoreError::engine)?;
        KeySpace::open(engine, group, GENERATION).map_err(RestoreError::engine)
    }

    /// Applies commands to the state of a group, durably.
    fn change(&mut self, group: GroupId, commands: &[Command]) -> Result<(), RestoreError> {
        let mut state = self.open(group)?;
        commands.iter().try_for_each(|command| apply(&mut state, command))?;
        self.applied.insert(group, state.applied());
        self.engines.of(group).and_then(|engine| engine.flush()).map_err(RestoreError::engine)?;
        Ok(())
    }
}
