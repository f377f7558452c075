//! Reads what the data directory of a stopped member has.
//!
//! Each state is that after the group's whole log, committed or not: this member may not know yet what is. Nothing of it
//! is written to the disk.

use super::AbsentKeySpace;
use crate::bootstrap::BootstrapRecord;
use crate::config::NodeConfig;
use crate::data::{Data, has_replica};
use crate::error::{StartErrorCause, UnknownService};
use crate::identity::IdentityFile;
use crate::key_spaces::{accounts_in, backup_source};
use crate::roster::Roster;
use std::path::Path;
use synod_access::BackupSource;
use synod_auth::{Accounts, Realm};
use synod_catalog::{
    GroupLabel, GroupRecord, KeySpaces, LabelledGroup, Service, has_store_notes, unknown_service,
};
use synod_consensus::GroupId;
use synod_group_host::BOOTSTRAP_GROUPS;
use synod_mvcc::{KeySpace, ReadError, Reader};
use synod_storage::{GroupLog, RealDisk};

/// The locked data directory of a member.
pub struct StoppedMember {
    meta: Reader,
    services: Vec<&'static Service>,
    pub(super) record: BootstrapRecord,
    pub(super) data: Data,
}

impl StoppedMember {
    /// The configuration with which the member in a data directory can be opened.
    ///
    /// # Errors
    /// The directory has no member, or its identity is damaged.
    pub fn config_of(
        directory: &Path,
        services: &[&'static Service],
    ) -> Result<NodeConfig, StartErrorCause> {
        if !directory.is_dir() {
            return Err(StartErrorCause::NothingToContinue);
        }
        let disk = RealDisk::open(directory).map_err(StartErrorCause::Directory)?;
        let identity = IdentityFile::peek(&disk).map_err(StartErrorCause::Identity)?;
        let identity = identity.ok_or(StartErrorCause::NothingToContinue)?;
        Ok(NodeConfig {
            consensus: identity.consensus,
            ..NodeConfig::new(&identity.name, directory, services)
        })
    }

    /// Opens the directory.
    ///
    /// # Errors
    /// It has no member of a cluster, is in use, or is damaged.
    pub fn open(config: &NodeConfig) -> Result<Self, StartErrorCause> {
        let data = Data::open(config)?;
        let record = data.identity.identity().bootstrap.clone();
        let record = record.ok_or(StartErrorCause::NothingToContinue)?;
        if let Some(lost) = BOOTSTRAP_GROUPS.into_iter().find(|it| !data.groups.contains_key(it)) {
            return Err(StartErrorCause::LogLost(lost));
        }
        let meta = state_after_log(&data, GroupId::META)?.reader();
        Ok(Self { meta, services: config.services.clone(), record, data })
    }

    /// The cluster, and all its key spaces.
    ///
    /// # Errors
    /// Group 0 is damaged.
    pub fn source(&self) -> Result<BackupSource, StartErrorCause> {
        let version = self.data.identity.identity().cluster_version;
        backup_source(&self.record, version, &self.meta, &self.services).map_err(unreadable)
    }

    /// The state of group 0.
    #[must_use]
    pub fn meta(&self) -> &Reader {
        &self.meta
    }

    /// The users and the state of a group; `None` if the member has no replica of it. Ask once for each group.
    ///
    /// # Errors
    /// The data is damaged.
    pub fn export(&self, group: GroupId) -> Result<Option<(Accounts, Reader)>, StartErrorCause> {
        if self.replica(group).is_none() {
            return Ok(None);
        }
        let realm = if group == GroupId::DEFAULT { Realm::Cluster } else { Realm::KeySpace(group) };
        let accounts = accounts_in(realm, &self.meta).map_err(unreadable)?;
        Ok(Some((accounts, state_after_log(&self.data, group)?.reader())))
    }

    /// The key spaces of which the member has no replica.
    ///
    /// # Errors
    /// Group 0 is damaged.
    pub fn absent_key_spaces(&self) -> Result<Vec<AbsentKeySpace>, StartErrorCause> {
        let (roster, own) = (self.roster()?, self.data.identity.identity().store);
        let name_of = |store| {
            let node = roster.members.get(&store).map(|it| &it.node).or(roster.removed.get(&store));
            node.map_or_else(|| store.to_string(), |node| node.name.clone())
        };
        let mut absent = Vec::new();
        // One that this member has only seen being founded may have run since.
        let spaces = KeySpaces::read(&self.meta).map_err(unreadable)?;
        for (name, space, _) in spaces.iter().filter(|(_, it, _)| self.replica(it.group).is_none())
        {
            let record = GroupRecord::read(&self.meta, space.group).map_err(unreadable)?;
            let was_moving = record.as_ref().is_some_and(GroupRecord::is_moving);
            let hosts = record.and_then(|record| record.hosts).unwrap_or_default();
            let mut hosts: Vec<_> =
                hosts.into_iter().filter(|it| *it != own).map(name_of).collect();
            hosts.sort();
            absent.push(AbsentKeySpace { name: name.to_owned(), hosts, was_moving });
        }
        Ok(absent)
    }

    /// The groups of all services, with those that this member has only seen being founded.
    ///
    /// # Errors
    /// Group 0 is damaged, or the cluster has a service that the configuration lacks.
    pub fn labelled_groups(&self) -> Result<Vec<LabelledGroup>, StartErrorCause> {
        if let Some(name) = unknown_service(&self.meta, &self.services).map_err(unreadable)? {
            return Err(StartErrorCause::Unreadable(UnknownService(name).to_string()));
        }
        LabelledGroup::list(&self.meta, &self.services).map_err(unreadable)
    }

    /// The groups of services whose data would be lost with the other members.
    pub(super) fn absent_groups(&self) -> Result<Vec<GroupLabel>, StartErrorCause> {
        let (groups, mut absent) = (self.labelled_groups()?, Vec::new());
        for &service in &self.services {
            let mut own = groups.iter().filter(|it| it.label.service == service);
            if !service.has_chunks() {
                absent.extend(own.filter(|it| self.replica(it.id).is_none()).map(|it| it.label));
            } else if self.knows_of_chunks()? && own.all(|it| self.replica(it.id).is_none()) {
                // Every cluster has this group, so only chunks show that it has data.
                absent.push(GroupLabel { service, data_group: None });
            }
        }
        Ok(absent)
    }

    /// Whether any member has chunks of files, as far as this one knows.
    fn knows_of_chunks(&self) -> Result<bool, StartErrorCause> {
        has_store_notes(&self.meta).map_err(unreadable)
    }

    pub(super) fn roster(&self) -> Result<Roster, StartErrorCause> {
        Roster::read(&self.record, &self.meta).map_err(unreadable)
    }

    /// The log of a group whose data the member has.
    pub(super) fn replica(&self, group: GroupId) -> Option<&GroupLog> {
        let own = self.data.identity.identity().store;
        self.data.groups.get(&group).filter(|log| has_replica(own, group, log))
    }
}

/// Applies the rest of a group's log, committed or not. That becomes durable only if the caller flushes the engine.
pub(super) fn state_after_log(data: &Data, group: GroupId) -> Result<KeySpace, StartErrorCause> {
    let log = &data.groups[&group];
    let engine = data.engines.of(group).map_err(StartErrorCause::Engine)?;
    let mut state =
        KeySpace::open(engine, group, log.generation).map_err(StartErrorCause::State)?;
    let (applied, first) = (state.applied(), log.snapshot.index);
    if applied < first {
        return Err(StartErrorCause::EngineLost { group, engine: applied, log: first });
    }
    for entry in log.entries.iter().filter(|entry| entry.index > applied) {
        state.apply(entry).map_err(StartErrorCause::State)?;
    }
    Ok(state)
}

pub(super) fn unreadable(error: ReadError) -> StartErrorCause {
    StartErrorCause::Unreadable(error.to_string())
}
