//! Frees the space of removed files in small steps, on a thread of its own.
//!
//! A file system that discards freed blocks keeps its disk busy for tens of milliseconds per 64 MiB, and syncs wait meanwhile.
//!
//! # Invariants
//! A file is truncated only after its last name is durably gone, so neither a crash nor a hard link shows a part of it.

use crate::private::sync_directory;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

/// How much one step frees, in bytes. A disk discards that in about a millisecond.
const STEP_BYTES: u64 = 2 << 20;

/// The pause before a step. A file system with a journal discards together what one commit has freed.
const STEP_PAUSE: Duration = Duration::from_millis(2);

/// So many files may wait, each with a descriptor and its space. Further ones are freed at once.
const WAITING_FILES_MAX: usize = 8;

/// The removals of one disk. Its thread starts with the first, and ends once this is dropped and all are done.
#[derive(Debug, Default)]
pub(super) struct GradualRemoval {
    /// Takes removed files, each with the directory that had it.
    waiting: OnceLock<SyncSender<(File, PathBuf)>>,
}

impl GradualRemoval {
    /// Removes the name of a file now, and frees its space soon.
    pub(super) fn remove(&self, path: &Path) -> io::Result<()> {
        let file = File::options().write(true).open(path);
        fs::remove_file(path)?;
        if let (Ok(file), Some(directory)) = (file, path.parent()) {
            let _ = self.waiting.get_or_init(start_thread).try_send((file, directory.to_owned()));
        }
        Ok(())
    }
}

fn start_thread() -> SyncSender<(File, PathBuf)> {
    let (sender, files) = sync_channel::<(File, PathBuf)>(WAITING_FILES_MAX);
    // Closing a file frees what is left of it, so no failure here needs a report.
    let _ = thread::Builder::new().name("synod-removal".to_owned()).spawn(move || {
        files.into_iter().for_each(|(file, directory)| drop(truncate_in_steps(&file, &directory)));
    });
    sender
}

fn truncate_in_steps(file: &File, directory: &Path) -> io::Result<()> {
    sync_directory(directory)?;
    let found = file.metadata()?;
    let steps = if found.nlink() == 0 { found.len().div_ceil(STEP_BYTES) } else { 0 };
    (0..steps).rev().try_for_each(|step| {
        thread::sleep(STEP_PAUSE);
        file.set_len(step * STEP_BYTES)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_another_name_is_truncated() {
        let directory = tempfile::tempdir().unwrap();
        let [path, link] = ["segment", "link"].map(|name| directory.path().join(name));
        let file = File::create(&path).unwrap();
        file.set_len(STEP_BYTES + 1).unwrap();
        fs::hard_link(&path, &link).unwrap();
        let lengths = [path, link].map(|name| {
            fs::remove_file(name).unwrap();
            truncate_in_steps(&file, directory.path()).unwrap();
            file.metadata().unwrap().len()
        });
        assert_eq!(lengths, [STEP_BYTES + 1, 0]);
    }
}
