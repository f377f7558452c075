//! The directory tree of the simulated disk: the names that processes see, and the durable ones.

use super::CrashPolicy;
use std::collections::{BTreeMap, BTreeSet};
use synod_random::SplitMix64;

/// Identifies a file independently of its name.
pub(super) type FileId = u64;

/// A directory change that is not durable yet.
#[derive(Clone, Debug)]
enum Change {
    Create(String, FileId),
    Remove(String),
    Rename(String, String, FileId),
}

impl Change {
    fn apply(&self, names: &mut BTreeMap<String, FileId>) {
        match self {
            Self::Create(path, id) => {
                names.insert(path.clone(), *id);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
            Self::Rename(from, to, id) => {
                names.remove(from);
                names.insert(to.clone(), *id);
            }
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    directories: BTreeSet<String>,
    pub(super) visible: BTreeMap<String, FileId>,
    pub(super) durable: BTreeMap<String, FileId>,
    /// Changes since the last sync of each directory, in order.
    pending: BTreeMap<String, Vec<Change>>,
}

impl Tree {
    pub(super) fn has_directory(&self, directory: &str) -> bool {
        directory.is_empty() || self.directories.contains(directory)
    }

    pub(super) fn add_directory(&mut self, directory: &str) {
        let ends = directory.match_indices('/').map(|(end, _)| end);
        let all = ends.chain([directory.len()]).map(|end| directory[..end].to_owned());
        self.directories.extend(all);
    }

    /// Returns the names of the files in a directory, sorted.
    pub(super) fn list(&self, directory: &str) -> Vec<String> {
        let in_directory = |path: &&String| directory_of(path) == directory;
        let name = |path: &String| path[directory.len()..].trim_start_matches('/').to_owned();
        self.visible.keys().filter(in_directory).map(name).collect()
    }

    pub(super) fn create(&mut self, path: &str, id: FileId) {
        self.change(path, Change::Create(path.to_owned(), id));
    }

    pub(super) fn remove(&mut self, path: &str) {
        self.change(path, Change::Remove(path.to_owned()));
    }

    pub(super) fn rename(&mut self, from: &str, to: &str, id: FileId) {
        self.change(from, Change::Rename(from.to_owned(), to.to_owned(), id));
    }

    fn change(&mut self, path: &str, change: Change) {
        change.apply(&mut self.visible);
        self.pending.entry(directory_of(path).to_owned()).or_default().push(change);
    }

    pub(super) fn sync(&mut self, directory: &str) {
        for change in self.pending.remove(directory).unwrap_or_default() {
            change.apply(&mut self.durable);
        }
    }

    /// Applies a power loss. With the random policy any subset of the changes becomes durable.
    pub(super) fn crash(&mut self, policy: CrashPolicy, random: &mut SplitMix64) {
        for change in std::mem::take(&mut self.pending).into_values().flatten() {
            let kept = match policy {
                CrashPolicy::LoseAll => false,
                CrashPolicy::KeepAll => true,
                CrashPolicy::Random => random.draw() & 1 == 1,
            };
            if kept {
                change.apply(&mut self.durable);
            }
        }
        self.visible.clone_from(&self.durable);
    }

    /// Adds a durable name, to set up a test.
    pub(super) fn install(&mut self, path: &str, id: FileId) {
        self.visible.insert(path.to_owned(), id);
        self.durable.insert(path.to_owned(), id);
    }

    /// Removes a name durably.
    pub(super) fn uninstall(&mut self, path: &str) {
        self.visible.remove(path);
        self.durable.remove(path);
    }
}

/// Returns the part of a path before its last `/`; empty without one.
pub(super) fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}
