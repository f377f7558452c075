//! The log, on stderr. Stdout is reserved for lines that programs read.
//!
//! # Invariants
//! Nothing fails because stderr cannot be written: its disk may be full, or its reader gone.

use clap::ValueEnum;
use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Lowest level of the lines that are logged, with etcd's names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum LogLevel {
    /// Details for developers.
    Debug,
    /// Normal events.
    Info,
    /// Problems that an operator should look at.
    Warn,
    /// Failures.
    #[value(aliases = ["dpanic", "panic", "fatal"])]
    Error,
}

/// Sets up the log. Only the first call in a process has an effect.
pub fn set_up(level: LogLevel) {
    let level = match level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error => LevelFilter::ERROR,
    };
    let lines = tracing_subscriber::fmt()
        .with_max_level(level)
        .with_writer(|| LogWriter { lost: &LOST_LINES })
        // These reports would go to stderr, too, and panic if it cannot be written.
        .log_internal_errors(false)
        .with_ansi(io::stderr().is_terminal());
    // Ballista logs nine lines of `info` for each task of a job.
    let of_ballista = if level == LevelFilter::INFO { LevelFilter::WARN } else { level };
    let targets = Targets::new().with_default(level).with_target("ballista", of_ballista);
    // This fails if the log is set up already.
    let _ = lines.finish().with(targets).try_init();
}

/// Prints an error to stderr, whatever the log level.
pub fn print_error(text: &str) {
    print_line(format_args!("error: {text}"));
}

/// Prints a line to stderr.
pub fn print_line(line: fmt::Arguments<'_>) {
    // There is no other place to report an error to.
    let _ = writeln!(io::stderr(), "{line}");
}

/// The number of lines lost since the last one that was written.
static LOST_LINES: AtomicU64 = AtomicU64::new(0);

/// Writes lines of the log. It never fails: it counts the lines that are lost, and reports their
/// number once stderr can be written again.
struct LogWriter<'a> {
    lost: &'a AtomicU64,
}

impl LogWriter<'_> {
    fn write_line(&self, line: &[u8], mut to: impl Write) {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        let noted = match lost {
            0 => Ok(()),
            _ => writeln!(to, "{lost} lines of the log could not be written here"),
        };
        if noted.and_then(|()| to.write_all(line)).is_err() {
            self.lost.fetch_add(lost + 1, Ordering::Relaxed);
        }
    }
}

impl Write for LogWriter<'_> {
    /// `line` is a whole line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.write_line(line, io::stderr().lock());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_lines_are_counted_and_reported() {
        let lost = AtomicU64::new(0);
        let writer = LogWriter { lost: &lost };
        let full: &mut [u8] = &mut [];
        writer.write_line(b"one\n", &mut *full);
        writer.write_line(b"two\n", &mut *full);
        let mut written = Vec::new();
        writer.write_line(b"three\n", &mut written);
        writer.write_line(b"four\n", &mut written);
        assert_eq!(written, b"2 lines of the log could not be written here\nthree\nfour\n");
    }
}
