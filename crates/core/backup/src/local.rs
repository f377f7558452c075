//! Reads the objects in a backup directory of this machine.

use crate::BackupError;
use crate::contents::{Object, REPOSITORY_DIRECTORY};
use crate::files::{io_error, read};
use crate::repository::{Link, Pending, Request};
use bytes::Bytes;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The longest object that is read, in bytes: that of the longest chunk.
const OBJECT_BYTES_MAX: u64 = 2 << 30;

/// The folders of a cluster's folder.
pub(crate) const FOLDERS: [&str; 2] = ["chunks", "points"];

/// `None` if the file does not exist.
pub(crate) fn read_object(directory: &Path, object: &Object) -> Result<Option<Bytes>, BackupError> {
    match read(&directory.join(object.path()), OBJECT_BYTES_MAX) {
        Err(BackupError::Io { error, .. }) if error.kind() == ErrorKind::NotFound => Ok(None),
        content => Ok(Some(content?.into())),
    }
}

/// The folders with objects, of all clusters.
pub(crate) fn folders(directory: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let repository = directory.join(REPOSITORY_DIRECTORY);
    let clusters = match fs::read_dir(&repository) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        clusters => clusters.map_err(io_error("read", &repository))?,
    };
    let mut folders = Vec::new();
    for cluster in clusters {
        let cluster = cluster.map_err(io_error("read", &repository))?.path();
        folders.extend(FOLDERS.map(|name| cluster.join(name)).into_iter().filter(|it| it.is_dir()));
    }
    Ok(folders)
}

/// The object that a file below a backup directory is, if any.
pub(crate) fn object_at(directory: &Path, path: &Path) -> Option<Object> {
    Object::of_path(path.strip_prefix(directory).ok()?.to_str()?)
}

/// A link for a restore, which only gets objects.
#[derive(Debug)]
pub(crate) struct ReadingLink(pub(crate) PathBuf);

impl Link for ReadingLink {
    fn send(&self, request: Request) -> Pending<Option<Bytes>> {
        let Request::Get(name) = request else { unreachable!("a restore writes nothing") };
        let object = Object::of_name(&name).expect("the repository has named it");
        let directory = self.0.clone();
        Pending::new(move || read_object(&directory, &object))
    }

    fn location(&self) -> PathBuf {
        self.0.join(REPOSITORY_DIRECTORY)
    }
}
