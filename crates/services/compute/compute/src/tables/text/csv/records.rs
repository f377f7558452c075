//! Splits text into records and fields.
//!
//! `csv-core` finds the ends of fields and removes quotes. It accepts any input, so this module checks the quotes.

use std::borrow::Cow;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};
use serde::{Deserialize, Serialize};

use crate::tables::limits::COLUMNS_MAX;
use crate::tables::notices::excerpt;
use crate::tables::text::source::Fault;

/// A byte that UTF-8 never has.
const NO_DELIMITER: u8 = 0xff;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Syntax {
    pub(super) delimiter: Option<u8>,
    pub(super) quote: Option<u8>,
    /// Within quotes. Two quotes always stand for one.
    pub(super) escape: Option<u8>,
    pub(super) comment: Option<u8>,
    /// `None` for LF, CRLF and CR.
    pub(super) terminator: Option<u8>,
    /// Whether spaces around fields without quotes are dropped.
    pub(super) trims: bool,
}

impl Syntax {
    /// The delimiter as an option spells it.
    pub(super) fn shown_delimiter(&self) -> String {
        match self.delimiter {
            None => String::new(),
            Some(b'\t') => r"\t".to_owned(),
            Some(code) if code.is_ascii_control() => code.to_string(),
            Some(byte) => char::from(byte).to_string(),
        }
    }

    fn ends_line(&self, byte: u8) -> bool {
        self.terminator.map_or(matches!(byte, b'\n' | b'\r'), |terminator| byte == terminator)
    }

    fn is_space(&self, byte: u8) -> bool {
        matches!(byte, b' ' | b'\t') && Some(byte) != self.delimiter
    }

    /// Whether each quote between the outer ones is escaped.
    fn is_escaped(&self, inner: &str) -> bool {
        let mut bytes = inner.bytes().map(Some);
        while let Some(byte) = bytes.next() {
            if byte == self.quote && bytes.next() != Some(self.quote)
                || byte != self.quote && byte == self.escape && bytes.next().is_none()
            {
                return false;
            }
        }
        true
    }
}

pub(super) struct Records<'t> {
    text: &'t str,
    is_at_end: bool,
    syntax: Syntax,
    reader: Reader,
    unquoted: Vec<u8>,
    consumed: usize,
    is_strict: bool,
    pub(super) quoted_fields: usize,
}

/// A field in the text.
struct Span {
    start: usize,
    end: usize,
    /// The length of its value in `unquoted`.
    unquoted: usize,
    ends_record: bool,
}

impl<'t> Records<'t> {
    pub(super) fn new(text: &'t str, is_at_end: bool, syntax: Syntax) -> Self {
        let mut reader = ReaderBuilder::new()
            .delimiter(syntax.delimiter.unwrap_or(NO_DELIMITER))
            .quoting(syntax.quote.is_some())
            .quote(syntax.quote.unwrap_or_default())
            .escape(syntax.escape.filter(|_| syntax.escape != syntax.quote))
            .terminator(syntax.terminator.map_or(Terminator::CRLF, Terminator::Any))
            .build();
        let mut unquoted = vec![0; 1024];
        // An empty line first, or the reader would drop a byte order mark wherever a block begins with one.
        reader.read_field(&[syntax.terminator.unwrap_or(b'\n')], &mut unquoted);
        Self {
            text,
            is_at_end,
            syntax,
            reader,
            unquoted,
            consumed: 0,
            is_strict: false,
            quoted_fields: 0,
        }
    }

    /// Also refuses a quote within a field that does not begin with one, as in `5" disk`.
    pub(super) fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    /// The length of the complete records so far.
    pub(super) fn consumed(&self) -> usize {
        self.consumed
    }

