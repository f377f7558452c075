//! Writes the recording of a group to a file, on a thread of its own.
//!
//! # Invariants
//! - The core waits for a recording only when the node stops.
//! - Queues and files are bounded.
//! - A recording has no gaps: it ends, with a warning, when its queue is full.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use synod_consensus::GroupId;
use tracing::{info, warn};

/// How many pieces of a recording may wait to be written. Each turn of the core adds at most one.
const PIECES_MAX: usize = 4_096;

/// The length limit of a recording, in bytes: minutes of full load, or days of an idle cluster.
const RECORDING_BYTES_MAX: u64 = 1 << 30;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Recording {
    group: GroupId,
    /// `None` once it has ended.
    pieces: Option<SyncSender<Vec<u8>>>,
    bytes: u64,
    writer: Option<JoinHandle<()>>,
}

impl Recording {
    /// Creates the file `group-GROUP-INCARNATION.journal` in `directory`.
    pub(crate) fn begin(directory: &Path, incarnation: u64, group: GroupId) -> io::Result<Self> {
        std::fs::create_dir_all(directory)?;
        let path = directory.join(format!("group-{group}-{incarnation}.journal"));
        let file = File::create_new(&path)?;
        info!(group = group.0, path = %path.display(), "recording");
        let (pieces, taken) = sync_channel(PIECES_MAX);
        let thread = std::thread::Builder::new().name("synod-journal".to_owned());
        let writer = thread.spawn(move || write_out(file, &taken))?;
        Ok(Self { group, pieces: Some(pieces), bytes: 0, writer: Some(writer) })
    }

    /// Adds a piece, unless the recording has ended.
    pub(crate) fn write(&mut self, piece: Vec<u8>) {
        let Some(pieces) = self.pieces.as_ref().filter(|_| !piece.is_empty()) else { return };
        self.bytes += piece.len() as u64;
        let full = self.bytes > RECORDING_BYTES_MAX;
        if full || pieces.try_send(piece).is_err() {
            let why = if full { "it has its maximum length" } else { "its disk is too slow" };
            warn!(group = self.group.0, "the recording ends here: {why}; what is written replays");
            self.pieces = None;
        }
    }
}

impl Recording {
    /// Ends the recording without waiting for its writer.
    pub(crate) fn end(mut self) {
        self.pieces = None;
        self.writer = None;
    }
}

/// Waits until everything queued is written.
impl Drop for Recording {
    fn drop(&mut self) {
        self.pieces = None;
        if let Some(writer) = self.writer.take() {
            let _ = writer.join();
        }
    }
}

/// Writes pieces until the recording ends or the disk fails.
fn write_out(mut file: File, pieces: &Receiver<Vec<u8>>) {
    for piece in pieces {
        if let Err(error) = file.write_all(&piece) {
            return warn!(%error, "the recording ends here: it cannot be written");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_that_exists_is_not_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let begin = |incarnation| Recording::begin(directory.path(), incarnation, GroupId::META);
        assert!(begin(3).is_ok());
        assert!(begin(3).is_err());
        assert!(begin(4).is_ok());
    }
}
