//! Writes and reads whole files.
//!
//! # Invariants
//! - A file has its name only once it is complete and durable, and was read back.
//! - What is read comes from the disk, not from the operating system's cache.

use crate::BackupError;
use std::fs::{DirBuilder, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use tempfile::{Builder, NamedTempFile};

/// How the names of unfinished files begin.
const PARTIAL_PREFIX: &str = ".partial-";

pub(crate) fn io_error(
    operation: &'static str,
    path: impl Into<PathBuf>,
) -> impl FnOnce(io::Error) -> BackupError {
    let path = path.into();
    move |error| BackupError::Io { operation, path, error }
}

/// Creates a directory that others cannot read, if there is none.
pub(crate) fn create_directory(path: &Path) -> Result<(), BackupError> {
    let mut builder = DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path).map_err(io_error("create", path))
}

/// Makes the names in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> Result<(), BackupError> {
    File::open(path).and_then(|open| open.sync_all()).map_err(io_error("sync", path))
}

/// Writes a file in `directory` that [`NamedTempFile::persist`] will name. Others cannot read it.
pub(crate) fn prepare(directory: &Path, content: &[u8]) -> Result<NamedTempFile, BackupError> {
    let mut file = Builder::new()
        .prefix(PARTIAL_PREFIX)
        .tempfile_in(directory)
        .map_err(io_error("create a file in", directory))?;
    let path = file.path().to_owned();
    file.write_all(content).map_err(io_error("write", &path))?;
    file.as_file().sync_all().map_err(io_error("sync", &path))?;
    if read(&path, content.len() as u64)? != content {
        let how = "the disk does not return what was written to it; use another one".to_owned();
        return Err(BackupError::Damaged { path, how });
    }
    Ok(file)
}

/// Reads a file, but at most one byte more than `bytes_max`.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, BackupError> {
    let read = || {
        let mut content = Vec::new();
        open_uncached(path)?.take(bytes_max.saturating_add(1)).read_to_end(&mut content)?;
        Ok(content)
    };
    read().map_err(io_error("read", path))
}

pub(crate) fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    drop_cache(&file);
    Ok(file)
}

/// Asks the operating system to forget the file's content. If it does not, nothing is wrong.
fn drop_cache(file: &File) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = file;
}

/// Whether a file is being written, or was left over by an interrupted backup.
pub(crate) fn is_unfinished(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PARTIAL_PREFIX))
}
