//! Prints the results of commands: text or tables for people, JSON for programs.

use crate::problem::Problem;
use clap::ValueEnum;
use serde_json::Value;
use std::fmt::Alignment;
use std::io::{ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use unicode_width::UnicodeWidthStr;

/// See [`is_for_terminal`]. Like standard output itself, this belongs to the whole process.
static IS_FOR_TERMINAL: AtomicBool = AtomicBool::new(false);

/// Lets the output adapt if it goes to a terminal. The program calls this if its command line selects no format.
pub fn adapt_to_terminal() {
    IS_FOR_TERMINAL.store(std::io::stdout().is_terminal(), Ordering::Relaxed);
}

/// Whether a person reads the output: it goes to a terminal, and `--output` is not given. Only such output may differ
/// from what scripts rely on.
pub fn is_for_terminal() -> bool {
    IS_FOR_TERMINAL.load(Ordering::Relaxed)
}

/// Output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// Only the requested data. Without this flag, a terminal also gets headings.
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
    /// For `table`: the rows, with a cell for each heading.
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
            Format::Plain if is_for_terminal() => {
                self.plain_with_headings().unwrap_or_else(|| self.plain.clone())
            }
            Format::Plain | Format::Csv => self.plain.clone(),
            Format::Table => table(&self.columns, &self.rows).into_bytes(),
            Format::Json if self.json.is_null() => Vec::new(),
            Format::Json => format!("{}\n", self.json).into_bytes(),
        }
    }

    /// Shows the table on a terminal. Use it if the plain form is a bare number or id: rows with tabs get headings anyway.
    #[must_use]
    pub fn labelled(mut self) -> Self {
        if is_for_terminal() && !self.plain.is_empty() {
            self.plain = self.render(Format::Table);
        }
        self
    }

    /// If the plain form ends with the rows, separated by tabs, returns it with the table in their place.
    fn plain_with_headings(&self) -> Option<Vec<u8>> {
        let lines: Vec<_> = str::from_utf8(&self.plain).ok()?.split_inclusive('\n').collect();
        let (before, last) = lines.split_at(lines.len().checked_sub(self.rows.len())?);
        let has_rows = last.iter().zip(&self.rows).all(|(line, row)| is_line_of(line, row));
        (has_rows && !last.is_empty())
            .then(|| (before.concat() + &table(&self.columns, &self.rows)).into_bytes())
    }
}

/// Whether a line has the cells of a row, separated by tabs. The last cell may differ, because a table may shorten it.
fn is_line_of(line: &str, row: &[String]) -> bool {
    let Some((_, leading)) = row.split_last() else { return false };
    let cells = line.trim_end_matches('\n').split('\t');
    !leading.is_empty() && line.contains('\t') && cells.take(leading.len()).eq(leading)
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

/// Aligns rows below their headings. A row may lack its last cells.
pub fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    if columns.is_empty() {
        return String::new();
    }
    let width = |index: usize| {
        let cells = rows.iter().filter_map(|row| row.get(index)).map(|cell| cell.width());
        cells.chain([columns[index].width()]).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let headings = columns.iter().map(|heading| heading.to_uppercase()).collect();
    let lines = std::iter::once(&headings).chain(rows).map(|cells: &Vec<String>| {
        let padded =
            cells.iter().zip(&widths).map(|(cell, width)| pad(cell, *width, Alignment::Left));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    });
    lines.collect()
}

/// Adds spaces until a text takes `width` columns of a terminal, where a Chinese character takes two and an accent none.
pub fn pad(text: &str, width: usize, alignment: Alignment) -> String {
    let spaces = width.saturating_sub(text.width());
    let before = match alignment {
        Alignment::Left => 0,
        Alignment::Center => spaces / 2,
        Alignment::Right => spaces,
    };
    [&" ".repeat(before), text, &" ".repeat(spaces - before)].concat()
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
        assert_eq!(table(&["key", "value"], &[vec!["a".into()]]), "KEY  VALUE\na\n");
    }

    #[test]
    fn wide_characters_and_accents_keep_the_columns_aligned() {
        let rows = ["北京", "e\u{301}"].map(|key| vec![key.to_owned(), "1".to_owned()]);
        assert_eq!(table(&["k", "v"], &rows), "K     V\n北京  1\ne\u{301}     1\n");
    }

    #[test]
    fn only_rows_get_headings() {
        let shown = |plain: &str| {
            let report = Report {
                plain: plain.into(),
                columns: vec!["a", "b", "c"],
                rows: vec![vec!["1".into(), "2".into(), "3".into()]],
                ..Report::default()
            };
            report.plain_with_headings().map(|bytes| String::from_utf8(bytes).unwrap())
        };
        assert_eq!(shown("1\t2\t3\n").unwrap(), "A  B  C\n1  2  3\n");
        assert_eq!(shown("failed\n1\t2\t3\n").unwrap(), "failed\nA  B  C\n1  2  3\n");
        for other in ["", "1\n", "1\tvalue\n", "a: 1, b: 2, c: 3\n"] {
            assert_eq!(shown(other), None, "{other}");
        }
    }
}
