//! Reads the files of a backup for a restore.

use crate::{Error, Reporter};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_backup::{Backup, BackupError, FileRecord, FilesDamage, Record, RepeatedBlobs, Verifier};
use synod_files_server::{Document, Name, RestoreItem, Saved, Settings, Versioning};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The bytes of one item: less than any member accepts in a request.
const DATA_BYTES_MAX: usize = 128 << 10;

/// The number of items that are read ahead: a chunk of the backup, so that the next one is read meanwhile.
const QUEUED_ITEMS_MAX: usize = 64;

/// A bucket, and the prefix of some of its objects.
#[derive(Clone, Debug)]
pub struct Only {
    bucket: String,
    prefix: String,
}

impl Only {
    /// Parses `BUCKET[/PREFIX]`.
    ///
    /// # Errors
    /// No bucket can have that name.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix("s3://").unwrap_or(text);
        let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
        synod_files_server::check_bucket_name(bucket).map_err(|refusal| refusal.to_string())?;
        Ok(Self { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }

    pub(crate) fn contains(&self, bucket: &str, key: &str) -> bool {
        bucket == self.bucket && key.starts_with(&self.prefix)
    }
}

/// The objects that the operator does without, instead of having the restore refused.
#[derive(Clone, Copy, Debug, Default)]
pub struct Skips {
    /// Those that are damaged in the backup.
    pub damaged: bool,
    /// Those that are encrypted with a master key.
    pub encrypted: bool,
}

/// Files of a backup that a restore may write. It gets no byte that was not checked.
#[derive(Clone)]
pub(crate) struct Verified {
    backup: Backup,
    only: Option<Only>,
    /// What replaces `only` in the names.
    target: Option<Only>,
    damage: Arc<FilesDamage>,
    skips_encrypted: bool,
    reporter: Reporter,
    /// The ids of the master keys that the restored objects need.
    pub(crate) master_keys: Vec<u64>,
}

/// The thread that reads the items.
pub(crate) struct Reading(JoinHandle<Result<(), BackupError>>);

fn is_selected(only: Option<&Only>, key: &[u8]) -> bool {
    only.is_none_or(|only| Saved::is_within(key, &only.bucket, &only.prefix))
}

pub(crate) fn describe_damage(error: &BackupError) -> String {
    format!(
        "{error}. `synod backup verify` lists all damage. Take the file from a copy of the backups, choose \
         another --backup, or restore the other files with --skip-damaged-files"
    )
}

/// The name of the object with this key in a backup, quoted for a terminal.
fn file_name(key: &[u8]) -> String {
    let name = Saved::name_in(key).map(|name| name.to_string());
    format!("{:?}", name.unwrap_or_default())
}

fn master_key_of(record: &FileRecord) -> Option<u64> {
    Saved::decode(&record.key, record.metadata.clone()).ok()?.master_key_id()
}

impl Verified {
    /// Reads all files, or only some. Refuses damage, unless what it affects is to be left out. All files in a store are too
    /// many to download twice, so their damage shows while they are restored.
    pub(crate) fn check(
        backup: &Backup,
        only: Option<Only>,
        skips: Skips,
        reporter: Reporter,
    ) -> Result<Self, Error> {
        if let Some(Only { bucket, .. }) = &only
            && backup.manifest().skipped_buckets().contains(bucket)
        {
            return Err(Error::Refused(format!(
                "the backup {} has left out, by the setting backup-skip-buckets, the objects of {bucket}: choose an \
                 older one with --at or --backup",
                backup.name()
            )));
        }
        let is_wanted = |key: &[u8]| is_selected(only.as_ref(), key);
        let damage = if backup.is_in_store() && only.is_none() && !skips.damaged {
            FilesDamage::default()
        } else {
            Verifier::default().verify_files(backup, is_wanted)
        };
        if let Some(error) = damage.errors.iter().find(|it| matches!(it, BackupError::Store { .. }))
        {
            return Err(Error::Refused(error.to_string()));
        }
        if let (Some(first), false) = (damage.errors.first(), skips.damaged) {
            return Err(Error::Refused(describe_damage(first)));
        }
        damage.errors.iter().for_each(|error| reporter.warn(error.to_string()));
        let is_selected = |record: FileRecord| is_wanted(&record.key);
        if let Some(only) =
            only.as_ref().filter(|_| !backup.file_records().flatten().any(is_selected))
        {
            let (name, bucket) = (backup.name(), &only.bucket);
            return Err(Error::Refused(format!("the backup {name} has no bucket {bucket}")));
        }
        let is_object =
            |record: FileRecord| is_wanted(&record.key) && Saved::name_in(&record.key).is_some();
        if let Some(Only { bucket, prefix }) = only.as_ref().filter(|it| !it.prefix.is_empty())
            && !backup.file_records().flatten().any(is_object)
        {
            return Err(Error::Refused(format!(
                "the backup {} has no object in {bucket} that begins with {prefix:?}: check the prefix, or choose an older --backup",
                backup.name()
            )));
        }
        let mut master_keys = backup
            .manifest()
            .files
            .iter()
            .flat_map(|it| it.master_keys.clone())
            .collect::<BTreeSet<_>>();
        if only.is_some() && !master_keys.is_empty() {
            let records = backup.file_records().flatten().filter(|it| is_wanted(&it.key));
            master_keys = records.filter_map(|it| master_key_of(&it)).collect();
        }
        let skips_encrypted = skips.encrypted && !master_keys.is_empty();
        let master_keys = master_keys.into_iter().filter(|_| !skips_encrypted).collect();
        Ok(Self {
            backup: backup.clone(),
            only,
            target: None,
            damage: Arc::new(damage),
            skips_encrypted,
            reporter,
            master_keys,
        })
    }

