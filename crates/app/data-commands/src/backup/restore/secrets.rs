//! The cluster's own keys in an encrypted backup. Flags take precedence over them.

use crate::backup::refused;
use bytes::Bytes;
use std::io::Write;
use std::path::{Path, PathBuf};
use synod_auth::MasterSecret;
use synod_backup::{Backup, Record};
use synod_backup_server::{ACCESS_KEYS_SECRET, FILES_KEYS_SECRET, RECOVERY_KEY};
use synod_catalog::SECRET_SETTINGS_PREFIX;
use synod_cli::problem::Problem;
use tempfile::NamedTempFile;

/// Empty for a backup in a directory.
pub(super) struct Secrets(pub(super) Vec<Record>);

impl Secrets {
    pub(super) fn of(backup: &Backup) -> Result<Self, Problem> {
        backup.secrets().map(Self).map_err(refused)
    }

    fn get(&self, name: &str) -> Option<&Bytes> {
        self.0.iter().find(|(key, value)| key == name && !value.is_empty()).map(|it| &it.1)
    }

    pub(super) fn master_secret(&self) -> Option<MasterSecret> {
        self.get(ACCESS_KEYS_SECRET)?.as_ref().try_into().ok().map(MasterSecret)
    }

    /// The text for `--files-key-file`.
    pub(super) fn files_keys(&self) -> Option<&str> {
        str::from_utf8(self.get(FILES_KEYS_SECRET)?).ok()
    }

    /// The records of group 0 that the new cluster begins with.
    pub(super) fn records(&self) -> Vec<Record> {
        let recovery_key = self.get(RECOVERY_KEY).map(|key| (RECOVERY_KEY.into(), key.clone()));
        recovery_key.into_iter().chain(self.settings().cloned()).collect()
    }

    /// The records of the secret settings, which are the addresses for alerts.
    pub(super) fn settings(&self) -> impl Iterator<Item = &Record> {
        self.0.iter().filter(|(key, _)| key.starts_with(SECRET_SETTINGS_PREFIX.as_bytes()))
    }
}

/// The file that a restore has created, if any. It is deleted unless it is kept, so that another backup can be tried.
#[derive(Default)]
pub(super) struct NewFile(Option<PathBuf>);

impl NewFile {
    pub(super) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // If it stays, the next restore names it.
        let _ = self.0.take().map(std::fs::remove_file);
    }
}

/// Creates a file that only its owner can read. One with other keys is never replaced.
pub(super) fn write_files_keys(path: &Path, keys: &str) -> Result<NewFile, Problem> {
    let write = || {
        let path = &std::path::absolute(path)?;
        let directory = path.parent().unwrap_or(path);
        std::fs::create_dir_all(directory)?;
        let mut file = NamedTempFile::new_in(directory)?;
        file.write_all(keys.as_bytes())?;
        file.persist_noclobber(path)?.sync_all()
    };
    if synod_text::read(path).is_ok_and(|it| it == keys) {
        return Ok(NewFile::default());
    }
    write().map(|()| NewFile(Some(path.into()))).map_err(|error: std::io::Error| Problem::Refused(format!("cannot write the master keys of encrypted objects to {}: {error}. Name a new file with --files-key-file", path.display())))
}
