//! The file system of one machine, in memory: its open files. `tree.rs` has the names, and `contents.rs` the bytes.
//!
//! It promises no more than POSIX. Contents are durable after a sync of their file, and names after a sync of their directory.

mod contents;
mod tree;

pub(crate) use contents::PAGE_BYTES;
pub(crate) use tree::{InodeId, Name, ROOT};

use super::Result;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_random::SplitMix64;
use tree::{Inode, Tree};

/// What becomes of unsynced changes when the power fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PowerLoss {
    /// All are lost.
    All,
    /// The seed decides for each sector, each length and each name.
    Some,
}

impl PowerLoss {
    fn keeps(self, random: &mut SplitMix64) -> bool {
        self == Self::Some && random.one_in(2)
    }
}

/// How a disk behaves. Reads always succeed at once, as from the page cache.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskState {
    /// A sync takes between this time and twice as long.
    Working(Duration),
    /// Changes and syncs block until the state changes.
    Hung,
    /// Changes fail with `EIO`. So do syncs, after which the page cache shows data that no later sync writes.
    Failing,
    /// Only syncs fail in that way.
    FailingSyncs,
}

impl Default for DiskState {
    fn default() -> Self {
        Self::Working(Duration::from_micros(500))
    }
}

/// A copy of all files of a machine.
#[derive(Clone)]
pub struct DiskImage(Tree);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct OpenFileId(u64);

pub(crate) struct OpenFile {
    pub(crate) inode: InodeId,
    pub(crate) position: u64,
    pub(crate) flags: i32,
    holds_lock: bool,
}

/// What `stat` tells.
pub(crate) struct Status {
    pub(crate) inode: InodeId,
    pub(crate) mode: u32,
    pub(crate) links: u64,
    pub(crate) length: u64,
    pub(crate) used_bytes: u64,
    pub(crate) modified: Duration,
}

pub(crate) struct FileSystem {
    pub(crate) tree: Tree,
    pub(crate) disk: DiskState,
    pub(crate) capacity_bytes: u64,
    /// What other programs have stored.
    pub(crate) foreign_bytes: u64,
    open: BTreeMap<OpenFileId, OpenFile>,
    files_opened: u64,
}

impl FileSystem {
    pub(crate) fn new(capacity_bytes: u64) -> Self {
        Self {
            tree: Tree::new(),
            disk: DiskState::default(),
            capacity_bytes,
            foreign_bytes: 0,
            open: BTreeMap::new(),
            files_opened: 0,
        }
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        self.capacity_bytes.saturating_sub(self.foreign_bytes + self.tree.used_bytes())
    }

    pub(crate) fn open_file(&mut self, name: &Name, flags: i32, mode: u32) -> Result<OpenFileId> {
        let has = |flag: i32| flags & flag == flag;
        let inode = match self.tree.find(name) {
            Ok(_) if has(libc::O_CREAT | libc::O_EXCL) => return Err(libc::EEXIST),
            Err(libc::ENOENT) if has(libc::O_CREAT) => self.tree.create(name, Inode::file(mode))?,
            found => found?,
        };
        let is_directory = self.tree.inode(inode).is_directory();
        if is_directory && flags & libc::O_ACCMODE != libc::O_RDONLY {
            return Err(libc::EISDIR);
        }
        if !is_directory && has(libc::O_DIRECTORY) {
            return Err(libc::ENOTDIR);
        }
        if has(libc::O_TRUNC) {
            self.tree.change_contents(inode, |contents| contents.set_length(0))?;
        }
        self.tree.hold(inode);
        self.files_opened += 1;
        let id = OpenFileId(self.files_opened);
        self.open.insert(id, OpenFile { inode, position: 0, flags, holds_lock: false });
        Ok(id)
    }

    pub(crate) fn file(&mut self, id: OpenFileId) -> &mut OpenFile {
        self.open.get_mut(&id).expect("a file is open while it has a descriptor")
    }

