//! PostgreSQL's functions of regular expressions. DataFusion's have the syntax and the rules of the `regex` crate.

mod pattern;
mod search;
mod syntax;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, LargeStringArray, LargeStringBuilder,
    ListBuilder, StringViewArray,
};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::execution::SessionState;

use self::pattern::{Match, Pattern};
use super::builtin::Parameter::{Integer, Text};
use super::builtin::{self, Builtin};
use super::conversion::strictly;
use super::{Call, at};
use crate::error::Error;
use crate::limits::FUNCTION_RESULT_BYTES_MAX;

/// The most compiled patterns that a call keeps. Each row may have its own, and one may take megabytes.
const CACHED_PATTERNS_MAX: usize = 16;

pub(in crate::session) static REGEXP_LIKE: Builtin = Builtin {
    names: &["regexp_like"],
    overloads: &[(&[Text, Text, Text], 2)],
    result: |_| DataType::Boolean,
    kernel: like,
};

pub(in crate::session) static REGEXP_REPLACE: Builtin = Builtin {
    names: &["regexp_replace"],
    overloads: &[
        (&[Text, Text, Text, Text], 3),
        (&[Text, Text, Text, Integer, Text], 4),
        (&[Text, Text, Text, Integer, Integer, Text], 5),
    ],
    result: |_| DataType::Utf8,
    kernel: replace,
};

static OTHERS: [Builtin; 6] = [
    // `substring(text FROM x)`. Once `x` is known to be a position, `corrections/calls.rs` calls `substr` instead.
    Builtin {
        names: &["synod_substring"],
        overloads: &[(&[Text, Text], 2), (&[Text, Integer], 2)],
        result: |_| DataType::Utf8,
        kernel: first_group,
    },
    Builtin {
        names: &["regexp_count"],
        overloads: &[(&[Text, Text, Integer, Text], 2)],
        result: |_| DataType::Int64,
        kernel: count,
    },
    Builtin {
        names: &["regexp_instr"],
        overloads: &[(&[Text, Text, Integer, Integer, Integer, Text, Integer], 2)],
        result: |_| DataType::Int64,
        kernel: position,
    },
    Builtin {
        names: &["regexp_match"],
        overloads: &[(&[Text, Text, Text], 2)],
        result: |_| DataType::new_list(DataType::Utf8, true),
        kernel: groups,
    },
    Builtin {
        names: &["regexp_split_to_array"],
        overloads: &[(&[Text, Text, Text], 2)],
        result: |_| DataType::new_list(DataType::Utf8, true),
        kernel: split,
    },
    Builtin {
        names: &["regexp_substr"],
        overloads: &[(&[Text, Text, Integer, Integer, Text, Integer], 2)],
        result: |_| DataType::Utf8,
        kernel: substring,
    },
];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    builtin::register(state, &[&REGEXP_LIKE, &REGEXP_REPLACE])?;
    builtin::register(state, &OTHERS.each_ref())
}

/// The arguments of a call, by their kinds.
struct Arguments {
    /// The text, the pattern, perhaps a replacement, and perhaps flags.
    texts: Vec<StringViewArray>,
    numbers: Vec<Vec<Option<i64>>>,
    rows: usize,
    is_replacement: bool,
}

/// A row in which no argument is NULL.
struct Row<'a, 'p> {
    text: &'a str,
    pattern: &'p Pattern,
    replacement: &'a str,
    /// Whether it has the flag `g`.
    is_global: bool,
    /// The first is the position at which the search starts.
    numbers: &'p [i64],
}

impl Arguments {
    fn of(call: &Call) -> Result<Self> {
        let (mut texts, mut numbers) = (Vec::new(), Vec::new());
        for (position, argument) in call.arguments.iter().enumerate() {
            if argument.values.data_type().is_integer() {
                numbers.push(call.integers(position)?);
            } else {
                texts.push(
                    strictly(&argument.values, &DataType::Utf8View)?.as_string_view().clone(),
                );
            }
        }
        Ok(Self { texts, numbers, rows: call.rows, is_replacement: false })
    }

