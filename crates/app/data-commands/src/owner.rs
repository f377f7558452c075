//! Opening a data directory replaces some of its files. Under `sudo`, the node's user could no longer read those.

use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use walkdir::WalkDir;

const SUPERUSER: u32 = 0;

/// When it is dropped, gives the superuser's files in a data directory to the owner of that directory.
pub(crate) struct KeepOwner<'a>(pub(crate) &'a Path);

impl KeepOwner<'_> {
    fn give_back(&self) -> io::Result<()> {
        // The command itself reports a directory that it cannot use.
        let Ok(directory) = self.0.metadata() else { return Ok(()) };
        if !rustix::process::geteuid().is_root() || directory.uid() == SUPERUSER {
            return Ok(());
        }
        // With the slash, a link leads to its target.
        let files = WalkDir::new(self.0.join("")).into_iter();
        for file in files.filter_entry(|file| file.file_name() != "lost+found") {
            let file = file?;
            let found = file.metadata()?;
            // A file with further names may be none of the node's.
            if found.uid() == SUPERUSER && (found.is_dir() || found.nlink() == 1) {
                lchown(file.path(), Some(directory.uid()), Some(directory.gid()))?;
            }
        }
        Ok(())
    }
}

impl Drop for KeepOwner<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.give_back() {
            let directory = self.0.display();
            eprintln!(
                "WARNING: files in {directory} may now belong to root: {error}. Give them to the node's user with `chown -R`"
            );
        }
    }
}
