//! Removes old backups, and the chunks that no other backup has.

use crate::chunk::{CHUNK_DIRECTORIES, FILE_DATA_DIRECTORY, FILE_INDEX_DIRECTORY};
use crate::contents::Object;
use crate::directory::WHOLE_MANIFEST_SUFFIX;
use crate::files::{io_error, is_unfinished, read, sync_directory};
use crate::local::{folders, object_at};
use crate::lock::RemoveLock;
use crate::manifest_text::TITLE;
use crate::{Backup, BackupDirectory, BackupError, ChunkName, Origin, Verifier};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::num::NonZero;
use std::path::{Path, PathBuf};

/// Stands for the files among the origins of a cluster. No part is of group 0.
const FILES_GROUP: u64 = 0;

/// What was removed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Removed {
    /// The names of the backups.
    pub backups: Vec<String>,
    /// The length of all chunks that were removed, in bytes.
    pub bytes: u64,
    /// Older backups that stay, each with what it is the last or best backup of.
    pub spared: Vec<(String, String)>,
}

/// Decides which backups stay. It sees them from the newest to the oldest.
struct Retention {
    keep: usize,
    seen: BTreeMap<Origin, usize>,
    /// For each cluster and key space, the position in its log of the newest intact state that stays.
    covered: BTreeMap<Origin, u64>,
    /// The newest backup of each, with a description of the part.
    newest: BTreeMap<Origin, (String, String)>,
    verifier: Verifier,
}

impl Retention {
    fn is_among_newest(&mut self, backup: &Backup) -> bool {
        let seen = self.seen.entry(backup.manifest.origin()).or_default();
        *seen += 1;
        *seen <= self.keep
    }

    /// Of what this backup has the newest intact state. Reads only the parts that could be that.
    fn newly_covers(&mut self, backup: &Backup) -> Vec<String> {
        let mut covers = Vec::new();
        for (part, description) in backup.manifest.all_parts() {
            let state = (backup.manifest.origin_of(part), part.source.applied);
            let is_intact = |verifier: &mut Verifier| verifier.verify_part(backup, part).is_empty();
            covers.extend(self.cover(backup, description, state, is_intact));
        }
        if let Some(files) = &backup.manifest.files {
            let origin = Origin { group: FILES_GROUP, ..backup.manifest.origin() };
            let is_intact = |it: &mut Verifier| {
                !backup.manifest.is_restore_pending && it.has_intact_files(backup)
            };
            covers.extend(self.cover(
                backup,
                "files".to_owned(),
                (origin, files.revision),
                is_intact,
            ));
        }
        // A later backup may have a key that nobody has kept, or no key and therefore no secrets. The id of a key is random, so
        // no group has it.
        if let Some(id) = backup.manifest.key_id() {
            let origin = Origin { group: id, ..backup.manifest.origin() };
            let is_intact = |verifier: &mut Verifier| verifier.has_intact_point(backup);
            let description = format!("the recovery key {id:016x}");
            covers.extend(self.cover(backup, description, (origin, 0), is_intact));
        }
        covers
    }

    /// Returns the description of a state if it is the newest intact one of its origin.
    fn cover(
        &mut self,
        backup: &Backup,
        description: String,
        (origin, position): (Origin, u64),
        is_intact: impl FnOnce(&mut Verifier) -> bool,
    ) -> Option<String> {
        self.newest.entry(origin).or_insert_with(|| (backup.name.clone(), description.clone()));
        let is_newer = self.covered.get(&origin).is_none_or(|covered| position > *covered);
        (is_newer && is_intact(&mut self.verifier)).then(|| {
            self.covered.insert(origin, position);
            description
        })
    }

    /// The newest backups of what has no intact one. Backups share chunks, so one damaged file may affect all, and a copy
    /// of that file repairs them.
    fn last_damaged(self) -> impl Iterator<Item = (String, String)> {
        let uncovered =
            self.newest.into_iter().filter(move |(origin, _)| !self.covered.contains_key(origin));
        uncovered
            .map(|(_, (name, part))| (name, format!("{part} (damaged: see `synod backup verify`)")))
    }
}

/// The files that the remaining backups need.
#[derive(Default)]
struct Needed {
    paths: BTreeSet<PathBuf>,
    /// Whether a chunk of an index is damaged. Any chunk with bytes of objects may then be needed once it is repaired.
    is_data_unknown: bool,
    objects: BTreeSet<Object>,
    /// The clusters with a backup whose list of files is damaged. Any of their objects may be needed once it is repaired.
    unknown_clusters: BTreeSet<u64>,
}

impl Needed {
    fn has(&self, object: &Object) -> bool {
        self.objects.contains(object) || self.unknown_clusters.contains(&object.cluster())
    }

