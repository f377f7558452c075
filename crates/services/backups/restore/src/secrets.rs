//! The cluster's own keys in an encrypted backup.

use crate::Error;
use bytes::Bytes;
use synod_auth::MasterSecret;
use synod_backup::{Backup, Record};
use synod_backup_server::{ACCESS_KEYS_SECRET, FILES_KEYS_SECRET, RECOVERY_KEY};
use synod_catalog::SECRET_SETTINGS_PREFIX;

/// The secrets of a backup, by their names. Empty for one that is not encrypted.
pub struct Secrets(pub Vec<Record>);

impl Secrets {
    /// Reads them.
    ///
    /// # Errors
    /// The backup is damaged.
    pub fn of(backup: &Backup) -> Result<Self, Error> {
        Ok(Self(backup.secrets()?))
    }

    fn get(&self, name: &str) -> Option<&Bytes> {
        self.0.iter().find(|(key, value)| key == name && !value.is_empty()).map(|it| &it.1)
    }

    pub(crate) fn master_secret(&self) -> Option<MasterSecret> {
        self.get(ACCESS_KEYS_SECRET)?.as_ref().try_into().ok().map(MasterSecret)
    }

    /// The text for `--files-key-file`.
    #[must_use]
    pub fn files_keys(&self) -> Option<&str> {
        str::from_utf8(self.get(FILES_KEYS_SECRET)?).ok()
    }

    /// Whether the new cluster gets a recovery key.
    #[must_use]
    pub fn has_recovery_key(&self) -> bool {
        self.get(RECOVERY_KEY).is_some()
    }

    /// The records of group 0 that the new cluster begins with.
    pub(crate) fn records(&self) -> Vec<Record> {
        let recovery_key = self.get(RECOVERY_KEY).map(|key| (RECOVERY_KEY.into(), key.clone()));
        recovery_key.into_iter().chain(self.settings().cloned()).collect()
    }

    /// The records of the secret settings, which are the addresses for alerts.
    pub(crate) fn settings(&self) -> impl Iterator<Item = &Record> {
        self.0.iter().filter(|(key, _)| key.starts_with(SECRET_SETTINGS_PREFIX.as_bytes()))
    }
}
