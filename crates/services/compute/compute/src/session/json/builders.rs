//! Builds JSON of SQL's values. The text of a `json` result has PostgreSQL's white space.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, LargeStringArray};
use datafusion::error::Result;

use super::call::{Call, converted};
use crate::error::Error;
use crate::json::Kind;
use crate::json::from_sql::{as_key, as_lists, items_of, or_null};

/// Computes the text of each row as `json`, and gives it the function's type.
fn built(
    call: &Call,
    mut text_of: impl FnMut(usize) -> Result<Option<String>, Error>,
) -> Result<ArrayRef> {
    call.each_text(|row| match (text_of(row)?, call.kind) {
        (Some(text), Kind::Jsonb) => match converted(&text, Some(Kind::Json), Kind::Jsonb) {
            Ok(normalized) => Ok(Some(normalized.into_owned())),
            Err(fault) => Err(fault.about(&text)),
        },
        (text, _) => Ok(text),
    })
}

fn arguments_as_json(call: &Call) -> Result<Vec<LargeStringArray>> {
    call.arguments.iter().map(|values| call.to_json(values)).collect()
}

/// The JSON of an argument, which may be a constant.
fn in_row(texts: &LargeStringArray, row: usize) -> &str {
    or_null(texts, row.min(texts.len() - 1))
}

fn member(key: &str, value: &str) -> Result<String, Error> {
    Ok(format!("{} : {value}", as_key(key)?))
}

pub(super) fn convert(call: &Call) -> Result<ArrayRef> {
    let texts = call.to_json(&call.arguments[0])?;
    built(call, |row| Ok(texts.is_valid(row).then(|| texts.value(row).to_owned())))
}

pub(super) fn array(call: &Call) -> Result<ArrayRef> {
    let arguments = arguments_as_json(call)?;
    built(call, |row| {
        let elements = Vec::from_iter(arguments.iter().map(|texts| in_row(texts, row)));
        Ok(Some(format!("[{}]", elements.join(", "))))
    })
}

pub(super) fn object(call: &Call) -> Result<ArrayRef> {
    let arguments = arguments_as_json(call)?;
    let (pairs, []) = arguments.as_chunks() else {
        let text = "argument list must have even number of elements: give a value for each key";
        return Err(Error::invalid(text).into());
    };
    built(call, |row| {
        let members =
            pairs.iter().map(|[keys, values]| member(in_row(keys, row), in_row(values, row)));
        Ok(Some(format!("{{{}}}", members.collect::<Result<Vec<_>, _>>()?.join(", "))))
    })
}

/// `json_agg`, given the result of `array_agg`.
pub(super) fn array_of_rows(call: &Call) -> Result<ArrayRef> {
    let lists = as_lists(&call.arguments[0])?;
    let items = call.to_json(lists.values())?;
    let item_type = lists.value_type();
    let has_lines = item_type.is_nested() && Kind::of(&item_type).is_none();
    built(call, |row| {
        let Some(positions) = items_of(&lists, row).filter(|items| !items.is_empty()) else {
            return Ok(None);
        };
        let mut text = String::from("[");
        for position in positions.clone() {
            if position > positions.start {
                text += if has_lines && items.is_valid(position) { ", \n " } else { ", " };
            }
            text += or_null(&items, position);
        }
        Ok(Some(text + "]"))
    })
}

/// `json_object_agg`, given the result of `array_agg` of structs with a key and a value.
pub(super) fn object_of_rows(call: &Call) -> Result<ArrayRef> {
    let lists = as_lists(&call.arguments[0])?;
    let Some([keys, values]) = lists.values().as_struct_opt().map(|pairs| pairs.columns()) else {
        return Err(Error::invalid("json_object_agg takes a key and a value").into());
    };
    let (keys, values) = (call.to_json(keys)?, call.to_json(values)?);
    built(call, |row| {
        let Some(positions) = items_of(&lists, row).filter(|items| !items.is_empty()) else {
            return Ok(None);
        };
        let members = positions.map(|pair| member(or_null(&keys, pair), or_null(&values, pair)));
        Ok(Some(format!("{{ {} }}", members.collect::<Result<Vec<_>, _>>()?.join(", "))))
    })
}
