//! Casts from and to JSON, and the keys by which its values are compared.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, LargeStringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;

use super::call::{Call, Paths, Texts, column, strictly};
use crate::error::Error;
use crate::json::number::{self, Number, is_number};
use crate::json::scan;
use crate::json::value::Value;
use crate::json::{self, Kind, convert_parts, text_type};

/// Stands between the key and the text of a sortable value. No valid JSON has it.
const SEPARATOR: char = '\0';

pub(super) fn cast(call: &Call) -> Result<ArrayRef> {
    cast_with(call, Err)
}

pub(super) fn try_cast(call: &Call) -> Result<ArrayRef> {
    cast_with(call, |_| Ok(()))
}

/// `on_error` fails, or lets a value become NULL.
fn cast_with(call: &Call, on_error: fn(Error) -> Result<(), Error>) -> Result<ArrayRef> {
    let change = |values: &ArrayRef, to: &DataType| {
        let Some(kind) = Kind::of(to) else { return column(json::texts(values), to) };
        let documents = call.as_documents(values)?;
        let texts = (0..values.len())
            .map(|row| documents.cast(row, kind).or_else(|error| on_error(error).map(|()| None)));
        Ok(kind.column(texts.collect::<Result<_, Error>>()?))
    };
    let (values, to) = (&call.arguments[0], &call.result);
    if Kind::of(values.data_type()).or(Kind::of(to)).is_some() {
        return change(values, to);
    }
    // Lists go through lists of text, for which Arrow has casts.
    let texts = json::plain_text(values)?;
    convert_parts(&strictly(&texts, &text_type(to))?, to, &change)
}

pub(super) fn check(call: &Call) -> Result<ArrayRef> {
    let texts = Texts::of(&call.arguments[0])?;
    for text in (0..call.rows).filter_map(|row| texts.at(row)) {
        scan::check(text, Kind::Jsonb).map_err(|fault| fault.about(text))?;
    }
    strictly(&call.arguments[0], &call.result)
}

pub(super) fn scalar(call: &Call) -> Result<ArrayRef> {
    let (values, to) = (call.documents(0)?.texts, call.arguments[1].data_type());
    call.each_text(|row| values.at(row).map(|value| text_of_scalar(value, to)).transpose())
}

pub(super) fn try_scalar(call: &Call) -> Result<ArrayRef> {
    let (values, to) = (call.documents(0)?.texts, call.arguments[1].data_type());
    call.each_text(|row| Ok(values.at(row).and_then(|value| text_of_scalar(value, to).ok())))
}

/// Whether a value is a boolean or a number, as `of` is.
fn has_type(value: &str, of: &DataType) -> bool {
    if *of == DataType::Boolean { matches!(value, "true" | "false") } else { is_number(value) }
}

/// The text whose cast to `to` is exact.
fn text_of_scalar<'a>(value: &'a str, to: &DataType) -> Result<Cow<'a, str>, Error> {
    let value = scan::trimmed(value);
    if !has_type(value, to) {
        let wanted = if to.is_numeric() { "number" } else { "boolean" };
        return Err(Error::invalid(format!(
            "cannot cast the JSON {value:.60} to a {wanted}: cast the result of ->>, which reads strings, and gives NULL for null"
        )));
    }
    if !to.is_numeric() {
        return Ok(value.into());
    }
    let plain = number::normalized(value).map_err(|fault| fault.about(value))?;
    let has_fraction = to.is_integer() && plain.contains('.');
    let rounded = has_fraction.then(|| Number::parse(&plain).ok()?.rounded()).flatten();
    Ok(rounded.map_or(plain, |whole| whole.to_string().into()))
}

fn key_of(text: &str) -> Result<String, Error> {
    Value::parse(text).and_then(|value| value.key()).map_err(|fault| fault.about(text))
}

pub(super) fn key(call: &Call) -> Result<ArrayRef> {
    let keys = |values: &ArrayRef, _: &DataType| -> Result<ArrayRef> {
        let texts = json::texts(values);
        let keys = texts.iter().map(|text| text.map(key_of).transpose());
        Ok(Arc::new(keys.collect::<Result<LargeStringArray, Error>>()?))
    };
    convert_parts(&call.arguments[0], &call.result, &keys)
}

pub(super) fn key_of_scalar(call: &Call) -> Result<ArrayRef> {
    let (values, of) = (call.documents(0)?.texts, call.arguments[1].data_type());
    let scalar = |row| values.at(row).filter(|value| has_type(scan::trimmed(value), of));
    call.each_text(|row| scalar(row).map(key_of).transpose())
}

pub(super) fn sortable(call: &Call) -> Result<ArrayRef> {
    let values = call.documents(0)?.texts;
    let sortable = |text: &str| Ok(format!("{}{SEPARATOR}{text}", key_of(text)?));
    call.each_text(|row| values.at(row).map(sortable).transpose())
}

/// The key and the text.
fn parts_of(sortable: &str) -> (&str, &str) {
    sortable.rsplit_once(SEPARATOR).unwrap_or(("", sortable))
}

pub(super) fn restore(call: &Call) -> Result<ArrayRef> {
    if !call.result.is_list() {
        let values = Texts::of(&call.arguments[0])?;
        return call.each_text(|row| Ok(values.at(row).map(|value| parts_of(value).1)));
    }
    let lists = Paths::of(&call.arguments[0])?;
    call.each_list(|row, items| {
        let Some(values) = lists.at(row) else { return Ok(false) };
        let mut keys = HashSet::new();
        for value in values.filter(|value| keys.insert(value.map(|value| parts_of(value).0))) {
            items.append_option(value.map(|value| parts_of(value).1));
        }
        Ok(true)
    })
}
