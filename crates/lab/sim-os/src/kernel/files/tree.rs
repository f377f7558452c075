//! Inodes and their names, in memory and on disk.
//!
//! Changes of names reach the disk in any order, except that those of one name keep theirs. A rename is atomic.

use super::Status;
use super::contents::Contents;
use crate::kernel::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct InodeId(pub(crate) u64);

/// The root, which is also the working directory of every process.
pub(crate) const ROOT: InodeId = InodeId(1);

/// Unreachable inodes are freed after so many removals.
const REMOVALS_PER_COLLECTION: u64 = 64;

/// An entry of a directory, which need not exist. The entry `.` is the directory itself.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Name {
    directory: InodeId,
    entry: Vec<u8>,
}

type Entries = BTreeMap<Vec<u8>, InodeId>;

/// Names that are set or removed atomically.
type Change = Vec<(Name, Option<InodeId>)>;

#[derive(Clone)]
pub(crate) struct Inode {
    pub(crate) permissions: u32,
    pub(crate) modified: Duration,
    links: u64,
    /// How often it is open.
    holders: u64,
    body: Body,
}

#[derive(Clone)]
enum Body {
    File(Contents),
    Directory { entries: Entries, durable: Entries },
}

impl Inode {
    pub(super) fn file(permissions: u32) -> Self {
        Self::new(permissions, Body::File(Contents::default()))
    }

    pub(super) fn directory(permissions: u32) -> Self {
        Self::new(permissions, Body::Directory { entries: Entries::new(), durable: Entries::new() })
    }

    fn new(permissions: u32, body: Body) -> Self {
        Self { permissions, modified: Duration::ZERO, links: 0, holders: 0, body }
    }

    pub(crate) fn is_directory(&self) -> bool {
        matches!(self.body, Body::Directory { .. })
    }

