//! The cluster's own keys and settings, which a point saves as the accounts of group 0.

use crate::records::{RECOVERY_KEY, with_prefix};
use crate::waiter::unavailable;
use bytes::Bytes;
use synod_auth::Accounts;
use synod_backup::repository::{PointWriter, RecoveryKey};
use synod_backup::{BackupError, Manifest, Record};
use synod_catalog::SECRET_SETTINGS_PREFIX;
use synod_files_server::MasterKeys;
use synod_mvcc::Reader;

/// The name of the master secret of access keys among the secrets of a point.
pub const ACCESS_KEYS_SECRET: &str = "secret/access-keys";

/// The name of the master keys of encrypted objects among the secrets of a point. They have the form of their file.
pub const FILES_KEYS_SECRET: &str = "secret/files-keys";

/// The other secrets are the records of group 0 with these prefixes.
const SAVED_PREFIXES: [&str; 3] = ["setup/", RECOVERY_KEY, SECRET_SETTINGS_PREFIX];

/// The secrets without the master keys of files. Which of those a point needs is known only once it has the files.
pub(crate) struct Secrets(Vec<Record>);

impl Secrets {
    pub(crate) fn read(meta: &Reader, accounts: &Accounts) -> Result<Self, BackupError> {
        let mut secrets = Vec::new();
        if let Some(secret) = accounts.master_secret() {
            secrets.push((ACCESS_KEYS_SECRET.into(), Bytes::copy_from_slice(&secret.0)));
        }
        for prefix in SAVED_PREFIXES {
            for record in with_prefix(meta, prefix).map_err(unavailable)? {
                secrets.push((record.key, record.value));
            }
        }
        Ok(Self(secrets))
    }

    /// Makes this the recovery key of a restored cluster. A backup with another key than the cluster's must not reveal that one.
    pub(crate) fn with_recovery_key(mut self, key: &RecoveryKey) -> Self {
        self.0.retain(|(name, _)| name != RECOVERY_KEY);
        self.0.push((RECOVERY_KEY.into(), Bytes::copy_from_slice(&key.0)));
        self
    }

    /// All secrets, with these master keys.
    pub(crate) fn with_key_file(mut self, key_file: String) -> Vec<Record> {
        self.0.push((FILES_KEYS_SECRET.into(), key_file.into()));
        self.0
    }

    /// Adds the master keys of this member. If the files need others, it also adds those of the point before. Returns all secrets,
    /// and the id of a key that is still missing.
    pub(super) fn with_master_keys(
        self,
        own: &MasterKeys,
        point: &PointWriter<'_>,
        manifest: &Manifest,
    ) -> Result<(Vec<Record>, Option<u64>), BackupError> {
        let mut key_file = own.reveal();
        if !missing_master_keys(&key_file, manifest).is_empty() {
            let earlier = earlier_key_file(point)?;
            let other_lines: String =
                earlier.split_inclusive('\n').filter(|line| !key_file.contains(line)).collect();
            key_file += &other_lines;
        }
        let missing_key = missing_master_keys(&key_file, manifest).first().copied();
        Ok((self.with_key_file(key_file), missing_key))
    }
}

/// The ids of the master keys that the files of the manifest need, and that the key file lacks.
pub(crate) fn missing_master_keys(key_file: &str, manifest: &Manifest) -> Vec<u64> {
    let needed = manifest.files.iter().flat_map(|files| &files.master_keys);
    let keys = MasterKeys::parse(key_file).unwrap_or_default();
    needed.copied().filter(|id| !keys.has(*id)).collect()
}

fn earlier_key_file(point: &PointWriter<'_>) -> Result<String, BackupError> {
    let secrets = point.earlier_secrets()?;
    let found = secrets.into_iter().find(|(name, _)| name == FILES_KEYS_SECRET);
    let (_, key_file) = found.unwrap_or_default();
    Ok(String::from_utf8_lossy(&key_file).into_owned())
}
