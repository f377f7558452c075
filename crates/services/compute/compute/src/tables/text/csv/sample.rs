//! Finds the delimiter and the quotes of CSV by trying them on a sample.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::successors;

use super::header::{self, Row};
use super::is_empty_row;
use super::records::{Records, Syntax};
use crate::tables::format::extension;
use crate::tables::limits::{TITLE_ROWS_MAX, WINDOW_BYTES};
use crate::tables::options::Options;
use crate::tables::text::source::{Fault, Lines, next_line};
use crate::tables::text::values::Spelling;

/// In the order in which they win a tie: values have commas far more often than tabs. Hive uses the byte 1.
const DELIMITERS: [u8; 5] = [1, b'\t', b';', b',', b'|'];

/// The records that decide the header and the width.
const HEAD_ROWS: usize = TITLE_ROWS_MAX + 100;

#[derive(Clone, Copy)]
pub(super) struct Sample<'t> {
    pub(super) text: &'t str,
    pub(super) is_at_end: bool,
}

/// How well a syntax fits a text.
#[derive(Default)]
struct Trial {
    /// By the number of fields.
    widths: BTreeMap<usize, Width>,
    /// The length of the records before the end or a fault.
    bytes: usize,
    first_width: usize,
    quoted_fields: usize,
    has_fault: bool,
}

/// The records with one number of fields.
struct Width {
    start: usize,
    bytes: usize,
    records: usize,
}

impl Trial {
    /// The records of the most common width above one.
    fn table(&self) -> Option<&Width> {
        self.widths.range(2..).map(|(_, width)| width).max_by_key(|width| width.bytes)
    }

    /// The bytes of the table, less those of other records within it. Records above it may be a title.
    fn score(&self) -> i64 {
        self.table().map_or(0, |table| 2 * table.bytes as i64 - (self.bytes - table.start) as i64)
    }

    fn records(&self) -> usize {
        self.widths.values().map(|width| width.records).sum()
    }

    /// Whether the delimiter divides the first line, or most of the text.
    fn is_plausible(&self, text: &str) -> bool {
        let is_most = |it: &Width| it.bytes * 2 > text.len() || it.records * 2 > self.records();
        self.first_width > 1 || self.table().is_some_and(is_most)
    }
}

impl<'t> Sample<'t> {
    /// `delimiter` is known if an option or the line `sep=` gives it.
    pub(super) fn syntax(
        self,
        delimiter: Option<Option<u8>>,
        url: &str,
        options: &Options,
        spelling: &Spelling,
        assumptions: &mut Vec<String>,
    ) -> Syntax {
        let usual = |delimiter| Syntax {
            delimiter,
            quote: options.quote.unwrap_or(Some(b'"')),
            escape: options.escape.flatten(),
            comment: options.comment,
            terminator: options.terminator,
            trims: options.trim.unwrap_or(false),
        };
        let named = match extension(url).as_deref() {
            Some("tsv") => b'\t',
            Some("psv") => b'|',
            _ => b',',
        };
        let plain = usual(delimiter.unwrap_or_else(|| {
            let candidates = DELIMITERS.map(|delimiter| usual(Some(delimiter)));
            let found = self.window().delimiter(&candidates, options, spelling);
            let (chosen, has_rival) = found.unwrap_or((usual(Some(named)), false));
            if chosen.delimiter != Some(named) || has_rival {
                assumptions.push(format!("assumed delimiter => '{}'", chosen.shown_delimiter()));
            } else if found.is_none()
                && self.text.lines().take(HEAD_ROWS).all(|it| it.contains([' ', ':']))
            {
                assumptions.push(
                    "found no delimiter, so each line is one value (see the option delimiter)"
                        .to_owned(),
                );
            }
            chosen.delimiter
        }));
        let (mut syntax, _) = self.quoting(plain, options);
        if syntax.quote != plain.quote {
            let quote = if syntax.quote.is_some() { "''" } else { "" };
            assumptions.push(format!("assumed quote => '{quote}'"));
        } else if syntax.escape != plain.escape {
            assumptions.push(r"assumed escape => '\'".to_owned());
        }
        if options.trim.is_none() && self.is_spaced(syntax) {
            syntax.trims = true;
            assumptions.push("a space follows each delimiter, assumed trim => true".to_owned());
        }
        syntax
    }

    /// The start of the sample, with enough lines even if they are long.
    fn window(self) -> Self {
        let mut lines = successors(Some(0), |&at| next_line(self.text.as_bytes(), at)).enumerate();
        match lines.find(|&(line, at)| line > TITLE_ROWS_MAX && at > WINDOW_BYTES) {
            Some((_, end)) => Self { text: &self.text[..end], is_at_end: false },
            None => self,
        }
    }

