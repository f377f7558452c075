//! Detects the dialect of a CSV file from its first block.

use std::iter::successors;

use super::header::{self, Row};
use super::sample::Sample;
use super::{Dialect, is_empty_row};
use crate::tables::format::Format;
use crate::tables::notices::excerpt;
use crate::tables::options::Options;
use crate::tables::request::Request;
use crate::tables::text::source::{Fault, Lines, Step, next_line};
use crate::tables::text::values::Spelling;

/// What the start of a file shows.
#[derive(Default)]
pub(in crate::tables::text) struct Head {
    pub(super) dialect: Dialect,
    pub(super) names: Vec<String>,
    pub(super) assumptions: Vec<String>,
}

/// Consumes everything before the first row of data. Has no result for a file without records.
pub(in crate::tables::text) fn detect(
    text: &str,
    is_at_end: bool,
    url: &str,
    request: &Request,
    spelling: &Spelling,
) -> Step<Head> {
    let options = &request.options;
    refuse_other_format(text, options)?;
    let Some((start, announced)) = preamble(text, options) else {
        return Ok((if is_at_end { text.len() } else { 0 }, None));
    };
    let (sample, mut assumptions) = (Sample { text: &text[start..], is_at_end }, Vec::new());
    let delimiter = options.delimiter.or(announced.map(Some));
    let syntax = sample.syntax(delimiter, url, options, spelling, &mut assumptions);
    let (rows, fault) = sample.rows(syntax);
    let fault = fault.map(|fault| Fault { at: start + fault.at, ..fault });
    // Two records tell a header from data. A fault among them is reported now, later ones by the survey.
    match (rows.len(), fault) {
        (..2, Some(fault)) => return Err(fault),
        (..2, None) if !is_at_end => return Ok((0, None)),
        (0, None) => return Ok((text.len(), None)),
        _ => {}
    }
    let title =
        if options.skip.is_some() { 0 } else { header::title_rows(&rows, options, spelling) };
    let mut lines = Lines::default();
    lines.add(&text.as_bytes()[..start + rows[title].start]);
    if title > 0 {
        let title = excerpt(rows[0].cells.iter().find(|it| !it.is_empty()).map_or("", |it| it));
        assumptions.push(format!("'{title}' is above the table, assumed skip => {}", lines.ended));
    }
    let rows = &rows[title..];
    let has_header = options.header.unwrap_or_else(|| {
        let (has_header, is_certain) = header::has_header(rows, request, spelling);
        let what = if has_header { "names" } else { "data" };
        let line = lines.ended + 1;
        let guess = format!("line {line} looks like {what}, assumed header => {has_header}");
        assumptions.extend((!is_certain).then_some(guess));
        has_header
    });
    let (columns, fields) = width(rows, has_header, options);
    let header = if has_header { rows[0].cells.as_slice() } else { &[] };
    let names = header::names(header, columns, &mut assumptions);
    let skips_empty_rows = options.skip_empty_rows.unwrap_or(false);
    let dialect = Dialect { syntax, has_header, columns, fields, skips_empty_rows };
    let data = if has_header { rows[0].end } else { rows[0].start };
    Ok((start + data, Some(Head { dialect, names, assumptions })))
}

fn refuse_other_format(text: &str, options: &Options) -> Result<(), Fault> {
    let start = text.trim_start().as_bytes();
    let begins = |tag: &&str| {
        start.get(..tag.len()).is_some_and(|it| it.eq_ignore_ascii_case(tag.as_bytes()))
    };
    if options.delimiter.is_some() {
        Ok(())
    } else if Format::of_text(text) == Format::Json {
        Err(Fault::new(0, format!("this is JSON: use {}", Format::Json.reader())))
    } else if ["<!doctype", "<html", "<?xml", "<table"].iter().any(begins) {
        Err(Fault::new(0, "this is HTML or XML: export the table as CSV"))
    } else {
        Ok(())
    }
}

/// Returns the offset after the skipped lines and Excel's line `sep=;`, and the delimiter of that line.
fn preamble(text: &str, options: &Options) -> Option<(usize, Option<u8>)> {
    let bytes = text.as_bytes();
    let first = text[..next_line(bytes, 0).unwrap_or(text.len())].trim_end_matches(['\r', '\n']);
    let announced = match first.trim_matches('"').as_bytes().split_at_checked(4) {
        Some((key, [delimiter, padding @ ..])) if key.eq_ignore_ascii_case(b"sep=") => {
            Some(*delimiter).filter(|it| it.is_ascii() && padding.iter().all(|byte| byte == it))
        }
        _ => None,
    };
    let lines = options.skip.unwrap_or(0).max(usize::from(announced.is_some()));
    Some((successors(Some(0), |&at| next_line(bytes, at)).nth(lines)?, announced))
}

/// Returns [`Dialect::columns`] and [`Dialect::fields`].
fn width(rows: &[Row<'_>], has_header: bool, options: &Options) -> (usize, usize) {
    let first = &rows[0];
    if !has_header {
        let widest = rows.iter().map(|row| row.cells.len()).max().filter(|_| options.null_padding);
        let fields = widest.unwrap_or(first.cells.len());
        return (fields, fields);
    }
    let within = rows.iter().filter(|row| row.cells.len() <= first.cells.len());
    let columns = within.map(Row::used).max().unwrap_or(0).max(1);
    // Rows may end with a delimiter that the header lacks, but only if all do: in one row, it is a delimiter within a value.
    let below = || rows[1..].iter().filter(|row| !is_empty_row(&row.cells));
    let padded = below().map(|row| row.cells.len()).min();
    let padded = padded.filter(|_| below().all(|row| row.used() <= columns));
    (columns, first.cells.len().max(padded.unwrap_or(0)))
}