    /// Computes each row. `None` is NULL.
    fn each<'a, T, All: FromIterator<Option<T>>>(
        &'a self,
        mut compute: impl FnMut(Row<'a, '_>) -> Result<Option<T>, Error>,
    ) -> Result<All> {
        let mut patterns = Patterns::default();
        let mut numbers = Vec::new();
        let results = (0..self.rows).map(|row| {
            numbers.clear();
            numbers.extend(self.numbers.iter().filter_map(|values| at(values, row)));
            let texts = self.texts_at(row).filter(|_| numbers.len() == self.numbers.len());
            let Some([text, pattern, replacement, flags]) = texts else { return Ok(None) };
            let is_global = flags.contains('g');
            if is_global && !self.is_replacement {
                return Err(Error::invalid(
                    "the flag g is not supported outside of regexp_replace(): leave it out",
                ));
            }
            let pattern = patterns.compiled(pattern, flags)?;
            compute(Row { text, pattern, replacement, is_global, numbers: &numbers })
        });
        Ok(results.collect::<Result<All, Error>>()?)
    }

    /// The text, the pattern, the replacement and the flags of a row.
    fn texts_at(&self, row: usize) -> Option<[&str; 4]> {
        let text = |position: usize| {
            let Some(values) = self.texts.get(position) else { return Some("") };
            let row = row.min(values.len() - 1);
            values.is_valid(row).then(|| values.value(row))
        };
        let (replacement, flags) =
            if self.is_replacement { (text(2)?, text(3)?) } else { ("", text(2)?) };
        Some([text(0)?, text(1)?, replacement, flags])
    }
}

/// Compiled patterns, by their text and their flags.
#[derive(Default)]
struct Patterns<'a>(HashMap<(&'a str, &'a str), Pattern>);

impl<'a> Patterns<'a> {
    fn compiled(&mut self, pattern: &'a str, flags: &'a str) -> Result<&Pattern, Error> {
        if self.0.len() > CACHED_PATTERNS_MAX {
            self.0.clear();
        }
        Ok(match self.0.entry((pattern, flags)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(Pattern::new(pattern, &flags.replace('g', ""))?),
        })
    }
}

impl Row<'_, '_> {
    /// One of the numbers. If the call lacks it, it has its least value.
    fn number(&self, position: usize, name: &str, min: i64) -> Result<usize, Error> {
        match self.numbers.get(position).copied().unwrap_or(min) {
            number if number >= min => Ok(usize::try_from(number).unwrap_or(usize::MAX)),
            number => Err(Error::invalid(format!(
                "the {name} of a match must be at least {min}, but is {number}"
            ))),
        }
    }

    fn matches(&self) -> Result<impl Iterator<Item = Result<Match, Error>>, Error> {
        let skipped = self.number(0, "start", 1)? - 1;
        let starts = self.text.char_indices().map(|(start, _)| start);
        let start = starts.chain([self.text.len()]).nth(skipped);
        Ok(start.into_iter().flat_map(|start| self.pattern.matches(self.text, start)))
    }

    /// The group that one of the numbers names, in the match that the second names.
    fn chosen(&self, position_of_group: usize) -> Result<Option<Range<usize>>, Error> {
        let skipped = self.number(1, "number", 1)? - 1;
        let group = self.number(position_of_group, "group", 0)?;
        for (index, found) in self.matches()?.enumerate() {
            let found = found?;
            if index == skipped {
                return Ok(match (group, found.groups.len()) {
                    (0, _) | (1, 0) => Some(found.whole),
                    _ => found.groups.get(group - 1).cloned().flatten(),
                });
            }
        }
        Ok(None)
    }
}

fn like(call: &Call) -> Result<ArrayRef> {
    let found: BooleanArray =
        Arguments::of(call)?.each(|row| row.pattern.is_match(row.text).map(Some))?;
    Ok(Arc::new(found))
}

fn count(call: &Call) -> Result<ArrayRef> {
    let counts: Int64Array = Arguments::of(call)?.each(|row| {
        row.matches()?.try_fold(0, |count, found| found.map(|_| count + 1)).map(Some)
    })?;
    Ok(Arc::new(counts))
}

fn position(call: &Call) -> Result<ArrayRef> {
    let positions: Int64Array = Arguments::of(call)?.each(|row| {
        let wants_end = match row.number(2, "endoption", 0)? {
            2.. => return Err(Error::invalid("the endoption of regexp_instr() must be 0 or 1")),
            option => option == 1,
        };
        let Some(part) = row.chosen(3)? else { return Ok(Some(0)) };
        let before = &row.text[..if wants_end { part.end } else { part.start }];
        Ok(Some(before.chars().count() as i64 + 1))
    })?;
    Ok(Arc::new(positions))
}

fn substring(call: &Call) -> Result<ArrayRef> {
    let arguments = Arguments::of(call)?;
    let parts: LargeStringArray =
        arguments.each(|row| Ok(row.chosen(2)?.map(|part| &row.text[part])))?;
    Ok(Arc::new(parts))
}

