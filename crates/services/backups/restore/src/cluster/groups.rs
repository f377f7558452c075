//! The key spaces and services of a restored cluster, except for files.

use crate::{ClusterRestore, Error};
use synod_access::KeySpaceSettings;
use synod_auth::Accounts;
use synod_backup::{Backup, KeySpace, Part, Records, SavedService};
use synod_consensus::{GroupId, LogIndex};
use synod_node::{RestoredKeySpace, RestoredService, RestoredState};

impl ClusterRestore<'_> {
    /// Whether the backup has each key space and data group that the operator has not chosen to do without.
    pub(super) fn has_all_groups(&self) -> bool {
        let manifest = self.backup.manifest();
        let omitted = &self.omissions.key_spaces;
        self.wanted_services().all(|service| service.missing.is_empty())
            && self.backup.stale_parts().is_empty()
            && manifest.missing.iter().all(|missing| omitted.contains(&missing.key_space))
    }

    /// The key spaces of a new cluster with these accounts.
    pub(super) fn key_spaces(
        &self,
        of_cluster: &Accounts,
    ) -> Result<Vec<RestoredKeySpace<Records>>, Error> {
        self.check_omitted_key_spaces()?;
        let mut key_spaces = Vec::new();
        for part in &self.backup.manifest().parts[1..] {
            let Some(KeySpace { name, port, quota_bytes }) = part.key_space.clone() else {
                continue;
            };
            if self.omissions.key_spaces.contains(&name) {
                continue;
            }
            let mut accounts = accounts(self.backup, part)?;
            if of_cluster.settings().enabled && accounts.close_if_open_by_default() {
                self.reporter.note(format!(
                    "the key space {name} was open, and now requires a login, as the cluster does. Once it runs, `synod \
                     keyspace update {name} --new-root-password` prints a password, and --no-auth opens it again"
                ));
            }
            let group = GroupId(part.source.group);
            let quota_bytes = (quota_bytes > 0).then_some(quota_bytes);
            let settings = KeySpaceSettings { name, group, port, quota_bytes };
            key_spaces.push(RestoredKeySpace {
                settings,
                accounts,
                state: state(self.backup, part),
            });
        }
        Ok(key_spaces)
    }

    fn check_omitted_key_spaces(&self) -> Result<(), Error> {
        let manifest = self.backup.manifest();
        let is_unknown = |name: &&String| {
            manifest.parts[1..].iter().all(|part| part.name() != Some(name))
                && manifest.missing.iter().all(|missing| missing.key_space != **name)
        };
        match self.omissions.key_spaces.iter().find(is_unknown) {
            None => Ok(()),
            Some(name) => Err(Error::Invalid(format!(
                "--skip-keyspaces: the backup {} has no key space {name}",
                self.backup.name()
            ))),
        }
    }

    fn wanted_services(&self) -> impl Iterator<Item = &SavedService> {
        let saved = self.backup.manifest().services.iter();
        saved.filter(|service| !self.omissions.services.contains(&service.name.as_str()))
    }

    /// The services of the new cluster. One that this release lacks is refused, because nodes would not serve or save it.
    pub(super) fn saved_services(&self) -> Result<Vec<RestoredService<Records>>, Error> {
        let backup = self.backup;
        let restored = |SavedService { name, part, data, missing }: &SavedService| {
            let Some(&service) = self.services.iter().find(|service| service.name == name) else {
                return Err(Error::Refused(format!(
                    "the backup {} has the service {name}, which this release does not know: use the \
                     release that wrote it, or a newer one",
                    backup.name()
                )));
            };
            let id = |part: &Part| GroupId(part.source.group);
            let saved = data.iter().map(|part| (id(part), Some(state(backup, part))));
            let data =
                saved.chain(missing.iter().map(|(group, _)| (GroupId(*group), None))).collect();
            Ok(RestoredService { service, group: (id(part), state(backup, part)), data })
        };
        self.wanted_services().map(restored).collect()
    }
}

pub(super) fn state(backup: &Backup, part: &Part) -> RestoredState<Records> {
    RestoredState { records: backup.records(part), applied: LogIndex(part.source.applied) }
}

pub(super) fn accounts(backup: &Backup, part: &Part) -> Result<Accounts, Error> {
    Accounts::of_records(backup.accounts(part)?).map_err(|error| {
        let text = "the users and roles cannot be read; use the release that wrote the backup";
        Error::Refused(format!("{text}: {error}"))
    })
}
