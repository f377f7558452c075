//! Finds what the backups in a directory have for a new one.

use crate::contents::{Contents, Object, Section, Sum};
use crate::files::{io_error, is_unfinished};
use crate::local::{folders, object_at};
use crate::read::check_object;
use crate::repository::{PointName, Scope};
use crate::{BackupDirectory, BackupError, Manifest};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// What a new backup may share with the earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Earlier {
    /// The intact files.
    pub(crate) files: BTreeMap<Object, Sum>,
    /// The newest point with files.
    pub(crate) files_point: Option<PointName>,
}

impl BackupDirectory {
    /// Takes each section from the newest backup that has it, and reads it back to detect damage. Of the bytes of objects, which
    /// can be far more, it checks only that their files have the right length.
    pub(crate) fn survey(&self, scope: &Scope) -> Result<Earlier, BackupError> {
        let (mut earlier, mut taken) = (Earlier::default(), BTreeSet::new());
        for name in self.list()?.iter().rev() {
            let Ok(manifest) = self.manifest(name) else { continue };
            let Some(point) = manifest.point else { continue };
            if (point.name.cluster, point.key_id) != (scope.cluster, scope.key_id) {
                continue;
            }
            let mut sections = sections_within(scope, &manifest);
            sections.retain(|section| !taken.contains(section));
            if sections.is_empty() {
                continue;
            }
            let Ok(contents) = Contents::read(&self.manifest_path(name)) else { continue };
            for section in sections {
                taken.insert(section);
                let files = contents.of(section).iter().copied();
                earlier.files.extend(files.filter(|file| self.is_intact(section, file)));
                if section == Section::Index {
                    earlier.files_point = Some(point.name);
                }
            }
        }
        Ok(earlier)
    }

    fn is_intact(&self, section: Section, (object, sum): &(Object, Sum)) -> bool {
        self.note_progress();
        match section {
            Section::Objects => {
                let found = fs::metadata(self.path().join(object.path()));
                found.is_ok_and(|file| file.len() == sum.bytes)
            }
            _ => check_object(self.path(), object, sum).is_ok(),
        }
    }

    /// The highest sequence of a point that the directory has or lists. No backup needs a chunk with a higher one.
    pub(crate) fn highest_sequence(&self) -> Result<u64, BackupError> {
        let names = self.list()?;
        let listed = names.iter().filter_map(|name| self.manifest(name).ok()?.point);
        let listed = listed.map(|point| Object::Point(point.name));
        let mut folders = folders(self.path())?;
        folders.retain(|folder| folder.ends_with("points"));
        let stored = self.files_in(&folders, |_| true)?;
        let stored = stored.iter().filter_map(|path| object_at(self.path(), path));
        Ok(listed.chain(stored).map(|it| it.sequence()).max().unwrap_or(0))
    }

    /// The unfinished files, and the chunks that were written after the newest point. Unless a backup is being written, they are
    /// left over from interrupted ones.
    pub(crate) fn left_over(&self) -> Result<Vec<PathBuf>, BackupError> {
        let highest = self.highest_sequence()?;
        let is_new =
            |path: &Path| object_at(self.path(), path).is_some_and(|it| it.sequence() > highest);
        let mut folders = folders(self.path())?;
        folders.push(self.path().to_owned());
        self.files_in(&folders, |path| is_unfinished(path) || is_new(path))
    }

    fn files_in(
        &self,
        folders: &[PathBuf],
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Result<Vec<PathBuf>, BackupError> {
        let mut files = Vec::new();
        for folder in folders {
            for entry in fs::read_dir(folder).map_err(io_error("read", folder))? {
                self.note_progress();
                let path = entry.map_err(io_error("read", folder))?.path();
                files.extend(is_wanted(&path).then_some(path));
            }
        }
        Ok(files)
    }
}

/// The sections of an earlier backup that a new one will have, too.
fn sections_within(scope: &Scope, manifest: &Manifest) -> Vec<Section> {
    let keys = manifest.parts.iter().filter(|part| scope.groups.contains(&part.source.group));
    let services = manifest.services.iter().filter(|it| scope.services.contains(&it.name));
    let of_services = services.flat_map(|service| service.data.iter().chain([&service.part]));
    let mut sections: Vec<_> =
        keys.chain(of_services).map(|part| Section::Group(part.source.group)).collect();
    if manifest.origin().is_cluster() {
        sections.push(Section::Point);
    }
    if scope.has_files && manifest.files.is_some() {
        sections.extend([Section::Index, Section::Objects]);
    }
    sections
}
