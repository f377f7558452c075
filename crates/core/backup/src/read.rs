//! Reads and checks backups.

use crate::chunk::{ChunkName, decode};
use crate::files::read;
use crate::{Backup, BackupError, Part, Record};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Checks backups, and reads a chunk that several of them have only once.
#[derive(Debug, Default)]
pub struct Verifier {
    /// The number of records in each chunk that was found intact.
    intact: BTreeMap<ChunkName, u64>,
    /// The chunks with bytes of objects that were found intact.
    pub(crate) intact_data: BTreeSet<ChunkName>,
}

impl Verifier {
    /// Reads every byte of the backup, and returns what is damaged or missing.
    pub fn verify(&mut self, backup: &Backup) -> Vec<BackupError> {
        let mut found: Vec<_> = backup
            .manifest
            .all_parts()
            .flat_map(|(part, _)| self.verify_part(backup, part))
            .collect();
        found.extend(self.verify_files(backup, |_| true).errors);
        found
    }

    pub(crate) fn verify_part(&mut self, backup: &Backup, part: &Part) -> Vec<BackupError> {
        let mut records = 0;
        let mut found = Vec::new();
        for name in &part.chunks {
            match self.count(&backup.directory, name) {
                Ok(count) => records += count,
                Err(error) => found.push(error),
            }
        }
        found.extend(backup.accounts(part).err());
        if found.is_empty() {
            found.extend(backup.check_count(part.records, records));
        }
        found
    }

    fn count(&mut self, directory: &Path, name: &ChunkName) -> Result<u64, BackupError> {
        if let Some(count) = self.intact.get(name) {
            return Ok(*count);
        }
        let count = read_records(directory, name)?.len() as u64;
        self.intact.insert(*name, count);
        Ok(count)
    }
}

impl Backup {
    pub(crate) fn check_count(&self, expected: u64, records: u64) -> Option<BackupError> {
        let how = format!("it names {expected} records, but its chunks have {records}");
        let path = self.directory.join(&self.name);
        (records != expected).then_some(BackupError::Damaged { path, how })
    }

    /// The records of a part, in order. Each chunk is checked before its records are returned.
    #[must_use]
    pub fn records(&self, part: &Part) -> Records {
        self.some_records(part, |_| true)
    }

    /// The records of a part whose keys are wanted. The batches of a partition are wanted all, or none.
    pub fn some_records(
        &self,
        part: &Part,
        is_wanted: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Records {
        let (directory, group, is_wanted) =
            (self.directory.clone(), part.source.group, Arc::new(is_wanted));
        let in_directory = part.chunks.clone().into_iter().flat_map(move |name| {
            or_error(read_records(&directory, &name).map(|it| it.into_iter().map(Ok)))
        });
        let in_store = self.point.clone().zip(Some(Arc::clone(&is_wanted))).into_iter();
        let in_store =
            in_store.flat_map(move |(point, is_wanted)| or_error(point.records(group, is_wanted)));
        Records(Box::new(
            in_directory
                .chain(in_store)
                .filter(move |it| it.as_ref().map_or(true, |(key, _)| is_wanted(key))),
        ))
    }

    /// The records of a part's users and roles; empty if there were none.
    ///
    /// # Errors
    /// They are damaged.
    pub fn accounts(&self, part: &Part) -> Result<Vec<Record>, BackupError> {
        if let Some(point) = &self.point {
            return point.accounts(part.source.group);
        }
        let name = part.accounts.as_ref();
        name.map_or(Ok(Vec::new()), |name| read_records(&self.directory, name))
    }
}

/// Selects records by their keys.
pub(crate) type Wanted = Arc<dyn Fn(&[u8]) -> bool + Send + Sync>;

/// The records of a part. Ends after an error.
pub struct Records(Box<dyn Iterator<Item = Result<Record, BackupError>> + Send>);

impl Iterator for Records {
    type Item = Result<Record, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.0.next()?.inspect_err(|_| self.0 = Box::new(std::iter::empty())))
    }
}

/// The items, or one error in their place.
pub(crate) fn or_error<T>(
    items: Result<impl Iterator<Item = Result<T, BackupError>>, BackupError>,
) -> impl Iterator<Item = Result<T, BackupError>> {
    let (items, error) =
        items.map_or_else(|error| (None, Some(Err(error))), |items| (Some(items), None));
    items.into_iter().flatten().chain(error)
}

pub(crate) fn read_records(directory: &Path, name: &ChunkName) -> Result<Vec<Record>, BackupError> {
    let content = read_chunk(directory, name)?;
    decode(content.into()).map_err(|error| damaged(directory, name, error.to_string()))
}

/// Reads a chunk, and compares it with its name.
pub(crate) fn read_chunk(directory: &Path, name: &ChunkName) -> Result<Vec<u8>, BackupError> {
    let content = match read(&directory.join(name.path()), name.length()) {
        Err(BackupError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => {
            return Err(damaged(directory, name, "it is missing".to_owned()));
        }
        read => read?,
    };
    if content.len() as u64 != name.length() {
        let how = format!("it does not have {} bytes", name.length());
        return Err(damaged(directory, name, how));
    }
    if !name.is_of(&content) {
        return Err(damaged(directory, name, "its checksum does not match".to_owned()));
    }
    Ok(content)
}

pub(crate) fn damaged(directory: &Path, name: &ChunkName, how: String) -> BackupError {
    BackupError::Damaged { path: directory.join(name.path()), how }
}
