//! Finds out before a long run whether its results can be written. Creates nothing.

use std::fs::File;
use std::io;
use std::path::Path;

/// Fails unless the file can be replaced or created.
pub(crate) fn check_file(path: &Path) -> io::Result<()> {
    match File::options().write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => check_parent(path),
        opened => opened.map(drop),
    }
}

/// Fails unless something can be created at the path.
pub(crate) fn check_parent(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    Ok(rustix::fs::access(parent, rustix::fs::Access::WRITE_OK)?)
}
