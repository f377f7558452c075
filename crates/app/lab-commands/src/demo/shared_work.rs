//! The work that the demonstration's locks guard: incrementing a number in a file, by a read and a
//! write. Two workers that do it at the same time lose an update.

use std::path::Path;
use std::time::Duration;
use std::{fs, io, thread};

/// Duration of the work.
const WORK: Duration = Duration::from_millis(3);
/// Duration of every [`SLOW_EVERY`]th turn, as with a slow disk or a busy machine.
pub(super) const SLOW_WORK: Duration = Duration::from_millis(90);
/// One in this many turns is slow.
const SLOW_EVERY: u32 = 20;

/// Increments the number. `turn` determines the duration.
pub(super) fn add_one(number: &Path, turn: u32) -> io::Result<()> {
    let before: u64 = fs::read_to_string(number)?.trim().parse().map_err(io::Error::other)?;
    thread::sleep(if turn.is_multiple_of(SLOW_EVERY) { SLOW_WORK } else { WORK });
    // The rename is atomic, so that only updates can be lost and never the file.
    let fresh = number.with_extension(std::process::id().to_string());
    fs::write(&fresh, format!("{}\n", before + 1))?;
    fs::rename(&fresh, number)
}
