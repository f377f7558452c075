//! The real file system below a data directory.
//!
//! # Invariants
//!
//! - No path leaves the root.
//! - A directory is durable in its parent when it is created.

use super::gradual_removal::GradualRemoval;
use super::{Disk, DiskFile, PUNCH_ZEROED_BYTES, Space};
use crate::private::{FILE_MODE, create_directory, sync_directory};
use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::io::{Errno, pread, retry_on_intr};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// Longer reads first check the file's length, so that a wrong length cannot exhaust the memory.
/// Shorter ones, such as those of chunks, save this system call.
const UNCHECKED_READ_BYTES_MAX: usize = 8 << 20;

/// The most zeros in one system call. Linux caches a write in folios of up to its size, and counts a whole folio as dirty and as
/// written whenever a byte of it changes. Pieces of 4 KiB would take three times the CPU time.
const ZEROS_BYTES_MAX: u64 = 16 << 10;

/// Access to the files below one directory of the operating system.
#[derive(Debug, Clone)]
pub struct RealDisk {
    root: PathBuf,
    removal: Arc<GradualRemoval>,
}

impl RealDisk {
    /// Opens the disk with `root` as its root directory, which is created if it does not exist.
    pub fn open(root: impl Into<PathBuf>) -> io::Result<Self> {
        let root = root.into();
        create_directory(&root)?;
        Ok(Self { root, removal: Arc::default() })
    }

    fn resolve(&self, path: &str) -> io::Result<PathBuf> {
        let relative = Path::new(path);
        if relative.components().all(|part| matches!(part, Component::Normal(_))) {
            Ok(self.root.join(relative))
        } else {
            Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("the path {path:?} leaves the data directory"),
            ))
        }
    }
}

impl Disk for RealDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.resolve(path)?;
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create_new(true).mode(FILE_MODE);
        let file = options.open(path)?;
        Ok(Arc::new(RealFile { file }))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(self.resolve(path)?)?;
        Ok(Arc::new(RealFile { file }))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.resolve(path)?)
    }

    fn remove_gradually(&self, path: &str) -> io::Result<()> {
        self.removal.remove(&self.resolve(path)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.resolve(from)?, self.resolve(to)?)
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for item in fs::read_dir(self.resolve(directory)?)? {
            let item = item?;
            if item.file_type()?.is_file() {
                names.extend(item.file_name().into_string());
            }
        }
        names.sort();
        Ok(names)
    }

    fn create_directory(&self, directory: &str) -> io::Result<()> {
        create_directory(&self.resolve(directory)?)
    }

    fn sync_directory(&self, directory: &str) -> io::Result<()> {
        sync_directory(&self.resolve(directory)?)
    }

    fn space(&self) -> io::Result<Space> {
        Space::of(&self.root)
    }
}

impl Space {
    /// Returns the space of the file system with `path`. Unlike [`RealDisk::open`], it does not wait for a sync.
    pub fn of(path: &Path) -> io::Result<Self> {
        let found = rustix::fs::statvfs(path)?;
        Ok(Self {
            free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
            total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        })
    }
}

#[derive(Debug)]
struct RealFile {
    file: File,
}

impl RealFile {
    #[cfg(target_os = "linux")]
    fn punch_hole(&self, offset: u64, length: u64) -> Result<(), Errno> {
        use rustix::fs::{FallocateFlags, fallocate};
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        retry_on_intr(|| fallocate(&self.file, flags, offset, length))
    }

    #[cfg(not(target_os = "linux"))]
    fn punch_hole(&self, _offset: u64, _length: u64) -> Result<(), Errno> {
        Err(Errno::OPNOTSUPP)
    }

    /// Overwrites the start of a range with zeros, without extending the file.
    fn zero_start(&self, offset: u64, length: u64) -> io::Result<()> {
        let length = length.min(PUNCH_ZEROED_BYTES).min(self.length()?.saturating_sub(offset));
        self.write_at(offset, &[0; PUNCH_ZEROED_BYTES as usize][..length as usize])
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        if length > UNCHECKED_READ_BYTES_MAX
            && length as u64 > self.length()?.saturating_sub(offset)
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut buffer = Vec::with_capacity(length);
        self.read_into(offset, length, &mut buffer)?;
        Ok(Bytes::from(buffer))
    }

