//! Temporary files that leave some room on their disk: a node stops if its own disk is full.

use rustix::fs::{StatVfs, fstatvfs};
use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

/// What temporary files leave free, in bytes: the space that a node's log needs.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// On small disks, they leave only this fraction free.
const FREE_FRACTION_MIN: u64 = 20;

/// How much is written at a time, in bytes. The free space is checked as often.
const WRITE_BYTES: usize = 256 * 1024;

/// A file without a name: nothing remains of it, however the process ends.
pub(crate) struct TemporaryFile(File);

impl TemporaryFile {
    pub(crate) fn create(directory: &Path) -> io::Result<BufWriter<Self>> {
        let file = Self(tempfile::tempfile_in(directory)?);
        Ok(BufWriter::with_capacity(WRITE_BYTES, file))
    }

    /// Writes what is buffered, and returns the file for reading.
    pub(crate) fn finish(buffered: BufWriter<Self>) -> io::Result<File> {
        Ok(buffered.into_inner().map_err(io::IntoInnerError::into_error)?.0)
    }
}

impl Write for TemporaryFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !has_space(&fstatvfs(&self.0)?) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Seek for TemporaryFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

fn has_space(disk: &StatVfs) -> bool {
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    free >= FREE_BYTES_MIN || disk.f_bavail >= disk.f_blocks / FREE_FRACTION_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_disk_stays_free() {
        let mut disk = fstatvfs(File::open("/").unwrap()).unwrap();
        disk.f_frsize = 1 << 20;
        // Free and total space in MiB.
        for (free, total, expected) in
            [(1024, 1 << 20, true), (1023, 1 << 20, false), (50, 1000, true), (49, 1000, false)]
        {
            (disk.f_bavail, disk.f_blocks) = (free, total);
            assert_eq!(has_space(&disk), expected, "{free} of {total}");
        }
    }
}
