//! Divides a large file into ranges of whole records.
//!
//! Only a parser that comes from the start knows whether a line break is within quotes. So the leader takes a line from which a
//! whole window of text parses without any irregularity. The reader of the range before it then confirms the choice, by
//! induction from the first range: it fails if its last record is not complete.

use std::ops::Range;

use futures::TryStreamExt;

use super::inspect::{Form, Inspected};
use super::source::{ReadFile, next_line};
use super::{csv, json};
use crate::error::Error;
use crate::tables::limits::WINDOW_BYTES;
use crate::tables::options::Options;

/// The lines of a window that are tried. If none begins a record, the two ranges stay one.
const CANDIDATES_MAX: usize = 100;

/// Returns ranges of about `split_bytes`. `None` stands for the whole file.
pub(super) async fn ranges(
    storage: &impl ReadFile,
    inspected: &Inspected,
    options: &Options,
    split_bytes: u64,
) -> Result<Vec<Option<Range<u64>>>, Error> {
    let Inspected { file, layout, .. } = inspected;
    let count = (file.size + split_bytes / 2) / split_bytes.max(1);
    if count < 2 || !inspected.is_splittable || options.whole_files || options.terminator.is_some()
    {
        return Ok(vec![None]);
    }
    let mut starts = vec![layout.start];
    for near in (1..count).map(|step| step * (file.size / count)) {
        if starts.last().is_some_and(|&last| near > last) {
            let pieces = storage.read(file, near..near + WINDOW_BYTES as u64);
            let window = pieces.map_ok(Vec::from).try_concat().await?;
            starts.extend(record_start(&window, &layout.form, options).map(|at| near + at as u64));
        }
    }
    let ends = starts.iter().skip(1).chain([&file.size]);
    Ok(starts.iter().zip(ends).map(|(&start, &end)| Some(start..end)).collect())
}

fn record_start(window: &[u8], form: &Form, options: &Options) -> Option<usize> {
    let lines = std::iter::successors(next_line(window, 0), |&at| next_line(window, at));
    lines.take(CANDIDATES_MAX).find(|&at| {
        let text = window[at..].utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let regular = match form {
            Form::Csv(dialect) => csv::regular_bytes(text, dialect, options),
            Form::Json => json::regular_bytes(text),
        };
        // A closing quote that is taken for an opening one swallows the rest of the window.
        regular.is_some_and(|bytes| bytes > text.len() / 2)
    })
}
