//! Backs up the data directory of a stopped member.

use super::{Create, incomplete};
use crate::backup::refused;
use crate::owner::KeepOwner;
use std::path::Path;
use std::sync::Arc;
use synod_access::{BackupSource, KeySpaceSettings};
use synod_auth::Accounts;
use synod_backup::{BackupError, DirectoryWriter};
use synod_backup_server::{
    Encryption, FilesState, KeysState, ServiceState, States, back_up_stopped,
};
use synod_catalog::{LabelledGroup, Service, StreamGroups};
use synod_cli::problem::Problem;
use synod_consensus::GroupId;
use synod_mvcc::Reader;
use synod_node::recovery::StoppedMember;
use synod_node::{StartError, StartErrorCause};

/// Saves all that the member has, or only one key space. Call it on a blocking thread.
pub(super) fn save(
    writer: Arc<DirectoryWriter>,
    data: &Path,
    (flags, encryption): (&Create, Encryption),
    services: &[&'static Service],
) -> Result<(), Problem> {
    let directories = flags.messages_from.iter().map(AsRef::as_ref).chain([data]);
    let _owners: Vec<_> = directories.map(KeepOwner).collect();
    let member = Member::open(data, services).map_err(Problem::Refused)?;
    let source = member.source().map_err(Problem::Refused)?;
    let others = flags.messages_from.iter().map(|path| Member::open_other(path, source.cluster));
    let others = others.collect::<Result<Vec<_>, _>>().map_err(Problem::Refused)?;
    let states = match &flags.keyspace {
        Some(name) => member.key_space_alone(source, name),
        None => member.cluster(source, &others, flags.skip_streams),
    };
    let states = states.map_err(Problem::Refused)?;
    if let Err(reason) = &states.origin.state {
        return Err(Problem::Refused(reason.clone()));
    }
    back_up_stopped(writer, states, member.stopped.meta(), encryption).map_err(
        |error| match error {
            BackupError::Source(cause) => incomplete(cause),
            error => refused(error),
        },
    )
}

/// A data directory. Its errors are texts for the operator.
struct Member<'a> {
    stopped: StoppedMember,
    data: &'a Path,
}

impl<'a> Member<'a> {
    fn open(data: &'a Path, services: &[&'static Service]) -> Result<Self, String> {
        let config = StoppedMember::config_of(data, services);
        let stopped = config.and_then(|config| StoppedMember::open(&config));
        Ok(Self { stopped: stopped.map_err(|cause| describe(data, cause))?, data })
    }

    /// Opens another member of a cluster. Only its groups are read, by their ids.
    fn open_other(data: &'a Path, cluster: u64) -> Result<Self, String> {
        let other = Self::open(data, &[])?;
        if other.source()?.cluster != cluster {
            return Err(format!("--messages-from: {} belongs to another cluster", data.display()));
        }
        Ok(other)
    }

    fn source(&self) -> Result<BackupSource, String> {
        self.stopped.source().map_err(|cause| describe(self.data, cause))
    }

    fn key_space_alone(&self, source: BackupSource, name: &str) -> Result<States, String> {
        let found = source.key_spaces.iter().find(|key_space| key_space.name == name).cloned();
        let absent = || describe(self.data, StartErrorCause::KeySpaceElsewhere(name.to_owned()));
        Ok(States::of_key_space(source, self.keys(Some(found.ok_or_else(absent)?))))
    }

    fn cluster(
        &self,
        source: BackupSource,
        others: &[Self],
        skips_streams: bool,
    ) -> Result<States, String> {
        let groups = self.stopped.labelled_groups().map_err(|cause| describe(self.data, cause))?;
        let origin = self.keys(None);
        let key_spaces = source.key_spaces.iter().map(|it| self.keys(Some(it.clone()))).collect();
        let mut services = Vec::new();
        for &(service, group) in &source.services {
            let is_skipped = skips_streams && service.name == StreamGroups::SERVICE;
            if !service.has_chunks() && !is_skipped {
                services.push(self.service(service, group, &groups, others)?);
            }
        }
        // One member may lack chunks, so its files are not saved.
        let mut of_files = groups.iter().filter(|group| group.label.service.has_chunks());
        let has_files = source.is_restore_pending || of_files.any(|it| self.may_have_files(it.id));
        let files = if has_files { FilesState::LeftOut } else { FilesState::None };
        Ok(States { source, is_one_moment: false, origin, key_spaces, services, files })
    }

    /// A key space, or the cluster's own keys.
    fn keys(&self, settings: Option<KeySpaceSettings>) -> KeysState {
        let group = settings.as_ref().map_or(GroupId::DEFAULT, |key_space| key_space.group);
        let name = settings.as_ref().map_or("of the cluster", |key_space| &key_space.name);
        let found = self.export(group, &format!("the key space {name}"));
        match found.and_then(|found| found.ok_or_else(|| self.where_else(name))) {
            Ok((accounts, state)) => KeysState { settings, accounts, state: Ok(Box::new(state)) },
            Err(reason) => {
                KeysState { settings, accounts: Accounts::default(), state: Err(reason) }
            }
        }
    }

    /// Says which members have a key space that this one lacks.
    fn where_else(&self, name: &str) -> String {
        match self.stopped.absent_key_spaces() {
            Ok(absent) => {
                let wanted = absent.iter().filter(|key_space| key_space.name == name);
                let place: String = wanted.map(ToString::to_string).collect();
                format!("{} has no replica; {place}", self.data.display())
            }
            Err(cause) => describe(self.data, cause),
        }
    }

    /// Every member should have the service group. Each data group comes from the first member that has it.
    fn service(
        &self,
        service: &'static Service,
        group: GroupId,
        groups: &[LabelledGroup],
        others: &[Self],
    ) -> Result<ServiceState, String> {
        let (path, name) = (self.data.display(), service.group_names.short);
        let absent = || format!("{path} has no replica of the {name}: use another member");
        let state = self.state(group).ok_or_else(absent)??;
        let data_state = |group| {
            let found = [self].into_iter().chain(others).find_map(|member| member.state(group));
            let absent = "no replica of it was read: add other members with --messages-from";
            let state = found.unwrap_or_else(|| Err(absent.to_owned()));
            (group, state.map(|state| Box::new(state) as _))
        };
        let own = groups.iter().filter(|group| group.label.service == service);
        let data = own.filter(|it| it.label.data_group.is_some()).map(|it| data_state(it.id));
        Ok(ServiceState { service, group, state: Ok(state), data: data.collect() })
    }

    /// The state of a group without users of its own; `None` if the member has no replica.
    fn state(&self, group: GroupId) -> Option<Result<Reader, String>> {
        let found = self.export(group, &format!("group {}", group.0)).transpose()?;
        Some(found.map(|(_, state)| state))
    }

    /// `what` names the group in messages.
    fn export(&self, group: GroupId, what: &str) -> Result<Option<(Accounts, Reader)>, String> {
        let found = self.stopped.export(group).map_err(|cause| describe(self.data, cause))?;
        if found.as_ref().is_some_and(|(_, state)| state.intents() > 0) {
            eprintln!(
                "synod: {what} has open transactions, which a restore aborts: the backup may cut a commit in half"
            );
        }
        Ok(found)
    }

    fn may_have_files(&self, group: GroupId) -> bool {
        let is_empty =
            |(_, state)| synod_files_server::State(state).has_saved_records() == Ok(false);
        !self.stopped.export(group).is_ok_and(|state| state.is_none_or(is_empty))
    }
}

fn describe(data: &Path, cause: StartErrorCause) -> String {
    StartError { data_directory: data.to_owned(), cause }.to_string()
}
