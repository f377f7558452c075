//! Prints the results of commands: text or tables for people, JSON for programs.

use crate::problem::Problem;
use clap::ValueEnum;
use serde_json::Value;
use std::io::{ErrorKind, Write};
use std::process::ExitCode;

/// Output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// Only the requested data, for pipes.
    Plain,
    /// Columns with headings.
    Table,
    /// One JSON document; for `watch`, one per line.
    Json,
    /// Comma-separated values with a heading; `sql` only.
    Csv,
}

/// The result of a command.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Report {
    /// For `plain`: the bytes to print.
    pub plain: Vec<u8>,
    /// For `table`: the headings.
    pub columns: Vec<&'static str>,
    /// For `table`: the rows, each as long as the headings.
    pub rows: Vec<Vec<String>>,
    /// For `json`.
    pub json: Value,
    /// The answer is "no": exit code 1.
    pub negative: bool,
    /// Overrides the exit code.
    pub exit_code: Option<u8>,
}

impl Report {
    /// Prints the result to standard output. Returns the exit code.
    pub fn print(&self, format: Format) -> ExitCode {
        if let Err(problem) = deliver(&self.render(format)) {
            return problem.print(format);
        }
        let default = if self.negative { 1 } else { 0 };
        ExitCode::from(self.exit_code.unwrap_or(default))
    }

    /// Returns the bytes to print.
    pub fn render(&self, format: Format) -> Vec<u8> {
        match format {
            Format::Plain | Format::Csv => self.plain.clone(),
            Format::Table => table(&self.columns, &self.rows).into_bytes(),
            Format::Json if self.json.is_null() => Vec::new(),
            Format::Json => format!("{}\n", self.json).into_bytes(),
        }
    }
}

/// Writes to standard output and flushes it.
pub fn write(bytes: &[u8]) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes)?;
    out.flush()
}

/// Writes a result to standard output. Returns false if the reader has closed the pipe because it needs no more.
pub fn deliver(bytes: &[u8]) -> Result<bool, Problem> {
    match write(bytes) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Problem::Incomplete(format!("cannot write the output: {error}"))),
    }
}

/// Writes to standard output and ignores errors: work in progress, and its cleanup, must continue
/// after the reader has closed the pipe.
pub fn print_best_effort(text: &str) {
    let _ = write(text.as_bytes());
}

/// Aligns rows below their headings.
pub fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    if columns.is_empty() {
        return String::new();
    }
    let width = |index: usize| {
        let cells = rows.iter().map(|row| row[index].chars().count());
        cells.chain([columns[index].chars().count()]).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let headings = columns.iter().map(|heading| heading.to_uppercase()).collect();
    let lines = std::iter::once(&headings).chain(rows).map(|cells: &Vec<String>| {
        let padded = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows =
            vec![vec!["a".into(), "long value".into()], vec!["longer key".into(), "b".into()]];
        let expected = "KEY         VALUE\na           long value\nlonger key  b\n";
        assert_eq!(table(&["key", "value"], &rows), expected);
    }
}
