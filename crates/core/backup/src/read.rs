//! Reads and checks backups.

use crate::chunk::{ChunkName, decode};
use crate::contents::{Contents, Object, Section, Sum};
use crate::files::read;
use crate::local::read_object;
use crate::{Backup, BackupDirectory, BackupError, Part, Record};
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
    /// The files of format 10 that were found intact.
    intact_objects: BTreeSet<(Object, Sum)>,
}

impl Verifier {
    /// Reads every byte of a backup, and returns what is damaged or missing. That needs no key.
    pub fn verify(&mut self, directory: &BackupDirectory, name: &str) -> Vec<BackupError> {
        let backup = &match directory.listed(name) {
            Ok(backup) => backup,
            Err(error) => return vec![error],
        };
        if backup.manifest.point.is_some() {
            return self.verify_sections(backup, |_| true);
        }
        let mut found: Vec<_> = backup
            .manifest
            .all_parts()
            .flat_map(|(part, _)| self.verify_part(backup, part))
            .collect();
        found.extend(self.verify_files(backup, |_| true).errors);
        found
    }

    /// Compares the files of a backup of format 10 with its list.
    fn verify_sections(
        &mut self,
        backup: &Backup,
        is_wanted: impl Fn(Section) -> bool,
    ) -> Vec<BackupError> {
        let contents = match backup.contents() {
            Ok(contents) => contents.0,
            Err(error) => return vec![error],
        };
        let mut found = Vec::new();
        for (section, files) in contents.into_iter().filter(|(section, _)| is_wanted(*section)) {
            for file @ (object, sum) in files {
                if self.intact_objects.contains(&file) {
                    continue;
                }
                match check_object(&backup.directory, &object, &sum) {
                    Ok(()) => _ = self.intact_objects.insert(file),
                    Err(BackupError::Damaged { path, how }) => {
                        let how = format!("{how} (part: {})", section.describe(&backup.manifest));
                        found.push(BackupError::Damaged { path, how });
                    }
                    Err(error) => found.push(error),
                }
            }
        }
        found
    }

    /// Whether the point and the secrets of a backup of format 10 are intact.
    pub(crate) fn has_intact_point(&mut self, backup: &Backup) -> bool {
        self.verify_sections(backup, |section| section == Section::Point).is_empty()
    }

    /// Whether the buckets and objects of a backup are intact.
    pub(crate) fn has_intact_files(&mut self, backup: &Backup) -> bool {
        if backup.manifest.point.is_some() {
            return self.verify_sections(backup, |it| !matches!(it, Section::Group(_))).is_empty();
        }
        self.verify_files(backup, |_| true).errors.is_empty()
    }

    pub(crate) fn verify_part(&mut self, backup: &Backup, part: &Part) -> Vec<BackupError> {
        if backup.manifest.point.is_some() {
            let sections = [Section::Point, Section::Group(part.source.group)];
            return self.verify_sections(backup, |section| sections.contains(&section));
        }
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
    /// The list of its files, in format 10.
    pub(crate) fn contents(&self) -> Result<Contents, BackupError> {
        Contents::read(&BackupDirectory::at(&self.directory).manifest_path(&self.name))
    }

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
        let in_point = self.point.clone().zip(Some(Arc::clone(&is_wanted))).into_iter();
        let in_point =
            in_point.flat_map(move |(point, is_wanted)| or_error(point.records(group, is_wanted)));
        Records(Box::new(
            in_directory
                .chain(in_point)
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

/// Reads a file of format 10, and compares it with its SHA-256.
pub(crate) fn check_object(
    directory: &Path,
    object: &Object,
    sum: &Sum,
) -> Result<(), BackupError> {
    let how = match read_object(directory, object)? {
        Some(content) if Sum::of(&content) == *sum => return Ok(()),
        Some(_) => "its checksum does not match",
        None => "it is missing",
    };
    Err(BackupError::Damaged { path: directory.join(object.path()), how: how.to_owned() })
}

pub(crate) fn damaged(directory: &Path, name: &ChunkName, how: String) -> BackupError {
    BackupError::Damaged { path: directory.join(name.path()), how }
}
