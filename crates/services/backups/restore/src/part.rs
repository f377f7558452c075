//! Restores a part of a backup into a running cluster. This file has what the kinds of parts share.

mod files;
mod files_survey;
mod group;
mod key_space;
mod keys;
mod table;
mod topic;
mod topic_offsets;
mod upload;
pub(crate) mod znodes;

pub use files::RestoredFiles;

use crate::{Backups, Error, Reporter};
use std::fmt::Display;
use synod_backup::{Backup, BackupDirectory, BackupError, Part};
use synod_client::Client;
use synod_consensus::LogIndex;
use synod_mvcc::{KeyRange, KeyValue, Range, Reader, SnapshotState};
use synod_node::{DetachedState, RestoredState};
use tempfile::TempDir;

/// The items, znodes or offsets of one request. Clients' writes wait behind its entry, for about a millisecond.
const BATCH_ELEMENTS_MAX: usize = 256;

/// The size of a request with several of them: less than any member accepts.
const BATCH_BYTES_MAX: usize = 128 << 10;

/// The restore of a part, with the rights of the client's user. Some parts pass through a temporary directory.
pub struct PartRestore<'a> {
    /// The running cluster.
    pub cluster: &'a Client,
    /// Where the part comes from.
    pub backups: &'a Backups,
    /// Gets the messages for the operator.
    pub reporter: Reporter,
    /// Whether keys, znodes and offsets that exist are replaced.
    pub overwrites: bool,
}

impl PartRestore<'_> {
    async fn choose(
        &self,
        newest: impl FnOnce(&BackupDirectory) -> Result<Backup, BackupError>,
    ) -> Result<Backup, Error> {
        self.backups.choose(Some(self.cluster), newest, self.reporter).await
    }
}

/// What the restore of a part has done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counts {
    /// The name of the backup.
    pub backup: String,
    /// Each number with what it counts.
    pub counts: [(&'static str, u64); 2],
    /// Otherwise the reporter has learned what is missing.
    pub is_complete: bool,
}

/// Some records of a group in a temporary directory. So every byte is checked before the cluster gets any.
struct LocalCopy {
    state: DetachedState,
    _directory: TempDir,
}

impl LocalCopy {
    fn of(
        backup: &Backup,
        part: &Part,
        is_wanted: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let no_directory = |error| {
            Error::Refused(format!("cannot create a temporary directory: {error}. Set TMPDIR"))
        };
        let directory = TempDir::with_prefix("synod-restore-").map_err(no_directory)?;
        let records =
            backup.some_records(part, move |key| SnapshotState::is_last(key) || is_wanted(key));
        let state = DetachedState::import(
            directory.path(),
            RestoredState { records, applied: LogIndex(part.source.applied) },
        );
        Ok(Self { state: state?, _directory: directory })
    }
}

/// Reads a range of keys with bounded memory.
struct Pages {
    state: Reader,
    rest: Range,
}

impl Pages {
    fn of(copy: &LocalCopy, keys: KeyRange) -> Self {
        let rest = Range { limit: BATCH_ELEMENTS_MAX as u64, ..Range::of(keys) };
        Self { state: copy.state.reader(), rest }
    }

    /// The next keys in ascending order; `None` after the last one.
    fn read(&mut self) -> Result<Option<Vec<KeyValue>>, Error> {
        let page = self.state.page(&self.rest, BATCH_BYTES_MAX).map_err(unreadable)?.keys;
        let Some(last) = page.last() else { return Ok(None) };
        self.rest.range.start = [&last.key[..], &[0]].concat().into();
        Ok(Some(page))
    }
}

/// Divides elements among requests, in their order. A large element gets a request of its own.
fn batches<T>(elements: Vec<T>, bytes_of: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut batches: Vec<Vec<T>> = Vec::new();
    let mut batch_bytes = 0;
    for element in elements {
        let bytes = bytes_of(&element);
        batch_bytes += bytes;
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_ELEMENTS_MAX && batch_bytes <= BATCH_BYTES_MAX => {
                batch.push(element);
            }
            _ => {
                batches.push(vec![element]);
                batch_bytes = bytes;
            }
        }
    }
    batches
}

/// The backup has no such part. `what` reads like `no table orders`.
fn lacks(backup: &Backup, what: impl Display) -> Error {
    Error::Refused(format!(
        "the backup {} has {what}: check the name, or choose an older one with --at or --backup",
        backup.name()
    ))
}

/// What a failed request means for a command that can be repeated, and has restored so many `things` before.
fn interrupted(error: Error, restored: u64, things: &str) -> Error {
    if restored == 0 {
        return error;
    }
    Error::Incomplete(format!(
        "{restored} {things} are restored, but not all: {}. The same command continues",
        error.clause()
    ))
}

fn unreadable(error: impl Display) -> Error {
    Error::Refused(format!("the backup cannot be read: {error}"))
}

fn counts(backup: &Backup, counts: [(&'static str, u64); 2]) -> Counts {
    Counts { backup: backup.name().to_owned(), counts, is_complete: true }
}

/// Says that a restored topic or table lacks its quota, which only an administrator can set. `kind` is `topic` or `table`.
fn warn_of_lost_quota(reporter: Reporter, kind: &str, name: &str, quota_bytes: u64, error: &Error) {
    reporter.warn(format!("the {kind} is complete, but may lack its quota: {}. An administrator sets it with `synod {kind} quota {name} {quota_bytes}`",
        error.clause()));
}