    pub(crate) fn close(&mut self, id: OpenFileId) {
        let file = self.open.remove(&id).expect("a file is closed once");
        self.tree.release(file.inode);
    }

    /// Takes or releases the lock of `flock`. Shared locks are exclusive, too.
    pub(crate) fn set_lock(&mut self, id: OpenFileId, holds_lock: bool) -> Result<()> {
        let inode = self.file(id).inode;
        let mut others = self.open.iter().filter(|(other, _)| **other != id);
        if holds_lock && others.any(|(_, file)| file.inode == inode && file.holds_lock) {
            return Err(libc::EWOULDBLOCK);
        }
        self.file(id).holds_lock = holds_lock;
        Ok(())
    }

    pub(crate) fn read_at(&mut self, id: OpenFileId, at: u64, buffer: &mut [u8]) -> Result<usize> {
        let OpenFile { inode, flags, .. } = *self.file(id);
        if flags & libc::O_ACCMODE == libc::O_WRONLY {
            return Err(libc::EBADF);
        }
        Ok(self.tree.contents(inode)?.read(at, buffer))
    }

    fn writable(&mut self, id: OpenFileId, wall_time: Duration) -> Result<InodeId> {
        let OpenFile { inode, flags, .. } = *self.file(id);
        if flags & libc::O_ACCMODE == libc::O_RDONLY {
            return Err(libc::EBADF);
        }
        self.tree.inode_mut(inode).modified = wall_time;
        Ok(inode)
    }

    /// Writes as much as fits.
    pub(crate) fn write_at(
        &mut self,
        id: OpenFileId,
        at: u64,
        bytes: &[u8],
        wall_time: Duration,
    ) -> Result<usize> {
        let inode = self.writable(id, wall_time)?;
        let free_pages = self.free_bytes() / PAGE_BYTES;
        match self.tree.change_contents(inode, |contents| contents.write(at, bytes, free_pages))? {
            0 if !bytes.is_empty() => Err(libc::ENOSPC),
            written => Ok(written),
        }
    }

    pub(crate) fn set_length(
        &mut self,
        id: OpenFileId,
        length: u64,
        wall_time: Duration,
    ) -> Result<()> {
        let inode = self.writable(id, wall_time)?;
        self.tree.change_contents(inode, |contents| contents.set_length(length))
    }

    pub(crate) fn punch(
        &mut self,
        id: OpenFileId,
        range: std::ops::Range<u64>,
        wall_time: Duration,
    ) -> Result<()> {
        let inode = self.writable(id, wall_time)?;
        self.tree.change_contents(inode, |contents| contents.punch(range))
    }

    pub(crate) fn sync(&mut self, id: OpenFileId) -> Result<()> {
        let inode = self.file(id).inode;
        let fails = matches!(self.disk, DiskState::Failing | DiskState::FailingSyncs);
        match (self.tree.inode(inode).is_directory(), fails) {
            (true, false) => self.tree.sync_directory(inode),
            (true, true) => {}
            (false, false) => self.tree.change_contents(inode, |contents| contents.sync())?,
            (false, true) => self.tree.change_contents(inode, |contents| contents.fail_sync())?,
        }
        if fails { Err(libc::EIO) } else { Ok(()) }
    }

    pub(crate) fn create_directory(&mut self, name: &Name, mode: u32) -> Result<()> {
        self.tree.create(name, Inode::directory(mode)).map(drop)
    }

    pub(crate) fn cut_power(&mut self, loss: PowerLoss, random: &mut SplitMix64) {
        assert!(self.open.is_empty(), "all processes have ended");
        self.tree.cut_power(&mut || loss.keeps(random));
    }

    pub(crate) fn image(&self) -> DiskImage {
        DiskImage(self.tree.clone())
    }

    pub(crate) fn restore(&mut self, image: DiskImage) {
        assert!(self.open.is_empty(), "no process uses the disk");
        self.tree = image.0;
        self.tree.cut_power(&mut || true);
    }
}