    /// Returns the candidate that gives the most text the same width, and whether another divides the first line too.
    fn delimiter(
        self,
        candidates: &[Syntax],
        options: &Options,
        spelling: &Spelling,
    ) -> Option<(Syntax, bool)> {
        let occurs =
            |it: &&Syntax| it.delimiter.is_some_and(|it| self.text.contains(char::from(it)));
        let mut trials: Vec<_> = (candidates.iter().filter(occurs))
            .map(|&candidate| (candidate, self.quoting(candidate, options).1))
            .filter(|(_, trial)| trial.is_plausible(self.text))
            .collect();
        let has_rival = trials.iter().filter(|(_, trial)| trial.first_width > 1).count() > 1;
        let best = trials.iter().map(|(_, trial)| trial.score()).max()?;
        trials.retain(|(_, trial)| trial.score() == best);
        let typed = |syntax: Syntax| {
            let rows = self.rows(syntax).0;
            let cells = || rows.iter().flat_map(|row| &row.cells);
            cells().filter(|it| header::is_value(it, spelling)).count() * 100
                / cells().count().max(1)
        };
        let (chosen, _) = trials.iter().rev().max_by_key(|(syntax, _)| typed(*syntax))?;
        Some((*chosen, has_rival))
    }

    /// Returns the usual quoting, unless the text contradicts it and fits another.
    fn quoting(self, usual: Syntax, options: &Options) -> (Syntax, Trial) {
        let trial = self.trial(usual);
        let other = |syntax: Syntax, is_possible: bool| {
            is_possible.then(|| (syntax, self.trial(syntax))).filter(|(_, it)| !it.has_fault)
        };
        let is_open = options.quote.is_none();
        let may_be_escaped =
            trial.has_fault && options.escape.is_none() && self.text.contains("\\\"");
        let escaped = || other(Syntax { escape: Some(b'\\'), ..usual }, may_be_escaped);
        // Values between tabs are often written as they are, with any quotes that they have.
        let has_tabs = matches!(usual.delimiter, Some(b'\t' | 1));
        let unquoted = || {
            let is_possible = is_open && has_tabs && self.text.contains('"');
            other(Syntax { quote: None, ..usual }, is_possible).filter(|(_, it)| {
                it.widths.len() == 1 && (trial.has_fault || it.records() > trial.records())
            })
        };
        let single = || {
            let is_possible = is_open && trial.quoted_fields == 0 && self.text.contains('\'');
            other(Syntax { quote: Some(b'\''), ..usual }, is_possible).filter(|(_, it)| {
                let is_common = it.quoted_fields + 1 >= it.records().max(3);
                it.score() > trial.score() || it.score() == trial.score() && is_common
            })
        };
        let found = escaped().or_else(unquoted).or_else(single);
        found.unwrap_or((usual, trial))
    }

    fn trial(self, syntax: Syntax) -> Trial {
        let mut records = Records::new(self.text, self.is_at_end, syntax);
        let (mut trial, mut cells) = (Trial::default(), Vec::new());
        while let Ok(Some(_)) = records.next(&mut cells).inspect_err(|_| trial.has_fault = true) {
            if trial.widths.is_empty() {
                trial.first_width = cells.len();
            }
            let new = Width { start: trial.bytes, bytes: 0, records: 0 };
            let width = trial.widths.entry(cells.len()).or_insert(new);
            width.bytes += records.consumed() - trial.bytes;
            width.records += 1;
            trial.bytes = records.consumed();
            cells.clear();
        }
        Trial { quoted_fields: records.quoted_fields, ..trial }
    }

    /// Returns the first records, from the first that has a value, and the fault that ended them.
    pub(super) fn rows(self, syntax: Syntax) -> (Vec<Row<'t>>, Option<Fault>) {
        let (mut records, mut rows) = (Records::new(self.text, self.is_at_end, syntax), Vec::new());
        while rows.len() < HEAD_ROWS {
            let mut cells: Vec<Cow<'t, str>> = Vec::new();
            match records.next(&mut cells) {
                Ok(Some(_)) if rows.is_empty() && is_empty_row(&cells) => {}
                Ok(Some(start)) => {
                    let above = rows.last().map(|above: &Row<'_>| {
                        let mut lines = Lines::default();
                        lines.add(&self.text.as_bytes()[above.end - 1..start]);
                        lines.ended > 1 || is_empty_row(&above.cells)
                    });
                    let is_after_gap = above.unwrap_or(false);
                    rows.push(Row { start, end: records.consumed(), is_after_gap, cells });
                }
                end => return (rows, end.err()),
            }
        }
        (rows, None)
    }

    /// Whether each field after the first of a row begins with a space, in the header too.
    fn is_spaced(self, syntax: Syntax) -> bool {
        let rows = self.rows(syntax).0;
        let Some(delimiter) = syntax.delimiter.map(char::from) else { return false };
        let spaced = format!("{delimiter} ");
        let is_spaced = |row: &Row<'_>| {
            let line = self.text[row.start..row.end].trim_end();
            line.matches(&spaced).count() + usize::from(line.ends_with(delimiter))
                >= row.cells.len() - 1
        };
        rows.iter().any(|row| row.used() > 1) && rows.iter().all(is_spaced)
    }
}
