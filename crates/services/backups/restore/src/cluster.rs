//! Fills the data directory of a new cluster from a backup, or continues an interrupted restore:
//!
//! 1. It checks the directory, the disks, the keys and, in a directory, the files of the backup.
//! 2. It imports the states of all groups (`groups.rs`), and what group 0 takes over (`inheritance.rs`).
//! 3. If anything is left to do, it starts the member without ports (`last_steps.rs`). That node writes the files (`files.rs`), makes
//!    the cluster the live one, and issues the token for the other machines.

mod files;
mod groups;
mod inheritance;
mod last_steps;

pub use inheritance::{OutsideAddresses, has_five_copies};
pub use last_steps::{Invite, Role, Schedule};

use crate::files::Verified;
use crate::progress::ProgressLines;
use crate::{Error, Reporter, Secrets, Skips};
use std::path::{Path, PathBuf};
use synod_auth::{Accounts, MasterSecret};
use synod_backup::{Backup, BackupError};
use synod_catalog::Service;
use synod_consensus::Protocol;
use synod_files_server::{MasterKeys, check_new_disks};
use synod_mvcc::RevisionPolicy;
use synod_node::bootstrap::RestoredFrom;
use synod_node::{
    ClusterId, ClusterVersion, FirstMember, Inventories, RestoreError, RestoredCluster,
};
use synod_setup::JoinToken;

/// The free space that downloads leave for the restored data, in bytes, unless the caller wants more.
const DOWNLOADS_RESERVE_BYTES: u64 = 256 << 20;

/// The file among the downloads that has the name of their backup.
const BACKUP_NAME_FILE: &str = "backup";

/// The only member of a new cluster.
#[derive(Clone, Debug)]
pub struct NewMember {
    /// The name of its node.
    pub name: String,
    /// Empty, missing, or left by an interrupted restore.
    pub data_directory: PathBuf,
    /// The disks for the chunks of files. Without any, those go to the data directory.
    pub disks: Vec<PathBuf>,
    /// Where other nodes will reach it.
    pub peer_url: String,
    /// The protocol of the cluster, if it is not to be that of the backup.
    pub consensus: Option<Protocol>,
}

/// What the operator does without.
#[derive(Clone, Debug, Default)]
pub struct Omissions {
    /// The names of key spaces.
    pub key_spaces: Vec<String>,
    /// The names of services.
    pub services: Vec<&'static str>,
    /// All files, until a later restore into the running cluster.
    pub files: bool,
    /// Some objects.
    pub objects: Skips,
}

/// The restore of a whole cluster. [`ClusterRestore::new`] has the defaults.
pub struct ClusterRestore<'a> {
    /// What is restored.
    pub backup: &'a Backup,
    /// Those of the backup.
    pub secrets: &'a Secrets,
    /// Where it is restored.
    pub member: NewMember,
    /// The services of this release.
    pub services: &'a [&'static Service],
    /// Where revisions continue.
    pub revisions: RevisionPolicy,
    /// Gets the messages for the operator.
    pub reporter: Reporter,
    /// What the new cluster lacks on request.
    pub omissions: Omissions,
    /// The keys of encrypted objects.
    pub master_keys: MasterKeys,
    /// The secret of the access keys, in place of that in the backup.
    pub master_secret: Option<MasterSecret>,
    /// The services that sagas may call, in place of the inherited ones.
    pub saga_urls: Option<String>,
    /// Whether the configuration of the nodes will have the original's services for sagas.
    pub configures_saved_saga_urls: bool,
    /// Whether the new cluster takes the place of the original.
    pub role: Role,
    /// The token to issue for the other machines.
    pub invite: Option<Invite>,
    pub(crate) reserve_bytes: u64,
    /// Only a rehearsal takes them.
    pub(crate) inventories: Option<Inventories>,
}

/// A data directory in which a node can start.
pub struct NewCluster {
    /// Its ids.
    pub ids: RestoredCluster,
    /// Whether it has everything but the omissions. The reporter has learned what it lacks of files.
    pub is_complete: bool,
    /// Whether it makes backups.
    pub schedule: Schedule,
    /// The token that was asked for.
    pub token: Option<JoinToken>,
}

/// The backup in a store whose restore into a directory was interrupted, unless it was found damaged.
#[must_use]
pub fn interrupted_backup(directory: &Path) -> Option<String> {
    let downloads = FirstMember::resumable_downloads(directory)?;
    std::fs::read_to_string(downloads.join(BACKUP_NAME_FILE)).ok().filter(|name| !name.is_empty())
}

pub(crate) fn refuse_other_backup(wanted: &str, directory: &Path) -> Result<(), Error> {
    match interrupted_backup(directory).filter(|name| name != wanted) {
        None => Ok(()),
        Some(name) => Err(Error::Refused(format!(
            "{} has an interrupted restore of the backup {name}, not of {wanted}. Continue it with --backup {name}, or \
             delete the directory",
            directory.display()
        ))),
    }
}

