//! Reads the text of JSON without building its values.
//!
//! [`members`] and [`elements`] look only at quotes, brackets and commas, and end at the first fault. [`check`] reads everything.

use std::borrow::Cow;

use super::Kind;
use super::number::{self, EXPONENT_MAX};
use crate::error::Error;

/// How deeply arrays and objects may be nested. The functions on values are recursive.
const DEPTH_MAX: usize = 256;

/// Why a text cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    Invalid,
    TooDeep,
    HugeExponent,
}

impl Fault {
    pub(crate) fn about(self, text: &str) -> Error {
        Error::invalid(match self {
            Self::Invalid => format!(
                "invalid input syntax for type json: '{text:.60}': a string needs double quotes; ->> gives text to compare with text, \
                 and TRY_CAST(... AS JSONB) gives NULL for what is no JSON"
            ),
            Self::TooDeep => format!(
                "JSON that is nested more than {DEPTH_MAX} deep is not supported: read its inner values with ->>"
            ),
            Self::HugeExponent => format!(
                "a number in JSON with an exponent beyond {EXPONENT_MAX} is not supported: read it with json_get_json"
            ),
        })
    }
}

/// A position in a text.
pub(super) struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// Skips white space, and returns the next byte.
    pub(super) fn peek(&mut self) -> Option<u8> {
        while let Some(&byte) = self.text.as_bytes().get(self.at) {
            if !is_space(byte) {
                return Some(byte);
            }
            self.at += 1;
        }
        None
    }

    /// Skips the next byte if it is this one.
    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Skips a value, and returns its text.
    pub(super) fn value(&mut self) -> Option<&'a str> {
        let first = self.peek()?;
        let (bytes, start) = (self.text.as_bytes(), self.at);
        self.at = match first {
            b'"' => end_of_string(bytes, start)?,
            b'[' | b'{' => end_of_container(bytes, start)?,
            _ => {
                let ends = |byte: &u8| is_space(*byte) || matches!(byte, b',' | b']' | b'}');
                bytes[start..].iter().position(ends).map_or(bytes.len(), |length| start + length)
            }
        };
        Some(&self.text[start..self.at]).filter(|value| !value.is_empty())
    }

    /// Skips a key and its colon, and returns the key with its quotes.
    pub(super) fn key(&mut self) -> Option<&'a str> {
        let key = self.value().filter(|key| key.starts_with('"'))?;
        self.eat(b':').then_some(key)
    }

    /// Reads the array or object that comes next. `read` reads each of its elements or members.
    pub(super) fn container(
        &mut self,
        depth: usize,
        mut read: impl FnMut(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if depth >= DEPTH_MAX {
            return Err(Fault::TooDeep);
        }
        let close = if self.peek() == Some(b'[') { b']' } else { b'}' };
        self.at += 1;
        if self.eat(close) {
            return Ok(());
        }
        loop {
            read(self)?;
            if !self.eat(b',') {
                return if self.eat(close) { Ok(()) } else { Err(Fault::Invalid) };
            }
        }
    }

    pub(super) fn end(&mut self) -> Result<(), Fault> {
        if self.peek().is_none() { Ok(()) } else { Err(Fault::Invalid) }
    }

    fn check(&mut self, kind: Kind, depth: usize) -> Result<(), Fault> {
        match self.peek() {
            Some(b'[') => self.container(depth, |scanner| scanner.check(kind, depth + 1)),
            Some(b'{') => self.container(depth, |scanner| {
                check_string(scanner.key().ok_or(Fault::Invalid)?, kind)?;
                scanner.check(kind, depth + 1)
            }),
            _ => match self.value().ok_or(Fault::Invalid)? {
                "true" | "false" | "null" => Ok(()),
                string if string.starts_with('"') => check_string(string, kind),
                other if number::is_number(other) => Ok(()),
                _ => Err(Fault::Invalid),
            },
        }
    }

    /// Skips a value and the comma behind it. A value that the end of the text may have cut short does not count.
    fn item(&mut self, close: u8) -> Option<&'a str> {
        let value = self.value()?;
        if self.eat(close) {
            self.at = self.text.len();
        } else if !self.eat(b',') {
            return None;
        }
        Some(value)
    }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

