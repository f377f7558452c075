//! Writes the point of `synod backup create`, in a running member or from the data of a stopped one.

use crate::files::{FileSource, save_single};
use crate::limits::{KEY_SPACE_CHUNKS_MAX, SURVEYED_CHUNKS_MAX};
use crate::point::{FilesState, Saver, Secrets, States, missing_master_keys};
use crate::records::Records;
use crate::waiter::{Waiter, unavailable};
use std::sync::Arc;
use synod_access::{Access, BackupSource, KeySpaceSettings};
use synod_backup::repository::{
    Link, ObjectsRead, PointWriter, RecoveryKey, Request, Scope, SinglePoint,
};
use synod_backup::{BackupError, FilesPart};
use synod_catalog::Skipped;
use synod_consensus::GroupId;
use synod_files_server::{Export, FILES, Files, Name, State};
use synod_mvcc::Reader;
use tokio::sync::watch;

/// Which key encrypts a backup in a directory.
#[derive(Clone, Debug)]
pub enum Encryption {
    /// The cluster's recovery key, if it has one.
    ByCluster,
    /// The operator's own.
    By(RecoveryKey),
    /// None.
    Off,
}

impl Encryption {
    /// `meta` is a state of group 0, which the port of a team lacks.
    pub(crate) fn key(self, meta: Option<&Reader>) -> Result<Option<RecoveryKey>, BackupError> {
        match (self, meta) {
            (Self::ByCluster, Some(meta)) => Ok(Records::read(meta).map_err(unavailable)?.key),
            (Self::By(key), _) => Ok(Some(key)),
            (Self::ByCluster, None) | (Self::Off, _) => Ok(None),
        }
    }
}

/// What a backup will have. `only` is its only key space, if so, and `skipped` names the services that it leaves out.
pub(crate) fn scope_of(
    source: &BackupSource,
    only: Option<&KeySpaceSettings>,
    skipped: &[&str],
) -> Scope {
    let scope = Scope { cluster: source.cluster, ..Scope::default() };
    if let Some(key_space) = only {
        return Scope {
            groups: vec![key_space.group.0],
            chunks_max: KEY_SPACE_CHUNKS_MAX,
            ..scope
        };
    }
    let key_spaces = source.key_spaces.iter().map(|key_space| key_space.group.0);
    let services = source.services.iter().map(|(service, _)| service.name);
    Scope {
        groups: [GroupId::DEFAULT.0].into_iter().chain(key_spaces).collect(),
        services: services.filter(|name| !skipped.contains(name)).map(str::to_owned).collect(),
        has_files: !skipped.contains(&FILES.name),
        chunks_max: SURVEYED_CHUNKS_MAX,
        ..scope
    }
}

/// What a backup reads.
pub(crate) struct Pinned {
    pub(crate) states: States,
    /// A state of group 0, if the origin is the cluster.
    pub(crate) meta: Option<Reader>,
    /// The master keys of encrypted objects, in the form of their file.
    pub(crate) key_file: String,
    pub(crate) objects: Option<Objects>,
}

/// The way to the bytes of objects.
pub(crate) struct Objects {
    pub(crate) files: Files,
    pub(crate) access: Access,
    /// Keeps deleted objects from being freed. `None` if there was no bucket when the backup began.
    pub(crate) hold: Option<Export>,
    /// Whether the backup goes on without those that the cluster has lost.
    pub(crate) skips_lost: bool,
}

/// One backup. Its calls block.
pub(crate) struct DirectoryBackup {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) key: Option<RecoveryKey>,
    pub(crate) waiter: Waiter,
}

