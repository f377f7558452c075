//! The state of a simulated disk, shared by all its handles.

use super::file::SimFile;
use super::tree::{FileId, Tree, directory_of};
use super::{CrashPolicy, INJECTED};
use std::collections::BTreeMap;
use std::io;
use synod_random::SplitMix64;

#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) tree: Tree,
    pub(super) files: BTreeMap<FileId, SimFile>,
    random: SplitMix64,
    next_id: FileId,
    /// How often a process was killed or power was lost. Handles from before the last time are
    /// invalid.
    pub(super) incarnation: u64,
    pub(super) operations: u64,
    /// The number of the operation during which power fails.
    pub(super) crash_at: Option<u64>,
    /// Whether power is lost and [`State::crash`] has not yet been called.
    pub(super) is_down: bool,
    pub(super) fails_next_sync: bool,
    /// The limit of the total size of all files.
    pub(super) capacity_bytes: Option<u64>,
}

/// Whether an operation completes.
#[derive(PartialEq, Eq)]
enum Completion {
    Completes,
    /// Power fails during the operation.
    Interrupted,
}

impl State {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            tree: Tree::default(),
            files: BTreeMap::new(),
            random: SplitMix64::new(seed),
            next_id: 0,
            incarnation: 0,
            operations: 0,
            crash_at: None,
            is_down: false,
            fails_next_sync: false,
            capacity_bytes: None,
        }
    }

    pub(super) fn check_power(&self) -> io::Result<()> {
        if self.is_down { Err(injected("the power is lost")) } else { Ok(()) }
    }

    /// Counts a changing operation, and returns whether power fails during it. Its change then
    /// stays unsynced, so that the crash policy applies to it.
    fn operation(&mut self) -> io::Result<Completion> {
        self.check_power()?;
        self.operations += 1;
        if self.crash_at.is_some_and(|at| self.operations >= at) {
            self.is_down = true;
            return Ok(Completion::Interrupted);
        }
        Ok(Completion::Completes)
    }

    pub(super) fn create(&mut self, path: &str) -> io::Result<FileId> {
        self.check_parent(path)?;
        if self.tree.visible.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let completion = self.operation()?;
        let id = self.new_file();
        self.tree.create(path, id);
        completion.outcome(id)
    }

    pub(super) fn new_file(&mut self) -> FileId {
        self.next_id += 1;
        self.files.insert(self.next_id, SimFile::default());
        self.next_id
    }

    pub(super) fn id_of(&self, path: &str) -> io::Result<FileId> {
        let id = self.tree.visible.get(path).copied();
        id.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("no file {path}")))
    }

    pub(super) fn remove(&mut self, path: &str) -> io::Result<()> {
        self.id_of(path)?;
        let completion = self.operation()?;
        self.tree.remove(path);
        completion.outcome(())
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let id = self.id_of(from)?;
        if directory_of(from) != directory_of(to) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "renamed across directories"));
        }
        let completion = self.operation()?;
        self.tree.rename(from, to, id);
        completion.outcome(())
    }

    pub(super) fn sync_directory(&mut self, directory: &str) -> io::Result<()> {
        if !self.tree.has_directory(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let completion = self.operation()?;
        if completion == Completion::Completes {
            self.tree.sync(directory);
        }
        completion.outcome(())
    }

    pub(super) fn write(&mut self, id: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let completion = self.operation()?;
        let space = self.space_for(id, offset, bytes.len());
        let start = to_usize(offset)?;
        self.file(id).write(start, &bytes[..space]);
        if space < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        completion.outcome(())
    }

    /// Returns how many of the bytes fit on the disk.
    fn space_for(&self, id: FileId, offset: u64, wanted: usize) -> usize {
        let Some(capacity) = self.capacity_bytes else { return wanted };
        let own = self.files.get(&id).map_or(0, |file| file.visible.len() as u64);
        let end_max = capacity.saturating_sub(self.used_bytes()).saturating_add(own);
        usize::try_from(end_max.saturating_sub(offset)).map_or(wanted, |space| space.min(wanted))
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.files.values().map(SimFile::used_bytes).sum()
    }

    pub(super) fn punch(&mut self, id: FileId, offset: u64, length: u64) -> io::Result<()> {
        let completion = self.operation()?;
        let range = to_usize(offset)?..to_usize(offset.saturating_add(length))?;
        self.file(id).punch(range);
        completion.outcome(())
    }

    pub(super) fn set_length(&mut self, id: FileId, length: u64) -> io::Result<()> {
        let completion = self.operation()?;
        let length = to_usize(length)?;
        self.file(id).set_length(length);
        completion.outcome(())
    }

    pub(super) fn sync_file(&mut self, id: FileId) -> io::Result<()> {
        let completion = self.operation()?;
        if completion == Completion::Interrupted {
            return completion.outcome(());
        }
        if std::mem::take(&mut self.fails_next_sync) {
            let mut random = self.random.clone();
            self.file(id).fail_sync(&mut random);
            self.random = random;
            return Err(injected("the sync failed"));
        }
        self.file(id).sync();
        Ok(())
    }

    /// Applies a power loss to everything unsynced, and restarts.
    pub(super) fn crash(&mut self, policy: CrashPolicy) {
        let Self { tree, files, random, .. } = self;
        tree.crash(policy, random);
        files.values_mut().for_each(|file| file.crash(policy, random));
        files.retain(|id, _| tree.durable.values().any(|named| named == id));
        self.restart();
        self.fails_next_sync = false;
    }

    /// Ends the process. The operating system keeps its page cache.
    pub(super) fn restart(&mut self) {
        self.incarnation += 1;
        self.is_down = false;
        self.crash_at = None;
    }

    pub(super) fn file(&mut self, id: FileId) -> &mut SimFile {
        // A handle may outlive its file's name, but not a crash, and only a crash drops files.
        self.files
            .get_mut(&id)
            .expect("a handle of this incarnation names a file of this incarnation")
    }

    fn check_parent(&self, path: &str) -> io::Result<()> {
        let directory = directory_of(path);
        if self.tree.has_directory(directory) {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::NotFound, format!("no directory {directory}")))
    }
}

impl Completion {
    fn outcome<T>(self, done: T) -> io::Result<T> {
        match self {
            Self::Completes => Ok(done),
            Self::Interrupted => Err(injected("the power is lost")),
        }
    }
}

fn injected(what: &str) -> io::Error {
    io::Error::other(format!("{INJECTED}: {what}"))
}

fn to_usize(number: u64) -> io::Result<usize> {
    usize::try_from(number).map_err(|_| io::ErrorKind::FileTooLarge.into())
}