fn end_of_string(bytes: &[u8], quote: usize) -> Option<usize> {
    let mut at = quote + 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

fn end_of_container(bytes: &[u8], mut at: usize) -> Option<usize> {
    let mut depth = 0_usize;
    loop {
        match bytes.get(at)? {
            b'"' => at = end_of_string(bytes, at)? - 1,
            b'[' | b'{' => depth += 1,
            b']' | b'}' if depth == 1 => return Some(at + 1),
            b']' | b'}' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
}

/// Accepts what PostgreSQL casts to this type.
pub(crate) fn check(text: &str, kind: Kind) -> Result<(), Fault> {
    let mut scanner = Scanner::new(text);
    scanner.check(kind, 0)?;
    scanner.end()
}

fn check_string(quoted: &str, kind: Kind) -> Result<(), Fault> {
    let is_valid = match kind {
        // It may have half of a surrogate pair.
        Kind::Json if quoted.contains('\\') => {
            serde_json::from_str::<serde::de::IgnoredAny>(quoted).is_ok()
        }
        _ => unquoted(quoted).is_some_and(|text| !text.contains('\0')),
    };
    if is_valid { Ok(()) } else { Err(Fault::Invalid) }
}

/// The text of a string. `None` if the value is not a valid string.
pub(crate) fn unquoted(value: &str) -> Option<Cow<'_, str>> {
    let inner = value.strip_prefix('"')?.strip_suffix('"')?;
    if inner.bytes().any(needs_escape) {
        return serde_json::from_str(value).ok().map(Cow::Owned);
    }
    Some(inner.into())
}

/// Appends a text as a string of JSON.
pub(crate) fn write_quoted(text: &str, out: &mut String) {
    if text.bytes().any(needs_escape) {
        out.push_str(&serde_json::Value::from(text).to_string());
    } else {
        out.extend(["\"", text, "\""]);
    }
}

fn needs_escape(byte: u8) -> bool {
    matches!(byte, ..b' ' | b'"' | b'\\')
}

/// Whether a value is the string with this text.
pub(crate) fn is_string(value: &str, text: &str) -> bool {
    // An escape is longer than its character.
    value.len() >= text.len() + 2 && unquoted(value).is_some_and(|own| own == text)
}

/// The value without white space around it.
pub(crate) fn trimmed(value: &str) -> &str {
    value.trim_matches([' ', '\t', '\n', '\r'])
}

/// The quoted keys and the values of an object, as they are written. Any other value has none.
pub(crate) fn members(object: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut scanner = Scanner::new(object);
    let is_object = scanner.eat(b'{');
    std::iter::from_fn(move || {
        let key = is_object.then(|| scanner.key())??;
        Some((key, scanner.item(b'}')?))
    })
}

/// The elements of an array, as they are written. Any other value has none.
pub(crate) fn elements(array: &str) -> impl Iterator<Item = &str> {
    let mut scanner = Scanner::new(array);
    let is_array = scanner.eat(b'[');
    std::iter::from_fn(move || is_array.then(|| scanner.item(b']'))?)
}

/// The values of an object with this key. The last one counts.
pub(crate) fn values_of<'a>(object: &'a str, key: &str) -> impl Iterator<Item = &'a str> {
    members(object).filter(move |(own, _)| is_string(own, key)).map(|(_, value)| value)
}

/// A negative index counts from the end.
pub(crate) fn element(array: &str, index: i64) -> Option<&str> {
    let from_start = if index < 0 { index + elements(array).count() as i64 } else { index };
    elements(array).nth(usize::try_from(from_start).ok()?)
}

/// The index that a step of a path such as `{items,0}` stands for in an array.
pub(crate) fn index_of(step: &str) -> Option<i64> {
    step.trim_ascii_start().parse::<i32>().ok().map(i64::from)
}
