//! The records of a JSON file: objects one after the other, or in an array.

mod columns;

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::inspect::{self, Column, Form, SURVEY_ROWS, too_many_columns};
use super::read::{Rows, Wanted};
use super::shape::{Members, Shape};
use super::source::{Fault, Step};
use super::values::{Kind, Notation, Spelling};
use crate::tables::limits::{COLUMNS_MAX, NESTING_MAX, STRUCT_FIELDS_MAX};
use crate::tables::notices::excerpt;
use crate::tables::request::Request;

/// The members of an object, with their values as text: no digit of a number is lost.
struct Object<'t>(Vec<(Text<'t>, &'t RawValue)>);

/// A string, which is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'t>(#[serde(borrow)] Cow<'t, str>);

impl<'t> Deserialize<'t> for Object<'t> {
    fn deserialize<D: Deserializer<'t>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Object(Vec::new()))
    }
}

impl<'t> Visitor<'t> for Object<'t> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'t>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// Where a reader is between two records.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Framing {
    #[default]
    OutsideArray,
    AfterBracket,
    AfterItem,
    AfterComma,
}

struct Records<'t, 'f> {
    text: &'t str,
    is_at_end: bool,
    consumed: usize,
    framing: &'f mut Framing,
    /// Whether a line that is not an object is skipped. Within an array, nothing shows where the next item begins.
    skips_bad_lines: bool,
}

impl<'t> Records<'t, '_> {
    /// Returns the next object and its offset.
    fn next(&mut self) -> Result<Option<(usize, Object<'t>)>, Fault> {
        loop {
            match self.next_valid() {
                Err(_) if self.skips_bad_lines && *self.framing == Framing::OutsideArray => {
                    match self.text[self.consumed..].find(['\n', '\r']) {
                        Some(end) => self.consumed += end,
                        None if self.is_at_end => self.consumed = self.text.len(),
                        None => return Ok(None),
                    }
                }
                other => return other,
            }
        }
    }

    fn next_valid(&mut self) -> Result<Option<(usize, Object<'t>)>, Fault> {
        use Framing::{AfterBracket, AfterComma, AfterItem, OutsideArray};
        loop {
            let rest =
                self.text[self.consumed..].trim_start_matches([' ', '\t', '\n', '\r', '\u{feff}']);
            self.consumed = self.text.len() - rest.len();
            *self.framing = match (*self.framing, rest.bytes().next()) {
                (framing, None) if framing == OutsideArray || !self.is_at_end => return Ok(None),
                (_, None) => return Err(cut_off(self.consumed)),
                (OutsideArray | AfterBracket | AfterComma, Some(b'{')) => return self.object(),
                (OutsideArray, Some(b'[')) if !self.skips_bad_lines || begins_records(rest) => {
                    AfterBracket
                }
                (AfterBracket | AfterItem, Some(b']')) => OutsideArray,
                (AfterItem, Some(b',')) => AfterComma,
                (framing, Some(_)) => {
                    let expected = if framing == AfterItem { ", or ]" } else { "an object {...}" };
                    let found = excerpt(rest.lines().next().unwrap_or_default());
                    let cause = format!("expected {expected} of JSON, but found '{found}'");
                    return Err(Fault::new(self.consumed, cause + self.advice()));
                }
            };
            self.consumed += 1;
        }
    }

    fn object(&mut self) -> Result<Option<(usize, Object<'t>)>, Fault> {
        let (start, rest) = (self.consumed, &self.text[self.consumed..]);
        let mut objects = serde_json::Deserializer::from_str(rest).into_iter();
        match objects.next().expect("the text begins with a brace") {
            Ok(object) => {
                self.consumed += objects.byte_offset();
                if *self.framing != Framing::OutsideArray {
                    *self.framing = Framing::AfterItem;
                }
                Ok(Some((start, object)))
            }
            Err(error) => {
                let lines = rest.split_inclusive('\n').take(error.line().saturating_sub(1));
                let at = lines.map(str::len).sum::<usize>() + error.column();
                // serde_json calls a number that the text cuts off invalid, not incomplete.
                match (error.is_eof() || at >= rest.len(), self.is_at_end) {
                    (true, false) => Ok(None),
                    (true, true) if error.is_eof() => Err(cut_off(start)),
                    _ => Err(self.invalid(&error, at.saturating_sub(1).min(rest.len()))),
                }
            }
        }
    }

    /// `at` is relative to the object.
    fn invalid(&self, error: &serde_json::Error, at: usize) -> Fault {
        let rest = &self.text[self.consumed..];
        // A line that lacks its end is noticed only where the next one begins.
        let is_at_next =
            rest.as_bytes()[..at].ends_with(b"\n") && rest.as_bytes().get(at) == Some(&b'{');
        let at = rest.floor_char_boundary(if is_at_next { at - 1 } else { at });
        let message = error.to_string();
        let message = message.split(" at line ").next().unwrap_or_default();
        let line = rest[..at].rsplit('\n').next().unwrap_or_default();
        let before = &line[line.floor_char_boundary(line.len().saturating_sub(30))..];
        let cause = format!("invalid JSON after '{}': {message}{}", excerpt(before), self.advice());
        Fault::new(self.consumed + at, cause)
    }

    fn advice(&self) -> &'static str {
        match self.framing {
            Framing::OutsideArray => " (ignore_errors => true skips such lines)",
            _ => "",
        }
    }
}

/// Whether a bracket opens an array of objects, and not a line of a log such as `[warn] ...`.
fn begins_records(text: &str) -> bool {
    text[1..].trim_start().starts_with(['{', ']'])
}

