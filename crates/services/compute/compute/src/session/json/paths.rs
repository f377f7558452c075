//! Finds values in JSON: `->`, `#>`, `?`, `json_extract_path`, and the `json_get` functions.
//!
//! These skip over the text, and check only what they return. So they find nothing in a text that is no JSON.

use std::borrow::Cow;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;

use super::call::{Call, Documents, Paths, Texts, at, strictly};
use crate::error::Error;
use crate::json::Kind;
use crate::json::number::{Number, is_number};
use crate::json::scan::{self, Fault, unquoted};
use crate::json::value::normalized;

/// One argument behind the document.
enum Step {
    Key(Texts),
    Index(Int64Array),
    /// An index for which a scalar is an array of itself, as for `->` of `jsonb`.
    IndexOfJsonb(Int64Array),
    /// Keys, which in an array are indexes.
    Path(Vec<Texts>),
    Lists(Paths),
}

/// How a function reads the arguments behind the document.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Operators,
    /// They are one path.
    Extract,
    /// Those of the `json_get` functions.
    Lookup,
}

struct Finder {
    documents: Documents,
    steps: Vec<Step>,
    /// The type whose rules apply.
    kind: Kind,
}

impl Finder {
    fn new(call: &Call, syntax: Syntax) -> Result<Self> {
        let documents = call.documents(0)?;
        let kind = match syntax {
            Syntax::Extract => call.kind,
            Syntax::Operators | Syntax::Lookup => documents.kind.unwrap_or(Kind::Jsonb),
        };
        let step = |values: &ArrayRef| {
            if values.data_type().is_list() {
                return Paths::of(values).map(Step::Lists);
            } else if !values.data_type().is_integer() {
                return Texts::of(values).map(Step::Key);
            }
            let indexes = strictly(values, &DataType::Int64)?.as_primitive().clone();
            Ok(match (syntax, kind) {
                (Syntax::Operators, Kind::Jsonb) => Step::IndexOfJsonb(indexes),
                _ => Step::Index(indexes),
            })
        };
        let arguments = call.arguments[1..].iter();
        let steps = match syntax {
            Syntax::Extract => vec![Step::Path(arguments.map(Texts::of).collect::<Result<_>>()?)],
            Syntax::Operators | Syntax::Lookup => arguments.map(step).collect::<Result<_>>()?,
        };
        Ok(Self { documents, steps, kind })
    }

    /// The text of the value at the end of the steps, as it is written.
    fn find(&self, row: usize) -> Option<&str> {
        let document = scan::trimmed(self.documents.texts.at(row)?);
        self.steps.iter().try_fold(document, |value, step| match step {
            Step::Key(keys) => scan::values_of(value, keys.at(row)?).last(),
            Step::IndexOfJsonb(indexes) if !value.starts_with(['[', '{']) => {
                matches!(indexes.value(at(indexes, row)?), 0 | -1).then_some(value)
            }
            Step::Index(indexes) | Step::IndexOfJsonb(indexes) => {
                scan::element(value, indexes.value(at(indexes, row)?))
            }
            Step::Path(keys) => self.follow(value, keys.iter().map(|keys| keys.at(row))),
            Step::Lists(paths) => self.follow(value, paths.at(row)?),
        })
    }

    fn follow<'a>(
        &self,
        value: &'a str,
        mut path: impl Iterator<Item = Option<&'a str>>,
    ) -> Option<&'a str> {
        let element = |array, key| scan::element(array, scan::index_of(key)?);
        let inner = |value: &'a str, key: &'a str| {
            let is_array = value.starts_with('[');
            scan::values_of(value, key).chain(is_array.then(|| element(value, key)).flatten())
        };
        if self.kind == Kind::Jsonb {
            return path.try_fold(value, |value, key| inner(value, key?).last());
        }
        // In `json`, a path may lead through any of equal keys.
        let reached = path.try_fold(vec![value], |values, key| {
            let key = key?;
            Some(values.into_iter().flat_map(|value| inner(value, key)).collect())
        });
        reached?.pop()
    }

    fn json(&self, row: usize, kind: Kind) -> Result<Option<Cow<'_, str>>, Error> {
        self.find(row).map_or(Ok(None), |value| self.checked(value, kind))
    }

    fn text(&self, row: usize) -> Result<Option<Cow<'_, str>>, Error> {
        match self.find(row) {
            None | Some("null") => Ok(None),
            Some(string) if string.starts_with('"') => match unquoted(string) {
                None if self.documents.kind.is_some() => Err(Fault::Invalid.about(string)),
                text => Ok(text),
            },
            Some(other) => self.checked(other, self.kind),
        }
    }

    /// A part of a document as a value of `kind`.
    fn checked<'a>(&self, value: &'a str, kind: Kind) -> Result<Option<Cow<'a, str>>, Error> {
        let is_plain_integer =
            || !value.starts_with('0') && value.bytes().all(|it| it.is_ascii_digit());
        let checked = match (self.documents.kind, kind) {
            (Some(Kind::Jsonb), _) | (Some(Kind::Json), Kind::Json) => Ok(value.into()),
            _ if !value.is_empty() && is_plain_integer() => Ok(value.into()),
            (None, Kind::Json) => scan::check(value, kind).map(|()| value.into()),
            (_, Kind::Jsonb) => normalized(value).map(Cow::Owned),
        };
        match checked {
            Ok(text) => Ok(Some(text)),
            Err(Fault::Invalid) => Ok(None),
            Err(fault) => Err(fault.about(value)),
        }
    }

    /// The text of a string, or any other value as it is written.
    fn spelling(&self, row: usize) -> Option<Cow<'_, str>> {
        let value = self.find(row)?;
        if value.starts_with('"') { unquoted(value) } else { Some(value.into()) }
    }
}

