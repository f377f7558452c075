//! Writes the master keys of encrypted objects from a backup to their file.

use std::io::Write;
use std::path::{Path, PathBuf};
use synod_cli::problem::Problem;
use tempfile::NamedTempFile;

/// The file that a restore has created, if any. It is deleted unless it is kept, so that another backup can be tried.
#[derive(Default)]
pub(super) struct NewFile(Option<PathBuf>);

impl NewFile {
    pub(super) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // If it stays, the next restore names it.
        let _ = self.0.take().map(std::fs::remove_file);
    }
}

/// Creates a file that only its owner can read. One with other keys is never replaced.
pub(super) fn write_files_keys(path: &Path, keys: &str) -> Result<NewFile, Problem> {
    let write = || {
        let path = &std::path::absolute(path)?;
        let directory = path.parent().unwrap_or(path);
        std::fs::create_dir_all(directory)?;
        let mut file = NamedTempFile::new_in(directory)?;
        file.write_all(keys.as_bytes())?;
        file.persist_noclobber(path)?.sync_all()
    };
    if synod_text::read(path).is_ok_and(|it| it == keys) {
        return Ok(NewFile::default());
    }
    write().map(|()| NewFile(Some(path.into()))).map_err(|error: std::io::Error| Problem::Refused(format!("cannot write the master keys of encrypted objects to {}: {error}. Name a new file with --files-key-file", path.display())))
}
