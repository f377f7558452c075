//! Computes changed copies of `jsonb` values.

use super::scan::{self, index_of};
use super::value::{Member, Value, position_of};
use crate::error::Error;

/// What happens at the end of a path.
pub(crate) enum Edit<'a> {
    Delete,
    /// Changes only a value that exists.
    Replace(Value<'a>),
    Set(Value<'a>),
    InsertBefore(Value<'a>),
    InsertAfter(Value<'a>),
}

impl<'a> Edit<'a> {
    /// The value to add where the path ends at nothing.
    fn into_added(self) -> Option<Value<'a>> {
        match self {
            Self::Delete | Self::Replace(_) => None,
            Self::Set(value) | Self::InsertBefore(value) | Self::InsertAfter(value) => Some(value),
        }
    }
}

impl<'a> Value<'a> {
    /// The operator `||`.
    pub(crate) fn concatenated(self, other: Self) -> Self {
        let elements = |value| match value {
            Self::Array(elements) => elements,
            single => vec![single],
        };
        match (self, other) {
            (Self::Object(mut members), Self::Object(more)) => {
                members.extend(more);
                Self::object(members)
            }
            (left, right) => Self::Array([left, right].into_iter().flat_map(elements).collect()),
        }
    }

    /// Deletes the members with these keys, or the elements that are these strings.
    pub(crate) fn delete_keys(&mut self, keys: &[Option<&str>]) -> Result<(), Error> {
        let is_listed = |key: &str| keys.contains(&Some(key));
        match self {
            Self::Object(members) => members.retain(|(key, _)| !is_listed(key)),
            Self::Array(elements) => {
                elements.retain(|element| !matches!(element, Self::String(text) if is_listed(text)))
            }
            _ => return Err(from_scalar()),
        }
        Ok(())
    }

    pub(crate) fn delete_element(&mut self, index: i64) -> Result<(), Error> {
        match self {
            Self::Array(elements) => edit_array(elements, index, Edit::Delete),
            Self::Object(_) => {
                let text = "cannot delete from object using integer index: give a key";
                return Err(Error::invalid(text));
            }
            _ => return Err(from_scalar()),
        }
        Ok(())
    }

    /// Changes nothing if a step before the last one finds nothing.
    pub(crate) fn edit(&mut self, path: &[Option<&'a str>], edit: Edit<'a>) -> Result<(), Error> {
        let is_empty = match self {
            Self::Array(elements) => elements.is_empty(),
            Self::Object(members) => members.is_empty(),
            _ => {
                return Err(Error::invalid("cannot change a path in a scalar: check jsonb_typeof"));
            }
        };
        if is_empty && matches!(edit, Edit::Delete | Edit::Replace(_)) {
            return Ok(());
        }
        let mut value = self;
        for (step, number) in path.iter().zip(1..) {
            let wrong =
                |what| Error::invalid(format!("path element at position {number} is {what}"));
            let step = step.ok_or_else(|| wrong("null"))?;
            let is_last = number == path.len();
            let inner = match value {
                Self::Object(members) => {
                    if is_last {
                        return edit_object(members, step, edit);
                    }
                    position_of(members, step).ok().map(|position| &mut members[position].1)
                }
                Self::Array(elements) => {
                    let index = index_of(step).ok_or_else(|| wrong("not an integer"))?;
                    if is_last {
                        edit_array(elements, index, edit);
                        return Ok(());
                    }
                    position_in(elements, index).map(|position| &mut elements[position])
                }
                _ => None,
            };
            let Some(inner) = inner else { break };
            value = inner;
        }
        Ok(())
    }
}

fn from_scalar() -> Error {
    Error::invalid(
        "cannot delete from scalar: to subtract numbers, cast the JSON to a number first",
    )
}

fn position_in(elements: &[Value<'_>], index: i64) -> Option<usize> {
    let from_start = if index < 0 { index + elements.len() as i64 } else { index };
    usize::try_from(from_start).ok().filter(|position| *position < elements.len())
}

fn edit_object<'a>(
    members: &mut Vec<Member<'a>>,
    key: &'a str,
    edit: Edit<'a>,
) -> Result<(), Error> {
    match (position_of(members, key), edit) {
        (Ok(position), Edit::Delete) => _ = members.remove(position),
        (Ok(position), Edit::Replace(value) | Edit::Set(value)) => members[position].1 = value,
        (Ok(_), Edit::InsertBefore(_) | Edit::InsertAfter(_)) => {
            return Err(Error::invalid("cannot replace existing key: use jsonb_set"));
        }
        (Err(position), edit) => {
            if let Some(value) = edit.into_added() {
                members.insert(position, (key.into(), value));
            }
        }
    }
    Ok(())
}

fn edit_array<'a>(elements: &mut Vec<Value<'a>>, index: i64, edit: Edit<'a>) {
    match (position_in(elements, index), edit) {
        (Some(position), Edit::Delete) => _ = elements.remove(position),
        (Some(position), Edit::Replace(value) | Edit::Set(value)) => elements[position] = value,
        (Some(position), Edit::InsertBefore(value)) => elements.insert(position, value),
        (Some(position), Edit::InsertAfter(value)) => elements.insert(position + 1, value),
        (None, edit) => {
            if let Some(value) = edit.into_added() {
                elements.insert(if index < 0 { 0 } else { elements.len() }, value);
            }
        }
    }
}

/// Appends a checked value without white space, and without the members that are null. Keys keep their order and their duplicates.
pub(crate) fn write_without_nulls(value: &str, out: &mut String) {
    let separate = |position: usize, out: &mut String| out.extend((position > 0).then_some(','));
    if value.starts_with('{') {
        out.push('{');
        let kept = scan::members(value).filter(|(_, value)| *value != "null");
        for (position, (key, value)) in kept.enumerate() {
            separate(position, out);
            write_without_nulls(key, out);
            out.push(':');
            write_without_nulls(value, out);
        }
        out.push('}');
    } else if value.starts_with('[') {
        out.push('[');
        for (position, element) in scan::elements(value).enumerate() {
            separate(position, out);
            write_without_nulls(element, out);
        }
        out.push(']');
    } else if let Some(text) = scan::unquoted(value) {
        scan::write_quoted(&text, out);
    } else {
        out.push_str(value);
    }
}