    fn add(&mut self, backup: &Backup) {
        if let Some(point) = backup.manifest.point {
            match backup.contents() {
                Ok(contents) => {
                    self.objects.extend(contents.0.into_values().flatten().map(|it| it.0))
                }
                Err(_) => _ = self.unknown_clusters.insert(point.name.cluster),
            }
        }
        let path = |chunk: &ChunkName| backup.directory.join(chunk.path());
        for index in backup.manifest.files.iter().flat_map(|files| &files.chunks) {
            if self.paths.insert(path(index)) {
                let data = backup.data_chunks(index);
                self.is_data_unknown |= data.is_err();
                self.paths.extend(data.iter().flatten().map(path));
            }
        }
        self.paths.extend(backup.manifest.all_chunks().map(path));
    }
}

impl BackupDirectory {
    /// Keeps the newest `keep` backups of each origin, and the newest intact state of each cluster and key space, or else its newest damaged one. Removes the
    /// others. Can be repeated if it was interrupted.
    ///
    /// # Errors
    /// A backup is being written, a manifest has a later format, or one of the newest `keep` manifests is damaged: then
    /// nothing was removed. Or the file system refused.
    pub fn remove_old(&self, keep: NonZero<usize>) -> Result<Removed, BackupError> {
        let _lock = RemoveLock::acquire(self.path())?;
        if self.list()?.is_empty() && self.highest_sequence()? > 0 {
            return Err(BackupError::NoManifests { path: self.path().to_owned() });
        }
        let (mut removed, needed) = self.plan_removal(keep.get())?;
        for name in &removed.backups {
            let path = self.manifest_path(name);
            fs::remove_file(&path).map_err(io_error("remove", path))?;
        }
        // Otherwise a manifest could come back after a power failure, without its chunks.
        sync_directory(self.path())?;
        let is_whole_manifest =
            |path: &Path| path.to_string_lossy().ends_with(WHOLE_MANIFEST_SUFFIX) && is_ours(path);
        remove_files(self.path(), |path| is_whole_manifest(path) && !needed.paths.contains(path))?;
        let data = (!needed.is_data_unknown).then_some(FILE_DATA_DIRECTORY);
        for directory in CHUNK_DIRECTORIES.into_iter().chain([FILE_INDEX_DIRECTORY]).chain(data) {
            removed.bytes +=
                remove_files(&self.path().join(directory), |path| !needed.paths.contains(path))?;
        }
        let is_unneeded = |path: &Path| match object_at(self.path(), path) {
            Some(object) => !needed.has(&object),
            None => is_unfinished(path),
        };
        for folder in folders(self.path())? {
            removed.bytes += remove_files(&folder, is_unneeded)?;
        }
        Ok(removed)
    }

    /// The backups to remove, and the files that the others need.
    fn plan_removal(&self, keep: usize) -> Result<(Removed, Needed), BackupError> {
        let (seen, covered, newest) = Default::default();
        let mut retention =
            Retention { keep, seen, covered, newest, verifier: Verifier::default() };
        let (names, mut removed) = (self.list()?, Removed::default());
        for (newer, name) in names.iter().rev().cloned().enumerate() {
            let backup = match self.listed(&name) {
                // Nothing can be restored from it.
                Err(BackupError::Damaged { .. }) if newer >= keep => {
                    removed.backups.push(name);
                    continue;
                }
                opened => opened?,
            };
            let covers = retention.newly_covers(&backup);
            match (retention.is_among_newest(&backup), covers.is_empty()) {
                (true, _) => {}
                (false, true) => removed.backups.push(name),
                (false, false) => removed.spared.push((name, covers.join(", "))),
            }
        }
        for (name, part) in retention.last_damaged() {
            if let Some(at) = removed.backups.iter().position(|old| *old == name) {
                removed.spared.push((removed.backups.remove(at), part));
            }
        }
        removed.backups.reverse();
        let mut needed = Needed::default();
        for name in names.iter().filter(|name| removed.backups.binary_search(name).is_err()) {
            needed.paths.insert(self.whole_manifest_path(name));
            needed.add(&self.listed(name)?);
        }
        Ok((removed, needed))
    }
}

/// Whether a file is a manifest, and not something else that people keep in the directory.
fn is_ours(path: &Path) -> bool {
    read(path, TITLE.len() as u64).is_ok_and(|start| start.starts_with(TITLE.as_bytes()))
}

/// Removes files of a directory, if there is one, and returns their length in bytes.
fn remove_files(directory: &Path, is_unneeded: impl Fn(&Path) -> bool) -> Result<u64, BackupError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        entries => entries.map_err(io_error("read", directory))?,
    };
    let mut bytes = 0;
    for entry in entries {
        let entry = entry.map_err(io_error("read", directory))?;
        let path = entry.path();
        if is_unneeded(&path) {
            bytes += entry.metadata().map_or(0, |metadata| metadata.len());
            fs::remove_file(&path).map_err(io_error("remove", path))?;
        }
    }
    Ok(bytes)
}