fn cut_off(at: usize) -> Fault {
    Fault::unfinished(at, "the file ends within a JSON value: was it written completely?")
}

pub(super) fn batch(
    text: &str,
    is_at_end: bool,
    framing: &mut Framing,
    wanted: &Wanted,
) -> Step<Rows> {
    let skips_bad_lines = wanted.reading.options.ignore_errors;
    let mut records = Records { text, is_at_end, consumed: 0, framing, skips_bad_lines };
    let (mut objects, mut starts) = (Vec::new(), Vec::new());
    while starts.len() < wanted.rows_max(0)
        && let Some((start, object)) = records.next()?
    {
        objects.push(Some(object));
        starts.push(start);
    }
    if starts.is_empty() {
        return Ok((records.consumed, None));
    }
    let columns = columns::of_records(&objects, &starts, wanted)?;
    Ok((records.consumed, Some(Rows { count: starts.len(), columns })))
}

/// Returns the length of the complete records of a text, if it has nothing else.
pub(super) fn regular_bytes(text: &str) -> Option<usize> {
    let framing = &mut Framing::OutsideArray;
    let mut records =
        Records { text, is_at_end: false, consumed: 0, framing, skips_bad_lines: false };
    while records.next().ok()?.is_some() {}
    text.starts_with('{').then_some(records.consumed)
}

pub(super) struct Survey<'a> {
    request: &'a Request,
    spelling: &'a Spelling,
    framing: Framing,
    members: Members,
}

impl<'a> Survey<'a> {
    pub(super) fn new(request: &'a Request, spelling: &'a Spelling) -> Self {
        Self { request, spelling, framing: Framing::default(), members: Members::default() }
    }
}

impl inspect::Survey for Survey<'_> {
    fn add(&mut self, text: &str, is_at_end: bool) -> Step<u64> {
        let (framing, skips_bad_lines) = (&mut self.framing, self.request.options.ignore_errors);
        let mut records = Records { text, is_at_end, consumed: 0, framing, skips_bad_lines };
        let mut rows = 0;
        while rows < SURVEY_ROWS
            && let Some((start, object)) = records.next()?
        {
            rows += 1;
            if self.request.columns.is_none() {
                add_members(&mut self.members, &object, self.spelling, 0);
            }
            if self.members.len() > COLUMNS_MAX {
                return Err(Fault::new(start, too_many_columns()));
            }
        }
        Ok((records.consumed, (rows > 0).then_some(rows)))
    }

    fn conclude(self: Box<Self>, _: &mut Vec<String>) -> (Form, Vec<Column>) {
        let column = |(name, shape): &(String, Shape)| Column {
            name: name.clone(),
            shape: shape.clone(),
            notation: Notation::Plain,
            remark: remark(shape),
        };
        (Form::Json, self.members.iter().map(column).collect())
    }
}

/// Why a column, or a field of it, is text.
fn remark(shape: &Shape) -> Option<String> {
    if let Shape::Mixed = shape {
        return Some(
            "is text, because its values have no common type (the json_get functions read them)"
                .to_owned(),
        );
    }
    let path = shape.path_to_times_in_text()?;
    let subject = if path.is_empty() {
        "is text".to_owned()
    } else {
        format!("has text in {}", excerpt(&path))
    };
    Some(format!(
        "{subject}, because only some of its values are times (TRY_CAST makes the others NULL)"
    ))
}

fn add_members(members: &mut Members, object: &Object<'_>, spelling: &Spelling, depth: usize) {
    for (name, value) in &object.0 {
        add_value(members.entry(&name.0), value.get(), spelling, depth);
    }
}

/// Widens a shape so that it holds a valid JSON value.
fn add_value(shape: &mut Shape, json: &str, spelling: &Spelling, depth: usize) {
    let kind = match json.bytes().next() {
        Some(b'{' | b'[') => return add_nested(shape, json, spelling, depth + 1),
        Some(b'n') => Kind::Empty,
        Some(b't' | b'f') => Kind::Boolean,
        Some(b'"') => return shape.join(&shape_of_string(json, spelling)),
        _ => Kind::of_number(json).unwrap_or(Kind::Text),
    };
    shape.join(&Shape::Scalar(kind));
}

/// A string is a time or text. Digits in quotes were meant as text.
fn shape_of_string(json: &str, spelling: &Spelling) -> Shape {
    let Ok(Text(text)) = serde_json::from_str(json) else { return Shape::Scalar(Kind::Text) };
    if text.is_empty() {
        return Shape::Blank;
    }
    Shape::Scalar(Kind::of_time(&spelling.iso_time(&text)).unwrap_or(Kind::Text))
}

fn add_nested(shape: &mut Shape, json: &str, spelling: &Spelling, depth: usize) {
    let is_list = json.starts_with('[');
    shape.join(&match is_list {
        _ if depth > NESTING_MAX => Shape::Mixed,
        true => Shape::List(Box::default()),
        false => Shape::Object(Members::default()),
    });
    match shape {
        Shape::List(items) => {
            for item in serde_json::from_str::<Vec<&RawValue>>(json).unwrap_or_default() {
                add_value(items, item.get(), spelling, depth);
            }
        }
        Shape::Object(members) => {
            let added =
                serde_json::from_str(json).map(|it| add_members(members, &it, spelling, depth));
            if added.is_err() || members.len() > STRUCT_FIELDS_MAX {
                *shape = Shape::Mixed;
            }
        }
        Shape::Scalar(_) | Shape::Blank | Shape::TimesAndText | Shape::Mixed => {}
    }
}
