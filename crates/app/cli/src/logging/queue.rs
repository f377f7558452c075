//! The lines of the log on their way to a thread that writes them.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

/// The lines that wait, in bytes: about 20,000. Further ones are dropped and counted.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// How long a line waits for its own write, so that a crash right afterwards does not lose it. Lines behind it do not wait.
const WRITE_WAIT_MAX: Duration = Duration::from_millis(10);

/// A flush gives up when no line was taken for this long.
const STALLED_AFTER: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct LineQueue {
    lines: Mutex<Lines>,
    /// Notified when a line is added, or has been written.
    changed: Condvar,
}

#[derive(Default)]
struct Lines {
    /// Each with the number of lines that were dropped before it.
    waiting: VecDeque<(u64, Vec<u8>)>,
    /// Includes the line that is being written.
    bytes: usize,
    /// The lines that were dropped since the last one that waits.
    dropped: u64,
    /// The lines with which the thread has finished.
    finished: u64,
}

impl LineQueue {
    /// Starts the thread, which runs as long as the process.
    pub(super) fn start(to: impl Write + Send + 'static) -> Arc<Self> {
        let queue = Arc::<Self>::default();
        let of_thread = Arc::clone(&queue);
        let thread = std::thread::Builder::new().name("log-output".to_owned());
        thread.spawn(move || of_thread.write_all(to)).expect("a new process can start a thread");
        queue
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock()
    }

    /// Waits for the reader for at most [`WRITE_WAIT_MAX`].
    pub(super) fn push(&self, line: &[u8]) {
        let mut lines = self.lock();
        if lines.bytes >= WAITING_BYTES_MAX {
            lines.dropped += 1;
            return;
        }
        let dropped = std::mem::take(&mut lines.dropped);
        let (is_first, finished) = (lines.bytes == 0, lines.finished);
        lines.bytes += line.len();
        lines.waiting.push_back((dropped, line.to_vec()));
        self.changed.notify_all();
        if is_first {
            let is_unwritten = |lines: &mut Lines| lines.finished == finished;
            self.changed.wait_while_for(&mut lines, is_unwritten, WRITE_WAIT_MAX);
        }
    }

    /// Waits until the lines so far are written, or the reader stalls.
    pub(super) fn flush(&self) {
        let mut lines = self.lock();
        // One more may be on its way.
        let end = lines.finished + lines.waiting.len() as u64 + 1;
        while lines.bytes > 0 && lines.finished < end {
            let before = lines.finished;
            let is_same = |lines: &mut Lines| lines.finished == before;
            self.changed.wait_while_for(&mut lines, is_same, STALLED_AFTER);
            if lines.finished == before {
                return;
            }
        }
    }

    fn write_all(&self, mut to: impl Write) {
        let mut lost = 0;
        loop {
            let (dropped, line) = self.next();
            lost = write_line(&mut to, lost + dropped, &line);
            let mut lines = self.lock();
            lines.bytes -= line.len();
            lines.finished += 1;
            self.changed.notify_all();
        }
    }

    fn next(&self) -> (u64, Vec<u8>) {
        let mut lines = self.lock();
        self.changed.wait_while(&mut lines, |lines| lines.waiting.is_empty());
        lines.waiting.pop_front().expect("it has waited for one")
    }
}

/// Writes a line, after the number of those that were `lost` before it. Returns how many are still to be reported.
fn write_line(to: &mut impl Write, lost: u64, line: &[u8]) -> u64 {
    if lost > 0 && writeln!(to, "{lost} lines of the log could not be written here").is_err() {
        return lost + 1;
    }
    to.write_all(line).map_or(1, |()| 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    #[test]
    fn lines_that_cannot_be_written_are_counted_and_reported() {
        let mut full: &mut [u8] = &mut [];
        let lost = write_line(&mut full, 0, b"one\n");
        let lost = write_line(&mut full, lost, b"two\n");
        let mut written = Vec::new();
        assert_eq!(write_line(&mut written, lost, b"three\n"), 0);
        assert_eq!(written, b"2 lines of the log could not be written here\nthree\n");
    }

    #[test]
    fn a_stalled_reader_blocks_nothing_and_later_learns_what_it_has_missed() {
        const PUSHED: usize = 2 * WAITING_BYTES_MAX / 1000;
        let (reader, writer) = std::io::pipe().unwrap();
        let queue = LineQueue::start(writer);
        let line = "x".repeat(999) + "\n";
        (0..PUSHED).for_each(|_| queue.push(line.as_bytes()));
        queue.flush();

        let dropped = usize::try_from(queue.lock().dropped).unwrap();
        assert!(dropped > 0);
        let reading = std::thread::spawn(move || {
            let lines = BufReader::new(reader).lines().map(Result::unwrap);
            lines.take_while(|line| line != "end").collect::<Vec<_>>()
        });
        while queue.lock().bytes > 0 {
            queue.flush();
        }
        queue.push(b"end\n");
        let lines = reading.join().unwrap();
        let count =
            |line: &String| line.split_once(' ').map_or(1, |(lost, _)| lost.parse().unwrap());
        assert_eq!(lines.iter().map(count).sum::<usize>(), PUSHED);
        assert_eq!(lines.last().map(count), Some(dropped));
    }
}