    fn used_bytes(&self) -> u64 {
        match &self.body {
            Body::File(contents) if self.links + self.holders > 0 => contents.used_bytes(),
            _ => 0,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Tree {
    inodes: BTreeMap<InodeId, Inode>,
    inodes_created: u64,
    unsynced: Vec<Change>,
    used_bytes: u64,
    removals: u64,
}

impl Tree {
    pub(super) fn new() -> Self {
        let inodes = BTreeMap::from([(ROOT, Inode { links: 1, ..Inode::directory(0o755) })]);
        Self { inodes, inodes_created: ROOT.0, unsynced: Vec::new(), used_bytes: 0, removals: 0 }
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes
    }

    pub(crate) fn inode(&self, id: InodeId) -> &Inode {
        &self.inodes[&id]
    }

    pub(crate) fn inode_mut(&mut self, id: InodeId) -> &mut Inode {
        self.inodes.get_mut(&id).expect("a reachable inode exists")
    }

    /// Changes an inode, and counts the space that it takes or frees.
    fn change_inode<T>(&mut self, id: InodeId, change: impl FnOnce(&mut Inode) -> T) -> T {
        self.used_bytes -= self.inode(id).used_bytes();
        let result = change(self.inode_mut(id));
        self.used_bytes += self.inode(id).used_bytes();
        result
    }

    pub(super) fn hold(&mut self, id: InodeId) {
        self.change_inode(id, |inode| inode.holders += 1);
    }

    pub(super) fn release(&mut self, id: InodeId) {
        self.change_inode(id, |inode| inode.holders -= 1);
    }

    pub(crate) fn contents(&self, id: InodeId) -> Result<&Contents> {
        match &self.inode(id).body {
            Body::File(contents) => Ok(contents),
            Body::Directory { .. } => Err(libc::EISDIR),
        }
    }

    pub(super) fn change_contents<T>(
        &mut self,
        id: InodeId,
        change: impl FnOnce(&mut Contents) -> T,
    ) -> Result<T> {
        self.change_inode(id, |inode| match &mut inode.body {
            Body::File(contents) => Ok(change(contents)),
            Body::Directory { .. } => Err(libc::EISDIR),
        })
    }

    pub(crate) fn entries(&self, id: InodeId) -> Result<&Entries> {
        match &self.inode(id).body {
            Body::Directory { entries, .. } => Ok(entries),
            Body::File(_) => Err(libc::ENOTDIR),
        }
    }

    pub(crate) fn status(&self, id: InodeId) -> Status {
        let inode = self.inode(id);
        let kind = if inode.is_directory() { libc::S_IFDIR } else { libc::S_IFREG };
        Status {
            inode: id,
            mode: kind | inode.permissions,
            links: inode.links,
            length: self.contents(id).map_or(0, Contents::length),
            used_bytes: inode.used_bytes(),
            modified: inode.modified,
        }
    }

    /// Follows a path up to its last part. There are no symbolic links.
    pub(crate) fn resolve(&self, start: InodeId, path: &[u8]) -> Result<Name> {
        if path.is_empty() {
            return Err(libc::ENOENT);
        }
        let directory = if path.starts_with(b"/") { ROOT } else { start };
        let mut name = Name { directory, entry: b".".to_vec() };
        for part in path.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b".")) {
            assert!(part != b"..", "`..` is not simulated");
            name = Name { directory: self.find(&name)?, entry: part.to_vec() };
        }
        Ok(name)
    }

    pub(crate) fn find(&self, name: &Name) -> Result<InodeId> {
        let entries = self.entries(name.directory)?;
        if name.entry == b"." {
            return Ok(name.directory);
        }
        entries.get(&name.entry).copied().ok_or(libc::ENOENT)
    }

    pub(crate) fn check_free(&self, name: &Name) -> Result<()> {
        match self.find(name) {
            Ok(_) => Err(libc::EEXIST),
            Err(libc::ENOENT) if self.inode(name.directory).links > 0 => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(super) fn create(&mut self, name: &Name, inode: Inode) -> Result<InodeId> {
        self.check_free(name)?;
        self.inodes_created += 1;
        let id = InodeId(self.inodes_created);
        self.inodes.insert(id, inode);
        self.apply(vec![(name.clone(), Some(id))]);
        Ok(id)
    }

    pub(crate) fn link(&mut self, existing: &Name, new: &Name) -> Result<()> {
        let id = self.find(existing)?;
        self.contents(id).map_err(|_| libc::EPERM)?;
        self.check_free(new)?;
        self.apply(vec![(new.clone(), Some(id))]);
        Ok(())
    }

    fn check_removable(&self, id: InodeId, as_directory: bool) -> Result<()> {
        if !as_directory {
            return self.contents(id).map(drop);
        }
        if self.entries(id)?.is_empty() { Ok(()) } else { Err(libc::ENOTEMPTY) }
    }

    pub(crate) fn remove(&mut self, name: &Name, as_directory: bool) -> Result<()> {
        self.check_removable(self.find(name)?, as_directory)?;
        self.apply(vec![(name.clone(), None)]);
        self.removals += 1;
        if self.removals.is_multiple_of(REMOVALS_PER_COLLECTION) {
            self.collect_garbage();
        }
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: &Name, to: &Name) -> Result<()> {
        let id = self.find(from)?;
        match self.find(to) {
            Ok(replaced) if replaced == id => return Ok(()),
            Ok(replaced) => self.check_removable(replaced, self.inode(id).is_directory())?,
            Err(_) => self.check_free(to)?,
        }
        self.apply(vec![(to.clone(), Some(id)), (from.clone(), None)]);
        Ok(())
    }

    /// Sets a name in the entries in memory or in those on disk. Returns what it referred to before.
    fn set(&mut self, name: &Name, target: Option<InodeId>, on_disk: bool) -> Option<InodeId> {
        let Body::Directory { entries, durable } = &mut self.inode_mut(name.directory).body else {
            unreachable!("only directories have entries");
        };
        let entries = if on_disk { durable } else { entries };
        match target {
            Some(target) => entries.insert(name.entry.clone(), target),
            None => entries.remove(&name.entry),
        }
    }

    fn apply(&mut self, change: Change) {
        for (name, target) in &change {
            if let Some(target) = target {
                self.change_inode(*target, |inode| inode.links += 1);
            }
            if let Some(replaced) = self.set(name, *target, false) {
                self.change_inode(replaced, |inode| inode.links -= 1);
            }
        }
        self.unsynced.push(change);
    }

    fn write_to_disk(&mut self, change: &Change) {
        for (name, target) in change {
            self.set(name, *target, true);
        }
    }

    /// Writes the changes in a directory, and the earlier ones of all names that those involve.
    pub(super) fn sync_directory(&mut self, directory: InodeId) {
        let (mut involved, mut due) = (BTreeSet::new(), Vec::new());
        for change in std::mem::take(&mut self.unsynced).into_iter().rev() {
            let names = || change.iter().map(|(name, _)| name);
            if names().any(|name| name.directory == directory || involved.contains(name)) {
                involved.extend(names().cloned());
                due.push(change);
            } else {
                self.unsynced.push(change);
            }
        }
        self.unsynced.reverse();
        due.iter().rev().for_each(|change| self.write_to_disk(change));
    }

    /// Continues from what is on disk. Asks `keeps` whether each unsynced change has reached it.
    pub(super) fn cut_power(&mut self, keeps: &mut dyn FnMut() -> bool) {
        let mut lost = BTreeSet::new();
        for change in std::mem::take(&mut self.unsynced) {
            if change.iter().all(|(name, _)| !lost.contains(name)) && keeps() {
                self.write_to_disk(&change);
            } else {
                lost.extend(change.into_iter().map(|(name, _)| name));
            }
        }
        for inode in self.inodes.values_mut() {
            inode.holders = 0;
            inode.links = 0;
            match &mut inode.body {
                Body::File(contents) => contents.cut_power(keeps),
                Body::Directory { entries, durable } => entries.clone_from(durable),
            }
        }
        self.collect_garbage();
        let directories = self.inodes.keys().filter_map(|id| self.entries(*id).ok());
        let linked: Vec<_> = directories.flat_map(Entries::values).copied().chain([ROOT]).collect();
        linked.into_iter().for_each(|id| self.inode_mut(id).links += 1);
        self.used_bytes = self.inodes.values().map(Inode::used_bytes).sum();
    }

    /// Frees the inodes that are not open, and that not even a power loss can bring back.
    fn collect_garbage(&mut self) {
        let open = self.inodes.iter().filter(|(_, inode)| inode.holders > 0).map(|(id, _)| *id);
        let mut pending: Vec<InodeId> = open.chain([ROOT]).collect();
        for (name, target) in self.unsynced.iter().flatten() {
            pending.push(name.directory);
            pending.extend(target);
        }
        let mut reachable = BTreeSet::new();
        while let Some(id) = pending.pop() {
            if reachable.insert(id)
                && let Body::Directory { entries, durable } = &self.inode(id).body
            {
                pending.extend(entries.values().chain(durable.values()));
            }
        }
        self.inodes.retain(|id, _| reachable.contains(id));
    }
}
