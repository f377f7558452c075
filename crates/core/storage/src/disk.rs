//! Access to the file system for the log and other durable files.
//!
//! Paths are relative to the data directory, with `/` between parts. There are two implementations:
//! the real file system, and a simulated disk that loses, tears and reorders unsynced writes.

mod gradual_removal;
mod real;
mod sim;

pub use real::RealDisk;
pub use sim::{CrashPolicy, SimDisk};

use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// How many bytes at the start of its range [`DiskFile::punch`] zeroes on every file system: one
/// page, which holds the header of a record.
pub const PUNCH_ZEROED_BYTES: u64 = 4096;

/// The size of a file system, and how much of it is free.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Space {
    /// The bytes that an unprivileged process can still write.
    pub free_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
}

/// See [`Space::floor_bytes`]: room for the flushes that are due, and for the log entries of deletions.
const FLOOR_BYTES_MAX: u64 = 128 << 20;

impl Space {
    /// The free space that work which can wait must leave, such as merges and snapshots, in bytes.
    #[must_use]
    pub fn floor_bytes(self) -> u64 {
        FLOOR_BYTES_MAX.min(self.total_bytes / 16)
    }

    /// The free space above [`Space::floor_bytes`].
    #[must_use]
    pub fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.floor_bytes())
    }
}

/// A directory tree on one disk.
pub trait Disk: Send + Sync + std::fmt::Debug {
    /// Creates an empty file. Fails with `AlreadyExists` if the file exists. The new name is
    /// durable only after [`Disk::sync_directory`].
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing. Fails with `NotFound` if it does not exist.
    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Removes a file. Durable only after [`Disk::sync_directory`].
    fn remove(&self, path: &str) -> io::Result<()>;
    /// Removes a large file that nothing reads any more. Its space may be freed a little later, so that syncs do not wait for that.
    fn remove_gradually(&self, path: &str) -> io::Result<()> {
        self.remove(path)
    }
    /// Renames a file within its directory, atomically replacing an existing file. Durable only
    /// after [`Disk::sync_directory`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Returns the names of the files in a directory, sorted.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;
    /// Creates a directory and its parents. Succeeds if it exists. Durable on return.
    fn create_directory(&self, directory: &str) -> io::Result<()>;
    /// Makes creations, removals and renames in a directory durable.
    fn sync_directory(&self, directory: &str) -> io::Result<()>;
    /// Returns the size and the free space of the file system.
    fn space(&self) -> io::Result<Space>;
}

/// An open file. It has one writer at a time; callers coordinate that.
pub trait DiskFile: Send + Sync + std::fmt::Debug {
    /// Reads exactly `length` bytes from `offset`. Fails with `UnexpectedEof` if there are fewer.
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes>;
    /// The same into an empty buffer. It may read further, as far as the buffer has room, before it truncates it.
    fn read_into(&self, offset: u64, length: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        buffer.extend_from_slice(&self.read_at(offset, length)?);
        Ok(())
    }
    /// Writes all of `bytes` at `offset`, extending the file with zeros if needed. Durable only
    /// after [`DiskFile::sync_data`].
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// The same with `length` zeros, which small writes will replace.
    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        self.write_at(offset, &vec![0; length as usize])
    }
    /// Makes the contents and length durable. A failure is final: data written before it may be
    /// lost even if a later sync succeeds.
    fn sync_data(&self) -> io::Result<()>;
    /// Advises that a range which is durable will hardly be read, so that the cache can use its memory for something else.
    fn uncache(&self, _offset: u64, _length: u64) {}
    /// Truncates the file, or extends it with zeros. Durable only after [`DiskFile::sync_data`].
    fn set_length(&self, length: u64) -> io::Result<()>;
    /// Punches a hole: frees the space of a range, which then reads as zeros. The file keeps its
    /// length. A file system that cannot do this zeroes only the first [`PUNCH_ZEROED_BYTES`] of the
    /// range, and frees nothing. Durable only after [`DiskFile::sync_data`].
    fn punch(&self, offset: u64, length: u64) -> io::Result<()>;
    /// Returns the current length in bytes.
    fn length(&self) -> io::Result<u64>;
}
