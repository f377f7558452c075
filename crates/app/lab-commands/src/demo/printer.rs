//! Prints the demonstration's output: chapters, texts, and a progress line.
//!
//! # Invariants
//! The progress line is removed before anything else is printed, and appears on terminals only.

use std::io::{IsTerminal, Write, stdout};
use std::time::{Duration, Instant};

/// Length of the progress bar, in characters.
const BAR_WIDTH: usize = 30;
/// Indentation of the texts below a chapter's title.
const INDENT: &str = "    ";

/// Prints the output.
pub(super) struct Printer {
    begun: Instant,
    terminal: bool,
    /// Whether the terminal shows a progress line.
    progress: bool,
}

impl Printer {
    pub(super) fn new() -> Self {
        Self { begun: Instant::now(), terminal: stdout().is_terminal(), progress: false }
    }

    /// Returns the time since the start.
    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Prints the title of a chapter.
    pub(super) fn chapter(&mut self, title: &str) {
        self.clear();
        println!("\n{title}");
    }

    /// Prints a text.
    pub(super) fn text(&mut self, text: &str) {
        self.clear();
        for line in text.lines() {
            println!("{INDENT}{line}");
        }
    }

    /// Redraws the progress line.
    pub(super) fn progress(&mut self, what: &str, done: usize, of: usize) {
        if self.terminal {
            print!("\r\x1b[K{INDENT}{} {what}", bar(done, of));
            // If this fails, only the progress is not shown.
            let _ = stdout().flush();
            self.progress = true;
        }
    }

    fn clear(&mut self) {
        if self.progress {
            print!("\r\x1b[K");
            self.progress = false;
        }
    }
}

fn bar(done: usize, of: usize) -> String {
    let full = BAR_WIDTH * done.min(of) / of.max(1);
    format!("[{}{}]", "#".repeat(full), ".".repeat(BAR_WIDTH - full))
}

/// Formats a duration as milliseconds or seconds.
pub(super) fn seconds(time: Duration) -> String {
    match time.as_millis() {
        ms if ms < 1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_is_always_as_wide() {
        for (done, of) in [(0, 10), (3, 10), (10, 10), (11, 10), (0, 0)] {
            assert_eq!(bar(done, of).len(), BAR_WIDTH + 2);
        }
        assert_eq!(bar(5, 10).matches('#').count(), BAR_WIDTH / 2);
    }

    #[test]
    fn times_are_told_in_what_fits() {
        assert_eq!(seconds(Duration::from_millis(412)), "412 ms");
        assert_eq!(seconds(Duration::from_millis(2345)), "2.3 s");
    }
}