    fn read_into(&self, offset: u64, length: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        buffer.reserve(length);
        while buffer.len() < length {
            let position = offset + buffer.len() as u64;
            if retry_on_intr(|| pread(&self.file, spare_capacity(buffer), position))? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        buffer.truncate(length);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn write_zeros(&self, mut offset: u64, length: u64) -> io::Result<()> {
        let (end, zeros) = (offset + length, [0; ZEROS_BYTES_MAX as usize]);
        while offset < end {
            let next = (offset + 1).next_multiple_of(ZEROS_BYTES_MAX).min(end);
            self.write_at(offset, &zeros[..(next - offset) as usize])?;
            offset = next;
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn uncache(&self, offset: u64, length: u64) {
        // No length would mean the rest of the file.
        if let Some(length) = std::num::NonZero::new(length) {
            // Only the speed depends on it.
            let _ =
                rustix::fs::fadvise(&self.file, offset, Some(length), rustix::fs::Advice::DontNeed);
        }
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        if length == 0 {
            return Ok(());
        }
        match self.punch_hole(offset, length) {
            // A hole splits an extent, for which a full file system may lack a block.
            Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::NOSPC | Errno::DQUOT) => {
                self.zero_start(offset, length)
            }
            punched => Ok(punched?),
        }
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_created_written_renamed_listed_and_removed() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path().join("data")).unwrap();
        disk.create_directory("log/deep").unwrap();
        let file = disk.create("log/a").unwrap();
        file.write_at(4, b"four").unwrap();
        file.sync_data().unwrap();
        disk.rename("log/a", "log/b").unwrap();
        disk.sync_directory("log").unwrap();
        assert_eq!(disk.list("log").unwrap(), ["b"], "directories are not files");
        let file = disk.open("log/b").unwrap();
        assert_eq!(file.read_at(0, 8).unwrap(), &b"\0\0\0\0four"[..]);
        assert_eq!(file.read_at(1, 8).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file.set_length(2).unwrap();
        assert_eq!(file.length().unwrap(), 2);
        assert_eq!(disk.create("log/b").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        disk.remove("log/b").unwrap();
        assert_eq!(disk.open("log/b").unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_read_beyond_the_end_fails_whatever_its_length() {
        let file = RealFile { file: tempfile::tempfile().unwrap() };
        file.write_at(0, b"four").unwrap();
        assert_eq!(file.read_at(4, 0).unwrap(), "");
        for length in [5, UNCHECKED_READ_BYTES_MAX, usize::MAX] {
            assert_eq!(file.read_at(0, length).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[test]
    fn a_punch_and_its_fallback_zero_the_first_page_and_keep_the_length() {
        for punch in [RealFile::punch, RealFile::zero_start] {
            let file = RealFile { file: tempfile::tempfile().unwrap() };
            file.write_at(0, &[1; 4 * 4096 + 100]).unwrap();
            for (offset, length) in [(0, 0), (4096, 8192), (4 * 4096, 4096), (9 * 4096, 4096)] {
                punch(&file, offset, length).unwrap();
            }
            assert_eq!(file.length().unwrap(), 4 * 4096 + 100);
            for (page, length, byte) in [(0, 4096, 1), (1, 4096, 0), (3, 4096, 1), (4, 100, 0)] {
                assert_eq!(file.read_at(page * 4096, length).unwrap(), vec![byte; length]);
            }
        }
    }

    #[test]
    fn zeros_cover_exactly_their_range() {
        let file = RealFile { file: tempfile::tempfile().unwrap() };
        file.write_at(0, &[1; 1000]).unwrap();
        file.write_zeros(512, 3 * ZEROS_BYTES_MAX).unwrap();
        let expected = [vec![1; 512], vec![0; 3 * ZEROS_BYTES_MAX as usize]].concat();
        assert!(file.read_at(0, file.length().unwrap() as usize).unwrap() == expected);
    }

    #[test]
    fn the_free_space_is_a_part_of_the_whole() {
        let directory = tempfile::tempdir().unwrap();
        let space = RealDisk::open(directory.path()).unwrap().space().unwrap();
        assert!(0 < space.free_bytes && space.free_bytes <= space.total_bytes, "{space:?}");
    }

    #[test]
    fn a_path_that_leaves_the_root_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        for path in ["../outside", "/etc/passwd", "log/../../outside"] {
            assert_eq!(disk.open(path).unwrap_err().kind(), io::ErrorKind::InvalidInput);
        }
    }

    /// The null device cannot be synced, so the error shows that the operating system was asked.
    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "the error is Linux's")]
    fn a_sync_reaches_the_operating_system() {
        let file = RealFile { file: File::open("/dev/null").unwrap() };
        assert_eq!(file.sync_data().unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
}
