//! Settings of this process.

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};

/// `OPEN_MAX` of macOS, which refuses an unlimited soft limit of open files, and starts processes with 256 (setrlimit(2)).
const OPEN_FILES_OF_MACOS: u64 = 10_240;

/// Makes the files private that this process creates, also those of libraries.
pub fn create_private_files() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Raises the soft limit of open files to the hard one, as far as the system allows it, and returns it.
pub fn raise_open_files() -> usize {
    let Rlimit { current: before, maximum } = getrlimit(Resource::Nofile);
    let set = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum });
    if set(maximum).is_err() && before.is_some_and(|limit| limit < OPEN_FILES_OF_MACOS) {
        // If this fails too, the limit stays.
        _ = set(Some(OPEN_FILES_OF_MACOS));
    }
    let current = getrlimit(Resource::Nofile).current;
    current.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX))
}