impl NewMember {
    /// Without anything from a backup.
    pub(crate) fn first_member(&self) -> FirstMember {
        FirstMember {
            name: self.name.clone(),
            data_directory: self.data_directory.clone(),
            consensus: self.consensus.unwrap_or_default(),
            peer_url: self.peer_url.clone(),
            accounts: Accounts::default(),
            // The members of an etcd have different files, so all its data counts as one backup.
            restored_from: RestoredFrom { backup: 0, cluster: ClusterId::NONE },
            awaits_files: false,
            lacks_files: false,
            records: Vec::new(),
            // A backup of Synod names its own.
            defaults_version: Some(ClusterVersion::NEWEST.number()),
            inventories: None,
        }
    }

    pub(crate) fn check_empty_disks(&self) -> Result<(), Error> {
        let directory = std::path::absolute(&self.data_directory)
            .map_err(|error| Error::Invalid(error.to_string()))?;
        check_new_disks(&self.disks, &directory, false).map_err(|why| {
            Error::Refused(format!(
                "a restore needs empty disks, each with a file system of its own, and {why}"
            ))
        })
    }
}

impl<'a> ClusterRestore<'a> {
    /// Restores everything, as a copy beside the original.
    #[must_use]
    pub fn new(
        backup: &'a Backup,
        secrets: &'a Secrets,
        member: NewMember,
        services: &'a [&'static Service],
        revisions: RevisionPolicy,
        reporter: Reporter,
    ) -> Self {
        Self {
            backup,
            secrets,
            member,
            services,
            revisions,
            reporter,
            omissions: Omissions::default(),
            master_keys: MasterKeys::default(),
            master_secret: None,
            saga_urls: None,
            configures_saved_saga_urls: false,
            role: Role::Copy,
            invite: None,
            reserve_bytes: DOWNLOADS_RESERVE_BYTES,
            inventories: None,
        }
    }

    /// Creates the data directory.
    ///
    /// # Errors
    /// After [`Error::Incomplete`], the same restore continues.
    pub async fn run(&self) -> Result<NewCluster, Error> {
        let backup = self.backup;
        let member = self.first_member()?;
        let key_spaces = self.key_spaces(&member.accounts)?;
        let services = self.saved_services()?;
        refuse_other_backup(backup.name(), &member.data_directory)?;
        let unfinished = member.unfinished()?;
        if unfinished.is_none() {
            self.member.check_empty_disks()?;
        }
        let files = member.awaits_files.then(|| self.verify_files()).transpose()?;

        self.begin_downloads(&member)?;
        let size = backup.restore_size().map_err(|error| interrupted(&error))?.unwrap_or_default();
        let groups_bytes = if unfinished.is_some() { 0 } else { size.groups_bytes };
        let files_bytes = if files.is_some() { size.files_bytes } else { 0 };
        let _progress = ProgressLines::start(backup, groups_bytes + files_bytes, self.reporter);

        let ids = match unfinished {
            Some(ids) => {
                self.reporter.note(
                    "continuing with the files; the keys stay as the first run has written them",
                );
                ids
            }
            None => {
                let keys = groups::state(backup, backup.manifest().first());
                let ids = member
                    .restore_with_services(keys, key_spaces, services, self.revisions)
                    .map_err(|error| groups_not_restored(&member, error))?;
                self.warn_of_lost_access_keys(&member.accounts);
                ids
            }
        };
        let is_complete = self.has_all_groups() && files.as_ref().is_none_or(Verified::is_complete);
        let (schedule, token) = self.take_last_steps(&member, files, unfinished.is_some()).await?;
        Ok(NewCluster { ids, is_complete, schedule, token })
    }

    /// Also without downloads: the folder keeps nodes from starting, and tells a repeated restore that it may delete what this one
    /// has left.
    fn begin_downloads(&self, member: &FirstMember) -> Result<(), Error> {
        let downloads = member.begin_downloads()?;
        if self.backup.is_in_store() {
            // Without the note, the operator has to name the backup to continue.
            let _ = std::fs::write(downloads.join(BACKUP_NAME_FILE), self.backup.name());
            self.backup.cache_in(&downloads, self.reserve_bytes);
        }
        Ok(())
    }

    fn warn_of_lost_access_keys(&self, accounts: &Accounts) {
        let keys = accounts.keys().count();
        if keys > 0 && accounts.master_secret().is_none() {
            self.reporter.warn(format!(
                "the new cluster lacks the access keys of the backup ({keys}), because only an encrypted backup has their \
                 secret. Create them anew with `synod user key create`, or restore again with --key-secret-file"
            ));
        }
    }
}

fn interrupted(cause: &dyn std::fmt::Display) -> Error {
    Error::Incomplete(format!(
        "{cause}. No node starts in the data directory until the same command has continued and ended"
    ))
}

/// Keeps the downloads only if the store has failed.
pub(crate) fn groups_not_restored(member: &FirstMember, error: RestoreError) -> Error {
    if let RestoreError::Source(cause) = &error
        && let Some(cause @ BackupError::Store { .. }) = cause.downcast_ref()
    {
        return interrupted(cause);
    }
    // The downloads of another process that has the lock must stay.
    if !matches!(error, RestoreError::Lock(_)) {
        // If they stay, they keep nodes from starting.
        let _ = member.end_downloads();
    }
    error.into()
}
