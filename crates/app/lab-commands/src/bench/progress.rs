//! A progress line on standard error, so that it does not mix with results.

use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};
use synod_bench::Progress;
use synod_bench::report::number;

/// Interval between lines if standard error is not a terminal. On a terminal, one line is redrawn.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Prints the progress of a run.
pub(crate) struct ProgressLine {
    terminal: bool,
    last: Instant,
}

impl ProgressLine {
    pub(crate) fn new() -> Self {
        Self { terminal: stderr().is_terminal(), last: Instant::now() }
    }

    pub(super) fn show(&mut self, what: &str, progress: Progress) {
        let Progress { elapsed, lasts, answered, failed, p99 } = progress;
        if elapsed.is_zero() {
            return self.print(&format!("{what}: warming up"));
        }
        let (seconds, of) = (elapsed.as_secs_f64(), lasts.as_secs_f64());
        let (rate, p99) = (number(answered as f64 / seconds), p99.as_secs_f64() * 1e3);
        let digits = usize::from(of < 3.0);
        let failed = if failed > 0 { format!(", {failed} failed") } else { String::new() };
        self.print(&format!(
            "{what}: {seconds:.digits$} of {of:.digits$} s, {rate}/s, p99 {p99:.1} ms{failed}"
        ));
    }

    pub(crate) fn print(&mut self, text: &str) {
        // If this fails, only the progress is not shown.
        if self.terminal {
            let _ = write!(stderr(), "\r\x1b[K{text}");
        } else if self.last.elapsed() >= LINE_INTERVAL {
            self.last = Instant::now();
            let _ = writeln!(stderr(), "{text}");
        }
    }

    /// Prints a line that stays, on a terminal only.
    pub(super) fn announce(&self, text: &str) {
        if self.terminal {
            let _ = writeln!(stderr(), "\r\x1b[K{text}");
        }
    }

    /// Removes the line. Call this before anything else is printed.
    pub(crate) fn clear(&mut self) {
        if self.terminal {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}