impl DirectoryBackup {
    /// Calls `pin` once the directory is ready.
    pub(crate) fn write(
        &self,
        scope: Scope,
        pin: impl FnOnce() -> Result<Pinned, BackupError>,
    ) -> Result<(), BackupError> {
        let mut single = SinglePoint::prepare(Arc::clone(&self.link), self.key.as_ref(), scope)?;
        let Pinned { states, meta, mut key_file, objects } = pin()?;
        // Only an encrypted backup has them.
        let secrets = match (meta, &self.key) {
            (Some(meta), Some(key)) => {
                Some(Secrets::read(&meta, &states.origin.accounts)?.with_recovery_key(key))
            }
            _ => None,
        };

        let skipped_buckets = Skipped::of(&states.source.settings).buckets;
        let time = single.time();
        let mut saver = Saver::new(&self.waiter, single.begin()?, true);
        let files = saver.save_groups(states)?;
        let Saver { mut point, mut manifest, .. } = saver;
        manifest.time = time;
        let mut bytes = point.read_bytes;
        let mut read = ObjectsRead::default();
        if let FilesState::Pinned(state) = files {
            let objects = objects.as_ref().expect("only a running member pins the files");
            (manifest.files, read) =
                self.save_files(&mut point, state, objects, &skipped_buckets)?;
            bytes += manifest.files.as_ref().map_or(0, |files| files.bytes);
        }

        match secrets {
            Some(secrets) => {
                point.accounts(GroupId::META.0, secrets.with_key_file(key_file.clone()))?
            }
            None => key_file.clear(),
        }
        for id in missing_master_keys(&key_file, &manifest) {
            self.warn(format!(
                "the backup has encrypted objects, and omits their master key {id:016x}: keep a copy of \
                 --files-key-file apart"
            ))?;
        }
        let name = point.finish(manifest.clone())?;
        single.complete(name, manifest, bytes, read)
    }

    fn save_files(
        &self,
        point: &mut PointWriter<'_>,
        state: Result<Reader, String>,
        objects: &Objects,
        skipped_buckets: &[String],
    ) -> Result<(Option<FilesPart>, ObjectsRead), BackupError> {
        let on_loss = |name: &Name| {
            // Without the hold, the chunks of a deleted object are gone rightly.
            self.require_hold(objects)?;
            if !objects.skips_lost {
                return Err(BackupError::Lost(name.to_string()));
            }
            let name = name.to_string();
            self.warn(format!("the backup lacks {name:?}: no member has an intact copy"))
        };
        let saved = state.map_err(unavailable).and_then(|state| {
            let Objects { files, access, .. } = objects;
            let source = FileSource {
                waiter: &self.waiter,
                files,
                access,
                state: &State(state),
                skipped_buckets,
            };
            save_single(source, point, &on_loss)
        });
        match saved {
            Err(BackupError::Source(cause)) => {
                self.require_hold(objects)?;
                let advice = "--skip-files saves everything else";
                Err(unavailable(format!("the files cannot be saved: {cause}; {advice}")))
            }
            saved => saved,
        }
    }

    fn require_hold(&self, objects: &Objects) -> Result<(), BackupError> {
        if let Some(hold) = &objects.hold
            && self.waiter.ask(hold.has_lasted())?
        {
            return Ok(());
        }
        Err(unavailable(
            "the cluster does not keep deleted files for this backup, because a member is short of space or this \
             one was cut off; `synod files status` shows the members",
        ))
    }

    fn warn(&self, text: String) -> Result<(), BackupError> {
        self.link.send(Request::Warn(text)).wait().map(drop)
    }
}

/// Backs up the states of a stopped member, whose group 0 is `meta`. Call it on a blocking thread of a runtime.
///
/// # Errors
/// The directory cannot be written, or a state without which there is no backup cannot be read.
pub fn back_up_stopped(
    link: Arc<dyn Link>,
    states: States,
    meta: &Reader,
    encryption: Encryption,
) -> Result<(), BackupError> {
    let (_keep_running, never_stopped) = watch::channel(());
    let waiter = Waiter::new(never_stopped);
    let backup = DirectoryBackup { link, key: encryption.key(Some(meta))?, waiter };
    let only = states.origin.settings.as_ref();
    let scope = scope_of(&states.source, only, &[FILES.name]);
    let meta = only.is_none().then(|| meta.clone());
    backup.write(scope, || Ok(Pinned { states, meta, key_file: String::new(), objects: None }))
}
