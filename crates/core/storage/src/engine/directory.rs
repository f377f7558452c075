//! The directory of an engine, and those of the engines that replace it after damage. `docs/format/engine.md` describes them.
//!
//! An open engine finds its files by their paths, so a replacement moves to the usual path only at the next start.
//!
//! # Invariants
//! A crash leaves the old engine in force, or a replacement that is complete.

use crate::private::{create_directory, sync_directory};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// A replacement has the name of the engine's directory, this, and a number.
const INFIX: &str = ".rebuild-";

/// The empty file that marks a replacement as complete.
const COMPLETE_FILE: &str = "complete";

/// The usual path of an engine.
#[derive(Clone, Debug)]
pub struct EngineDirectory(pub PathBuf);

impl EngineDirectory {
    /// The path for a replacement. Later ones need higher numbers, beginning with 1.
    #[must_use]
    pub fn replacement(&self, number: u64) -> PathBuf {
        let mut path = self.0.clone().into_os_string();
        path.push(format!("{INFIX}{number}"));
        path.into()
    }

    /// Puts a replacement in force, whose engine is flushed.
    pub fn complete(&self, number: u64) -> io::Result<()> {
        let replacement = self.replacement(number);
        File::create(replacement.join(COMPLETE_FILE))?.sync_all()?;
        sync_directory(&replacement)
    }

    /// Moves the engine that is in force to the usual path, and removes the others. None may be open. Returns whether the
    /// engine still has to be replaced.
    pub fn settle(&self) -> io::Result<bool> {
        let mut replacements = self.replacements()?;
        let mut newest = None;
        for (number, path) in &replacements {
            newest = path.join(COMPLETE_FILE).try_exists()?.then_some(*number).or(newest);
        }
        let is_damaged = replacements.keys().next_back().copied() != newest;
        let in_force = newest.and_then(|number| replacements.remove(&number));
        if is_damaged {
            // This empty directory keeps the fact through further crashes.
            create_directory(&self.replacement(0))?;
            replacements.remove(&0);
        }
        replacements.values().try_for_each(|path| remove_if_exists(path))?;
        if let Some(path) = in_force {
            remove_if_exists(&self.0)?;
            // An older replacement must not outlive this one.
            sync_directory(self.parent())?;
            fs::rename(path, &self.0)?;
            sync_directory(self.parent())?;
        }
        Ok(is_damaged)
    }

    /// Removes the engine and its replacements, except for the paths in `open`.
    pub fn remove_except(&self, open: &[PathBuf]) -> io::Result<()> {
        let paths = self.replacements()?.into_values().chain([self.0.clone()]);
        paths.filter(|path| !open.contains(path)).try_for_each(|path| remove_if_exists(&path))
    }

    fn parent(&self) -> &Path {
        crate::private::parent_of(&self.0)
    }

    fn replacements(&self) -> io::Result<BTreeMap<u64, PathBuf>> {
        let files = match fs::read_dir(self.parent()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
            files => files?.collect::<io::Result<Vec<_>>>()?,
        };
        let numbered = files.iter().filter_map(|file| {
            let name = file.file_name();
            let (engine, number) = name.to_str()?.split_once(INFIX)?;
            let number = number.parse().ok().filter(|_| self.0.ends_with(engine))?;
            Some((number, self.replacement(number)))
        });
        Ok(numbered.collect())
    }
}

fn remove_if_exists(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Settles an engine with these replacements twice. Returns which one is in force, whether it is damaged, and the number
    /// of directories.
    fn settle(replacements: &[(u64, bool)]) -> (String, bool, usize) {
        let root = tempfile::tempdir().unwrap();
        let directory = EngineDirectory(root.path().join("engine"));
        let create = |path: &Path, text: &str| {
            fs::create_dir(path).and_then(|()| fs::write(path.join("data"), text)).unwrap();
        };
        create(&directory.0, "old");
        for &(number, is_complete) in replacements {
            create(&directory.replacement(number), &number.to_string());
            if is_complete {
                directory.complete(number).unwrap();
            }
        }
        let is_damaged = directory.settle().unwrap();
        assert_eq!(directory.settle().unwrap(), is_damaged);
        let data = fs::read_to_string(directory.0.join("data")).unwrap();
        (data, is_damaged, fs::read_dir(root.path()).unwrap().count())
    }

    #[test]
    fn only_the_newest_complete_replacement_takes_the_place_of_an_engine() {
        assert_eq!(settle(&[]), ("old".into(), false, 1));
        assert_eq!(settle(&[(1, false)]), ("old".into(), true, 2));
        assert_eq!(settle(&[(0, false), (1, true), (2, true)]), ("2".into(), false, 1));
        assert_eq!(settle(&[(1, true), (2, false)]), ("1".into(), true, 2));
    }
}
