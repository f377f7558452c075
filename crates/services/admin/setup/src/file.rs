//! Replaces small files atomically.

use crate::Error;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tempfile::NamedTempFile;

/// The mode of a file with a secret.
pub const PRIVATE: u32 = 0o600;

/// The mode of a file for every user of the machine.
pub const PUBLIC: u32 = 0o644;

/// Gives a file this content durably, unless it has it. Returns whether it has changed.
///
/// # Errors
/// The file cannot be written. It then has its old or its new content.
pub fn replace_file(path: &Path, text: &str, mode: u32) -> Result<bool, Error> {
    if fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(false);
    }
    let failed = |error| Error::Refused(format!("cannot write {}: {error}", path.display()));
    write(path, text, mode).map(|()| true).map_err(failed)
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(Permissions::from_mode(mode))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(directory)?.sync_all()
}
