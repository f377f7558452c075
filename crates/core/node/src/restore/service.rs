//! Restores the groups of a service. They keep their ids, because a service group names its data groups by id.

use super::history::apply;
use super::{Filling, GENERATION, RestoreError, RestoredRecord, RestoredState};
use std::collections::BTreeMap;
use std::error::Error;
use synod_catalog::Service;
use synod_consensus::GroupId;
use synod_mvcc::{Command, KeySpace, ReadError, RevisionPolicy, Txn};

/// The groups of a service in a backup.
#[derive(Clone, Debug)]
pub struct RestoredService<R> {
    /// Its declaration.
    pub service: &'static Service,
    /// The service group.
    pub group: (GroupId, RestoredState<R>),
    /// Every data group. One without a state begins empty.
    pub data: Vec<(GroupId, Option<RestoredState<R>>)>,
}

impl Filling {
    pub(super) fn import_service<E: Error + Send + Sync + 'static>(
        &mut self,
        restored: RestoredService<impl Iterator<Item = RestoredRecord<E>>>,
        policy: RevisionPolicy,
    ) -> Result<(), RestoreError> {
        let (service, mut data) = (restored.service, BTreeMap::new());
        for (group, state) in restored.data {
            self.record_group(service.data_group_restored_on(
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
        let (group, state) = restored.group;
        self.record_group(service.restored_on(&self.meta.reader(), self.store, group))?;
        self.import(group, state, policy)?;
        let Some(data_groups) = service.data_groups() else { return Ok(()) };
        let commands = (data_groups.fit)(&self.open(group)?.reader(), &data);
        self.change(group, &commands.map_err(RestoreError::Source)?)
    }

    /// Takes the command that records a group, or `None` if its id is taken.
    fn record_group(
        &mut self,
        command: Result<Option<Command>, ReadError>,
    ) -> Result<(), RestoreError> {
        let taken = || RestoreError::Source("two groups have the same id".into());
        apply(&mut self.meta, &command.map_err(RestoreError::engine)?.ok_or_else(taken)?)
    }

    pub(super) fn open(&self, group: GroupId) -> Result<KeySpace, RestoreError> {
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
