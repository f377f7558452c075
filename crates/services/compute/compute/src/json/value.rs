//! A value of `jsonb` as a tree: its text, its order, and containment.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::Write;

use super::number::{self, Number};
use super::scan::{Fault, Scanner, unquoted, write_quoted};

pub(super) type Member<'a> = (Cow<'a, str>, Value<'a>);

#[derive(Clone, Debug)]
pub(crate) enum Value<'a> {
    Null,
    String(Cow<'a, str>),
    /// Normalized.
    Number(Cow<'a, str>),
    Boolean(bool),
    Array(Vec<Value<'a>>),
    /// In the order of [`compare_keys`], each key once.
    Object(Vec<Member<'a>>),
}

/// `jsonb` puts shorter keys first.
fn compare_keys(left: &str, right: &str) -> Ordering {
    (left.len(), left).cmp(&(right.len(), right))
}

/// Where a key is among the members of an object, or where it belongs.
pub(super) fn position_of(members: &[Member<'_>], key: &str) -> Result<usize, usize> {
    members.binary_search_by(|(own, _)| compare_keys(own, key))
}

/// The text as `jsonb` prints it.
pub(crate) fn normalized(text: &str) -> Result<String, Fault> {
    Value::parse(text).map(|value| value.text())
}

impl<'a> Value<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, Fault> {
        let mut scanner = Scanner::new(text);
        let value = Self::read(&mut scanner, 0)?;
        scanner.end()?;
        Ok(value)
    }

    fn read(scanner: &mut Scanner<'a>, depth: usize) -> Result<Self, Fault> {
        match scanner.peek() {
            Some(b'[') => {
                let mut elements = Vec::new();
                scanner.container(depth, |scanner| {
                    elements.push(Self::read(scanner, depth + 1)?);
                    Ok(())
                })?;
                Ok(Self::Array(elements))
            }
            Some(b'{') => {
                let mut members = Vec::new();
                scanner.container(depth, |scanner| {
                    let key = scanner.key().and_then(unquoted).ok_or(Fault::Invalid)?;
                    members.push((key, Self::read(scanner, depth + 1)?));
                    Ok(())
                })?;
                Ok(Self::object(members))
            }
            _ => match scanner.value().ok_or(Fault::Invalid)? {
                "null" => Ok(Self::Null),
                "true" => Ok(Self::Boolean(true)),
                "false" => Ok(Self::Boolean(false)),
                digits if number::is_number(digits) => number::normalized(digits).map(Self::Number),
                other => unquoted(other).map(Self::String).ok_or(Fault::Invalid),
            },
        }
    }

    /// Of equal keys, the last one stays.
    pub(super) fn object(mut members: Vec<Member<'a>>) -> Self {
        members.reverse();
        members.sort_by(|left, right| compare_keys(&left.0, &right.0));
        members.dedup_by(|later, first| later.0 == first.0);
        Self::Object(members)
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        self.write(None, &mut text);
        text
    }

    /// With a line for each element and member.
    pub(crate) fn indented_text(&self) -> String {
        let mut text = String::new();
        self.write(Some(0), &mut text);
        text
    }

    /// `level` is the indentation, if there is one.
    fn write(&self, level: Option<usize>, out: &mut String) {
        let inner = level.map(|level| level + 1);
        match self {
            Self::Null => out.push_str("null"),
            Self::String(text) => write_quoted(text, out),
            Self::Number(digits) => out.push_str(digits),
            Self::Boolean(holds) => out.push_str(if *holds { "true" } else { "false" }),
            Self::Array(elements) => {
                out.push('[');
                for (position, element) in elements.iter().enumerate() {
                    write_gap(position > 0, inner, out);
                    element.write(inner, out);
                }
                write_gap(false, level, out);
                out.push(']');
            }
            Self::Object(members) => {
                out.push('{');
                for (position, (key, value)) in members.iter().enumerate() {
                    write_gap(position > 0, inner, out);
                    write_quoted(key, out);
                    out.push_str(": ");
                    value.write(inner, out);
                }
                write_gap(false, level, out);
                out.push('}');
            }
        }
    }

    /// A text whose bytes compare as `jsonb` compares the values. It is the beginning of no other value's key.
    pub(crate) fn key(&self) -> Result<String, Fault> {
        let mut key = String::new();
        match self {
            // PostgreSQL sorts an empty array before all other values, unless it is inside of another.
            Self::Array(elements) if elements.is_empty() => key.push('0'),
            _ => self.write_key(&mut key)?,
        }
        Ok(key)
    }

    fn write_key(&self, key: &mut String) -> Result<(), Fault> {
        match self {
            Self::Null => key.push('1'),
            Self::String(text) => write_key_of_string(text, key),
            Self::Number(digits) => {
                key.push('3');
                Number::parse(digits)?.write_key(key);
            }
            Self::Boolean(holds) => key.push(if *holds { '5' } else { '4' }),
            Self::Array(elements) => {
                _ = write!(key, "6{:08x}", elements.len());
                elements.iter().try_for_each(|element| element.write_key(key))?;
            }
            Self::Object(members) => {
                _ = write!(key, "7{:08x}", members.len());
                for (name, value) in members {
                    write_key_of_string(name, key);
                    value.write_key(key)?;
                }
            }
        }
        Ok(())
    }

    /// The operator `@>`. Only the outermost array contains a value that is not in an array itself.
    pub(crate) fn contains(&self, part: &Self) -> bool {
        match (self, part) {
            (Self::Array(elements), scalar) if scalar.is_scalar() => {
                elements.iter().any(|element| element.includes(scalar))
            }
            _ => self.includes(part),
        }
    }

    fn includes(&self, part: &Self) -> bool {
        match (self, part) {
            (Self::Null, Self::Null) => true,
            (Self::String(own), Self::String(other)) => own == other,
            (Self::Number(own), Self::Number(other)) => {
                own == other || Number::parse(own) == Number::parse(other)
            }
            (Self::Boolean(own), Self::Boolean(other)) => own == other,
            (Self::Array(own), Self::Array(wanted)) => {
                wanted.iter().all(|part| own.iter().any(|element| element.includes(part)))
            }
            (Self::Object(own), Self::Object(wanted)) => wanted.iter().all(|(key, part)| {
                position_of(own, key).is_ok_and(|position| own[position].1.includes(part))
            }),
            _ => false,
        }
    }

    pub(super) fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object(_))
    }
}

fn write_gap(has_comma: bool, level: Option<usize>, out: &mut String) {
    if has_comma {
        out.push_str(if level.is_some() { "," } else { ", " });
    }
    if let Some(level) = level {
        out.push('\n');
        out.extend(std::iter::repeat_n("    ", level));
    }
}

fn write_key_of_string(text: &str, key: &mut String) {
    key.extend(["2", &text.replace('\0', "\0\x01"), "\0\0"]);
}
