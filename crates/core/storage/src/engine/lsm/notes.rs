//! Files beside those of the tree that only save work: see [`Engine::write_note`](crate::Engine::write_note).

use crate::private::FILE_MODE;
use bytes::Bytes;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

fn path_of(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("note-{name}"))
}

pub(super) fn read(directory: &Path, name: &str) -> Option<Bytes> {
    fs::read(path_of(directory, name)).ok().map(Bytes::from)
}

pub(super) fn remove(directory: &Path, name: &str) {
    // There may be none.
    let _ = fs::remove_file(path_of(directory, name));
}

pub(super) fn write(directory: &Path, name: &str, note: &[u8]) {
    let path = path_of(directory, name);
    let file = File::options().write(true).create(true).truncate(true).mode(FILE_MODE).open(path);
    if file.and_then(|mut file| file.write_all(note)).is_err() {
        // Half a note would only take space on a disk that may be full.
        remove(directory, name);
    }
}