    /// The same files under another bucket and prefix. Refuses names that would be invalid.
    pub(crate) fn renamed(self, target: Option<Only>) -> Result<Self, Error> {
        if let Some((from, to)) = self.only.as_ref().zip(target.as_ref())
            && from.prefix.ends_with('/')
            && !to.prefix.is_empty()
            && !to.prefix.ends_with('/')
        {
            return Err(Error::Invalid(
                "--only names a folder, so end --as with a slash, too".to_owned(),
            ));
        }
        let files = Self { target, ..self };
        if files.target.is_some() {
            let mut selected = files
                .backup
                .file_records()
                .flatten()
                .filter(|it| is_selected(files.only.as_ref(), &it.key));
            selected.try_for_each(|it| files.at_target(&it).map(drop))?;
        }
        Ok(files)
    }

    /// The key and the value that a selected record gets in the cluster.
    fn at_target(&self, record: &FileRecord) -> Result<Record, BackupError> {
        let Some((from, to)) = self.only.as_ref().zip(self.target.as_ref()) else {
            return Ok((record.key.clone(), record.metadata.clone()));
        };
        let mut saved = Saved::decode(&record.key, record.metadata.clone())?;
        match &mut saved {
            // A copy is private, and neither expires nor locks anything.
            Saved::Bucket(bucket, documents) if from.bucket != to.bucket => {
                let encrypts = bucket.settings.encrypts;
                // While versioning is suspended, the new head would displace a version.
                let versioning = if bucket.settings.is_versioned() {
                    Versioning::Enabled
                } else {
                    Versioning::Never
                };
                (bucket.name, bucket.settings) =
                    (to.bucket.clone(), Settings { versioning, encrypts, ..Settings::default() });
                documents.retain(|kind, _| *kind == Document::Tags);
            }
            Saved::Object(name, object) => {
                // A copy has neither the locks nor the ACL.
                object.properties = std::mem::take(&mut object.properties).of_copy();
                let invalid = |refusal| {
                    BackupError::Source(format!(
                        "--as gives {} no valid name: {refusal}",
                        file_name(&record.key)
                    ))
                };
                *name = Name::new(
                    &to.bucket,
                    format!("{}{}", to.prefix, &name.key()[from.prefix.len()..]),
                )
                .map_err(invalid)?;
            }
            Saved::Bucket(..) | Saved::Definition(_) => {}
        }
        Ok((saved.key(), saved.value()))
    }