    /// Appends the fields of the next record, and returns its offset. After `None` or an error, it must not be called again.
    pub(super) fn next(&mut self, cells: &mut Vec<Cow<'t, str>>) -> Result<Option<usize>, Fault> {
        let Some(start) = self.skip_empty_lines() else { return Ok(None) };
        let (before, mut at) = (cells.len(), start);
        while let Some(span) = self.find_field(at) {
            cells.push(self.value(&span)?);
            at = self.text.len().min(span.end + 1);
            if span.ends_record {
                self.consumed = at;
                return Ok(Some(start));
            }
            if cells.len() - before >= COLUMNS_MAX {
                let cause =
                    format!("the row has more than {COLUMNS_MAX} fields, which is the limit");
                return Err(Fault::new(start, cause));
            }
        }
        cells.truncate(before);
        Ok(None)
    }

    /// Also skips comments and lines of spaces. Returns the start of a record.
    fn skip_empty_lines(&mut self) -> Option<usize> {
        loop {
            let (syntax, rest) = (&self.syntax, &self.text.as_bytes()[self.consumed..]);
            let is_comment = Some(*rest.first()?) == syntax.comment;
            let stops = |&it: &u8| syntax.ends_line(it) || !is_comment && !syntax.is_space(it);
            match rest.iter().position(stops) {
                Some(at) if syntax.ends_line(rest[at]) => self.consumed += at + 1,
                Some(_) => return Some(self.consumed),
                None if self.is_at_end => self.consumed = self.text.len(),
                None => return None,
            }
        }
    }

    fn find_field(&mut self, at: usize) -> Option<Span> {
        let bytes = self.text.as_bytes();
        let visible = at + bytes[at..].iter().take_while(|&&it| self.syntax.is_space(it)).count();
        let start = if self.is_quote(visible) { visible } else { at };
        let (mut end, mut unquoted) = (start, 0);
        while end < bytes.len() || self.is_at_end {
            let (result, read, written) =
                self.reader.read_field(&bytes[end..], &mut self.unquoted[unquoted..]);
            (end, unquoted) = (end + read, unquoted + written);
            match result {
                ReadFieldResult::InputEmpty => {}
                ReadFieldResult::OutputFull => self.unquoted.resize(unquoted * 2, 0),
                ReadFieldResult::Field { record_end: ends_record } => {
                    return Some(Span { start, end: end - read.min(1), unquoted, ends_record });
                }
                ReadFieldResult::End => {
                    return Some(Span { start, end, unquoted, ends_record: true });
                }
            }
        }
        None
    }

    fn is_quote(&self, at: usize) -> bool {
        self.text.as_bytes().get(at).is_some_and(|&byte| Some(byte) == self.syntax.quote)
    }

    fn value(&mut self, span: &Span) -> Result<Cow<'t, str>, Fault> {
        let raw = &self.text[span.start..span.end];
        if !self.is_quote(span.start) {
            if self.is_strict && (span.start..span.end).any(|at| self.is_quote(at)) {
                return Err(self.stray_quote(span));
            }
            return Ok(if self.syntax.trims { raw.trim_matches([' ', '\t']) } else { raw }.into());
        }
        self.quoted_fields += 1;
        let spaces = raw.bytes().rev().take_while(|&it| self.syntax.is_space(it)).count();
        let last = span.end - spaces - 1;
        if last == span.start || !self.is_quote(last) {
            return Err(self.stray_quote(span));
        }
        let inner = &self.text[span.start + 1..last];
        if !self.syntax.is_escaped(inner) {
            return Err(self.stray_quote(span));
        }
        let value = &self.unquoted[..span.unquoted - spaces];
        if value.len() == inner.len() {
            return Ok(inner.into());
        }
        Ok(String::from_utf8_lossy(value).into_owned().into())
    }

    fn stray_quote(&self, span: &Span) -> Fault {
        let cause = format!(
            "the quote at the start of {} is not closed at the end of the value: quote => '' \
             reads quotes as text, and escape => '\\' accepts \\\" within quotes",
            excerpt(&self.text[span.start..span.end])
        );
        Fault { is_unfinished: span.end == self.text.len(), ..Fault::new(span.start, cause) }
    }
}
