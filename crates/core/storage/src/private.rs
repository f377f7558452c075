//! Directories and files that only their owner may use: they hold every client's data, and their
//! permissions are those of etcd.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// The permissions of a new directory.
const DIRECTORY_MODE: u32 = 0o700;

/// The permissions of a new file.
pub(crate) const FILE_MODE: u32 = 0o600;

/// Creates a directory and its missing parents, each durably. The permissions of existing ones do
/// not change.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    let parent = parent_of(path);
    if path.is_dir() {
        // The process that created it may have ended before the sync. Who created it otherwise may
        // not let this process read the parent.
        return match sync_directory(parent) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        };
    }
    create_directory(parent)?;
    match DirBuilder::new().mode(DIRECTORY_MODE).create(path) {
        // Another node that starts at the same time created the parent of both.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        created => created?,
    }
    sync_directory(parent)
}

/// The parent of a relative path with one part, such as `n1.etcd`, is the current directory.
pub(crate) fn parent_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => path,
    }
}

/// Makes creations, removals and renames in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Barrier;

    #[test]
    fn new_directories_are_private_and_existing_ones_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        let existing = directory.path().join("existing");
        DirBuilder::new().mode(0o755).create(&existing).unwrap();
        create_directory(&existing.join("a/b")).unwrap();
        create_directory(&existing.join("a/b")).unwrap();
        assert_eq!(mode(&existing), 0o755);
        assert_eq!((mode(&existing.join("a")), mode(&existing.join("a/b"))), (0o700, 0o700));
        std::fs::write(existing.join("file"), "").unwrap();
        assert!(create_directory(&existing.join("file")).is_err());
    }

    #[test]
    fn nodes_that_start_together_create_their_common_parent() {
        const NODES: usize = 4;
        const ROUNDS: usize = 200;
        let directory = tempfile::tempdir().unwrap();
        let together = Barrier::new(NODES);
        std::thread::scope(|scope| {
            let (root, together) = (directory.path(), &together);
            let nodes = (0..NODES).map(|node| {
                scope.spawn(move || {
                    let paths = (0..ROUNDS).map(|round| root.join(format!("{round}/n{node}")));
                    let created = paths.map(|path| {
                        together.wait();
                        create_directory(&path)
                    });
                    // All of them, so that no thread waits for one that gave up.
                    created.collect::<Vec<_>>()
                })
            });
            for node in nodes.collect::<Vec<_>>() {
                node.join().unwrap().into_iter().collect::<io::Result<()>>().unwrap();
            }
        });
    }

    #[test]
    fn every_path_has_a_parent_to_sync() {
        for (path, parent) in [("n1.etcd", "."), ("a/b", "a"), ("/a", "/"), ("/", "/")] {
            assert_eq!(parent_of(Path::new(path)), Path::new(parent));
        }
    }
}
