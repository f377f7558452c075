//! A temporary directory that is removed whatever modes programs and archives have given to it.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::runtime::Handle;

static DIRECTORY_COUNTER: AtomicU64 = AtomicU64::new(0);

/// Dropping it removes the directory, in the background if there is a runtime.
pub(super) struct Directory(PathBuf);

impl Directory {
    /// Creates a new directory in `parent`, which no other process uses.
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        let number = DIRECTORY_COUNTER.fetch_add(1, Ordering::Relaxed);
        let path = parent.canonicalize()?.join(format!("files-{number}"));
        fs::create_dir(&path)?;
        Ok(Self(path))
    }

    /// Returns its canonical path.
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let path = std::mem::take(&mut self.0);
        match Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn_blocking(move || remove(&path))),
            Err(_) => remove(&path),
        }
    }
}

fn remove(path: &Path) {
    let retry = |_| make_removable(path).and_then(|()| fs::remove_dir_all(path));
    match fs::remove_dir_all(path).or_else(retry) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot remove the files of a task");
        }
        _ => {}
    }
}

/// Lets the owner change a directory and all directories below it. Follows no links.
pub(super) fn make_removable(directory: &Path) -> io::Result<()> {
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        if fs::symlink_metadata(&directory)?.is_dir() {
            fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
            for entry in fs::read_dir(directory)? {
                directories.push(entry?.path());
            }
        }
    }
    Ok(())
}