    /// The selected records, as the cluster gets them.
    pub(crate) fn records(&self) -> Receiver<Record> {
        let (records, received) = mpsc::channel(QUEUED_ITEMS_MAX);
        let files = self.clone();
        tokio::task::spawn_blocking(move || {
            // The restore itself reports what cannot be read.
            let all = files.backup.file_records().flatten();
            let selected = all.filter(|record| is_selected(files.only.as_ref(), &record.key));
            let restored = selected.filter(|record| files.why_left_out(record).is_none());
            restored
                .flat_map(|record| files.at_target(&record))
                .try_for_each(|record| records.blocking_send(record))
        });
        received
    }

    /// Whether a restore leaves out no object: none that is encrypted, damaged in the backup, or was lost before it.
    pub(crate) fn is_complete(&self) -> bool {
        let has_lost = self.backup.manifest().files.iter().any(|files| files.lost > 0);
        let is_wanted_and_lost =
            |record: FileRecord| record.is_lost() && is_selected(self.only.as_ref(), &record.key);
        let lacks_lost = has_lost && self.backup.file_records().flatten().any(is_wanted_and_lost);
        !lacks_lost && !self.skips_encrypted && self.damage.errors.is_empty()
    }

    /// Reads the records behind a key, with their bytes. If the restore `takes_offers`, it reads repeated bytes only on request.
    pub(crate) fn read_after(
        self,
        position: Bytes,
        takes_offers: bool,
    ) -> (Receiver<RestoreItem>, Reading) {
        let (items, received) = mpsc::channel(QUEUED_ITEMS_MAX);
        (
            received,
            Reading(tokio::task::spawn_blocking(move || {
                self.send(&position, takes_offers, &items)
            })),
        )
    }

    /// Stops early if the restore takes no more, which then says why.
    fn send(
        self,
        position: &Bytes,
        takes_offers: bool,
        items: &Sender<RestoreItem>,
    ) -> Result<(), BackupError> {
        let known: Vec<String> = self.damage.errors.iter().map(ToString::to_string).collect();
        let mut bytes = self.backup.bytes_of_files(|record| {
            let is_due = record.key > *position && is_selected(self.only.as_ref(), &record.key);
            is_due && self.why_left_out(record).is_none()
        });
        let mut blobs = RepeatedBlobs::default();
        for record in self.backup.file_records() {
            let record = match record {
                Err(error) if known.contains(&error.to_string()) => continue,
                record => record?,
            };
            if record.key <= *position || !self.is_restored(&record) {
                continue;
            }
            let (key, value) = self.at_target(&record)?;
            if takes_offers && blobs.is_repeated(&record) {
                let (answer, needs_bytes) = oneshot::channel();
                let _ = items.blocking_send(RestoreItem::Offer(key, value, answer));
                match needs_bytes.blocking_recv() {
                    Ok(true) => {}
                    Ok(false) => continue,
                    Err(_) => break,
                }
            } else {
                let _ = items.blocking_send(RestoreItem::Record(key, value));
            }
            for data in bytes.of(&record).take_while(|_| !items.is_closed()) {
                let data = data?;
                for piece in data.chunks(DATA_BYTES_MAX) {
                    let _ = items.blocking_send(RestoreItem::Data(data.slice_ref(piece)));
                }
                if data.len() > DATA_BYTES_MAX {
                    // This thread allocates the chunks, and the receiver frees them.
                    synod_allocator::collect_freed_memory();
                }
            }
            if items.is_closed() {
                break;
            }
        }
        Ok(())
    }

    /// Names a selected object that cannot be restored.
    fn is_restored(&self, record: &FileRecord) -> bool {
        if !is_selected(self.only.as_ref(), &record.key) {
            return false;
        }
        let Some(why) = self.why_left_out(record) else { return true };
        self.reporter.warn(format!("{} is not restored: {why}", file_name(&record.key)));
        false
    }

    fn why_left_out(&self, record: &FileRecord) -> Option<&'static str> {
        match record {
            _ if record.is_lost() => Some("it was lost before the backup"),
            _ if self.damage.affects(record) => Some("it is damaged in the backup"),
            _ if self.skips_encrypted && master_key_of(record).is_some() => Some("it is encrypted"),
            _ => None,
        }
    }
}

impl Reading {
    /// Why the items have ended early, if they have. Ask once they are no longer received.
    pub(crate) async fn error(self) -> Option<BackupError> {
        self.0.await.expect("reading a backup never panics").err()
    }
}