fn json_with(call: &Call, syntax: Syntax) -> Result<ArrayRef> {
    let finder = Finder::new(call, syntax)?;
    let kind = Kind::of(&call.result).unwrap_or(Kind::Jsonb);
    call.each_text(|row| finder.json(row, kind))
}

fn text_with(call: &Call, syntax: Syntax) -> Result<ArrayRef> {
    let finder = Finder::new(call, syntax)?;
    call.each_text(|row| finder.text(row))
}

pub(super) fn get(call: &Call) -> Result<ArrayRef> {
    json_with(call, Syntax::Operators)
}

pub(super) fn get_text(call: &Call) -> Result<ArrayRef> {
    text_with(call, Syntax::Operators)
}

pub(super) fn extract(call: &Call) -> Result<ArrayRef> {
    json_with(call, Syntax::Extract)
}

pub(super) fn extract_text(call: &Call) -> Result<ArrayRef> {
    text_with(call, Syntax::Extract)
}

pub(super) fn lookup(call: &Call) -> Result<ArrayRef> {
    json_with(call, Syntax::Lookup)
}

/// Unlike `->>`, it leaves numbers, arrays and objects as they are written.
pub(super) fn lookup_text(call: &Call) -> Result<ArrayRef> {
    let finder = Finder { kind: Kind::Json, ..Finder::new(call, Syntax::Lookup)? };
    call.each_text(|row| finder.text(row))
}

pub(super) fn lookup_written(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each_text(|row| finder.json(row, Kind::Json))
}

pub(super) fn lookup_string(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each_text(|row| Ok(finder.find(row).and_then(unquoted)))
}

pub(super) fn lookup_integer(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    let whole = |text: &str| {
        let number = Number::parse(text).ok().filter(Number::is_whole)?;
        i64::try_from(number.rounded()?).ok()
    };
    let integer = |text: Cow<'_, str>| text.parse().ok().or_else(|| whole(&text));
    call.each::<_, Int64Array>(|row| Ok(finder.spelling(row).and_then(integer)))
}

pub(super) fn lookup_float(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    let float = |value: &str| match unquoted(value) {
        Some(text) => text.parse::<f64>().ok(),
        None => value.parse().ok().filter(|_| is_number(value)),
    };
    call.each::<_, Float64Array>(|row| Ok(finder.find(row).and_then(float)))
}

pub(super) fn lookup_boolean(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each::<bool, BooleanArray>(|row| Ok(finder.spelling(row).and_then(|it| it.parse().ok())))
}

pub(super) fn lookup_exists(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    let has_null = |row: usize| {
        call.arguments.iter().any(|argument| {
            argument.data_type().is_null() || argument.is_null(row.min(argument.len() - 1))
        })
    };
    let exists = |row| (!has_null(row)).then(|| finder.find(row).is_some());
    call.each::<_, BooleanArray>(|row| Ok(exists(row)))
}

pub(super) fn lookup_length(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each::<_, Int64Array>(|row| {
        let container = finder.json(row, Kind::Json)?.filter(|value| value.starts_with(['[', '{']));
        let length = |value: &str| scan::elements(value).count() + scan::members(value).count();
        Ok(container.map(|value| length(&value) as i64))
    })
}

pub(super) fn lookup_elements(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each_list(|row, items| {
        let array = finder.json(row, Kind::Json)?.filter(|value| value.starts_with('['));
        items.extend(array.iter().flat_map(|array| scan::elements(array)).map(Some));
        Ok(array.is_some())
    })
}

pub(super) fn lookup_keys(call: &Call) -> Result<ArrayRef> {
    let finder = Finder::new(call, Syntax::Lookup)?;
    call.each_list(|row, items| {
        let object = finder.json(row, Kind::Json)?.filter(|value| value.starts_with('{'));
        let members = object.iter().flat_map(|object| scan::members(object));
        items.extend(members.map(|(key, _)| unquoted(key)));
        Ok(object.is_some())
    })
}

pub(super) fn as_list(call: &Call) -> Result<ArrayRef> {
    let paths = Paths::of(&call.arguments[0])?;
    call.each_list(|row, items| Ok(paths.at(row).map(|keys| items.extend(keys)).is_some()))
}

/// Whether the text is a key of an object, an element of an array, or the string itself.
fn has(document: &str, text: &str) -> bool {
    let keys = scan::members(document).map(|(key, _)| key);
    let mut candidates = keys.chain(scan::elements(document)).chain([scan::trimmed(document)]);
    candidates.any(|candidate| scan::is_string(candidate, text))
}

pub(super) fn has_key(call: &Call) -> Result<ArrayRef> {
    let (documents, keys) = (call.documents(0)?.texts, Texts::of(&call.arguments[1])?);
    let test = |row| Some(has(documents.at(row)?, keys.at(row)?));
    call.each::<_, BooleanArray>(|row| Ok(test(row)))
}

pub(super) fn has_any_key(call: &Call) -> Result<ArrayRef> {
    let (documents, lists) = (call.documents(0)?.texts, Paths::of(&call.arguments[1])?);
    let test = |row| {
        let document = documents.at(row)?;
        Some(lists.at(row)?.flatten().any(|key| has(document, key)))
    };
    call.each::<_, BooleanArray>(|row| Ok(test(row)))
}

pub(super) fn has_all_keys(call: &Call) -> Result<ArrayRef> {
    let (documents, lists) = (call.documents(0)?.texts, Paths::of(&call.arguments[1])?);
    let test = |row| {
        let document = documents.at(row)?;
        Some(lists.at(row)?.flatten().all(|key| has(document, key)))
    };
    call.each::<_, BooleanArray>(|row| Ok(test(row)))
}
