//! Where a download goes.
//!
//! # Invariants
//! - A regular file is replaced only by a whole object that was verified and synced.
//! - No key leads out of the directory that the user has named, not even through a symbolic link.

use super::{blocking, local};
use bytes::Bytes;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use tempfile::TempPath;

/// An open file, pipe or device.
pub(super) struct Target {
    file: Arc<File>,
    label: String,
    /// The temporary name, which is removed when this is dropped, and the final one.
    names: Option<(TempPath, PathBuf)>,
}

impl Target {
    pub(super) fn standard_output() -> Result<Self, Problem> {
        let label = "the standard output";
        let output = io::stdout().as_fd().try_clone_to_owned().map_err(local(label))?;
        Ok(Self { file: Arc::new(output.into()), label: label.into(), names: None })
    }

    /// A path that the user has typed: a link is followed, and a device or pipe is written in place.
    pub(super) fn named(path: &Path) -> Result<Self, Problem> {
        let label = shown(path);
        match fs::metadata(path) {
            Ok(found) if found.is_file() => {
                Self::replacing(fs::canonicalize(path).map_err(local(&label))?)
            }
            Ok(_) => {
                let file = File::options().write(true).open(path).map_err(local(&label))?;
                Ok(Self { file: Arc::new(file), label, names: None })
            }
            Err(_) => Self::replacing(path.to_owned()),
        }
    }

    /// A new file that takes the place of whatever has this path, and the permissions of a file there.
    pub(super) fn replacing(path: PathBuf) -> Result<Self, Problem> {
        let label = shown(&path);
        let old = fs::symlink_metadata(&path).ok().filter(fs::Metadata::is_file);
        let mode = old.map_or(0o666, |old| old.permissions().mode() & 0o777);
        let mut builder = tempfile::Builder::new();
        builder.prefix(".synod-").permissions(Permissions::from_mode(mode));
        let created = builder.tempfile_in(path.parent().unwrap_or(Path::new(".")));
        // The error's own text has the temporary name, unescaped.
        let created = created.map_err(|error| local(&label)(error.kind().into()));
        let (file, temporary) = created?.into_parts();
        Ok(Self { file: Arc::new(file), label, names: Some((temporary, path)) })
    }

    /// Returns false once the reader has closed the pipe.
    pub(super) async fn write(&self, data: Bytes) -> Result<bool, Problem> {
        let file = Arc::clone(&self.file);
        match blocking(move || (&*file).write_all(&data)).await {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
            written => written.map(|()| true).map_err(local(&self.label)),
        }
    }

    /// Gives the file its name.
    pub(super) async fn finish(self) -> Result<(), Problem> {
        let Self { file, label, names: Some((temporary, path)) } = self else { return Ok(()) };
        blocking(move || file.sync_all()).await.map_err(local(&label))?;
        temporary.persist(path).map_err(|failed| local(&label)(failed.error))
    }
}

/// The path of a key within a directory. Creates the directories in between. A key that ends with a slash stands for a
/// directory, and has no path.
pub(super) fn path_within(directory: &Path, key: &str) -> Result<Option<PathBuf>, Problem> {
    let mut parents: Vec<&str> = key.split('/').collect();
    let name = parents.pop().filter(|name| !name.is_empty());
    if parents.iter().chain(&name).any(|part| ["", ".", ".."].contains(part)) {
        let text =
            "a local path cannot have `..`, `.` or an empty part: download it to a named file";
        return Err(Problem::Usage(text.into()));
    }
    let mut path = directory.to_owned();
    for parent in parents {
        path.push(parent);
        create_real_directory(&path).map_err(local(&shown(&path)))?;
    }
    Ok(name.map(|name| path.join(name)))
}

fn create_real_directory(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            let is_real = fs::symlink_metadata(path)?.is_dir();
            is_real.then_some(()).ok_or_else(|| io::Error::other("a file or link is in the way"))
        }
        created => created,
    }
}

/// A path with control characters escaped.
pub(super) fn shown(path: &Path) -> String {
    readable(path.as_os_str().as_encoded_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_leads_out_of_its_directory() {
        let (inside, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(outside.path(), inside.path().join("link")).unwrap();
        for key in ["..", "../a", "a/../../b", "/a", "a//b", "./a", "a/..", "link/a", "link/a/b"] {
            assert!(path_within(inside.path(), key).is_err(), "{key}");
        }
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
        assert_eq!(path_within(inside.path(), "a/..b"), Ok(Some(inside.path().join("a/..b"))));
        assert_eq!(path_within(inside.path(), "a/c/"), Ok(None));
        assert!(inside.path().join("a/c").is_dir());
    }
}