/// The first group of the first match, or all of it if the pattern has no groups.
fn first_group(call: &Call) -> Result<ArrayRef> {
    let arguments = Arguments::of(call)?;
    let parts: LargeStringArray = arguments.each(|row| {
        let Some(found) = row.matches()?.next().transpose()? else { return Ok(None) };
        let part = found.groups.into_iter().next().unwrap_or(Some(found.whole));
        Ok(part.map(|part| &row.text[part]))
    })?;
    Ok(Arc::new(parts))
}

/// The groups of the first match, or all of it if the pattern has no groups.
fn groups(call: &Call) -> Result<ArrayRef> {
    let arguments = Arguments::of(call)?;
    let lists = arguments.each(|row| {
        let Some(found) = row.matches()?.next().transpose()? else { return Ok(None) };
        let parts = if found.groups.is_empty() { vec![Some(found.whole)] } else { found.groups };
        Ok(Some(parts.into_iter().map(|part| Some(&row.text[part?])).collect()))
    });
    Ok(lists_of(lists?))
}

fn split(call: &Call) -> Result<ArrayRef> {
    let arguments = Arguments::of(call)?;
    let lists = arguments.each(|row| {
        let (mut parts, mut start, mut last_end) = (Vec::new(), 0, 0);
        for found in row.matches()? {
            let separator = found?.whole;
            // An empty match at either end, or directly behind another match, splits nothing.
            if separator.start < row.text.len() && separator.end > last_end {
                parts.push(Some(&row.text[start..separator.start]));
                start = separator.end;
            }
            last_end = separator.end;
        }
        parts.push(Some(&row.text[start..]));
        Ok(Some(parts))
    });
    Ok(lists_of(lists?))
}

fn lists_of(lists: Vec<Option<Vec<Option<&str>>>>) -> ArrayRef {
    let mut builder = ListBuilder::new(LargeStringBuilder::new());
    builder.extend(lists);
    Arc::new(builder.finish())
}

fn replace(call: &Call) -> Result<ArrayRef> {
    let arguments = Arguments { is_replacement: true, ..Arguments::of(call)? };
    let mut bytes_left = FUNCTION_RESULT_BYTES_MAX;
    let replaced: LargeStringArray = arguments.each(|row| {
        bytes_left += row.text.len();
        let text = replaced(&row, bytes_left)?;
        bytes_left = bytes_left.saturating_sub(text.len());
        Ok(Some(text))
    })?;
    Ok(Arc::new(replaced))
}

fn replaced(row: &Row, bytes_max: usize) -> Result<String, Error> {
    // The match with this number is replaced, and 0 stands for all.
    let chosen = match row.numbers {
        [_, _] => row.number(1, "number", 0)?,
        _ if row.is_global => 0,
        _ => 1,
    };
    let (mut out, mut copied) = (String::new(), 0);
    for (number, found) in (1..).zip(row.matches()?) {
        let found = found?;
        if number < chosen {
            continue;
        }
        out += &row.text[copied..found.whole.start];
        expand(row, &found, &mut out, bytes_max)?;
        copied = found.whole.end;
        if number == chosen {
            break;
        }
    }
    Ok(out + &row.text[copied..])
}

/// Appends the replacement, in which `\1` is a group, `\&` the match, and `\\` a backslash.
fn expand(row: &Row, found: &Match, out: &mut String, bytes_max: usize) -> Result<(), Error> {
    let mut rest = row.replacement;
    while let Some((plain, escaped)) = rest.split_once('\\') {
        *out += plain;
        let (inserted, length) = match escaped.bytes().next() {
            Some(digit @ b'1'..=b'9') => {
                let group = found.groups.get(usize::from(digit - b'1')).cloned().flatten();
                (group.map_or("", |group| &row.text[group]), 1)
            }
            Some(b'&') => (&row.text[found.whole.clone()], 1),
            Some(b'\\') => ("\\", 1),
            _ => ("\\", 0),
        };
        *out += inserted;
        check_size(out, bytes_max)?;
        rest = &escaped[length..];
    }
    *out += rest;
    check_size(out, bytes_max)
}

fn check_size(text: &str, bytes_max: usize) -> Result<(), Error> {
    if text.len() > bytes_max {
        return Err(Error::invalid(format!(
            "regexp_replace() adds more than {} MiB to a batch of rows, which is the limit: use a shorter replacement",
            FUNCTION_RESULT_BYTES_MAX >> 20
        )));
    }
    Ok(())
}
