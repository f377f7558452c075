//! The functions that read a whole document. Text that is no JSON is an error, as in a cast.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int32Array, Int64Array, LargeStringBuilder,
    StructArray, UInt64Array,
};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::error::Result;

use super::call::{
    Call, Paths, Texts, at, column, item_type, lists, member_fields, numbered_fields, strictly,
};
use crate::error::Error;
use crate::json::edit::{Edit, write_without_nulls};
use crate::json::from_sql::{as_lists, items_of};
use crate::json::scan::{self, Fault};
use crate::json::value::{Value, normalized};
use crate::json::{Kind, has_json};

fn type_of(value: &str) -> &'static str {
    match scan::trimmed(value).bytes().next() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}

/// Refuses a value of another type than `wanted`. `action` is what needs that type.
fn expect(value: &str, wanted: &str, action: &str) -> Result<(), Error> {
    match type_of(value) {
        found if found == wanted => Ok(()),
        found => Err(Error::invalid(format!(
            "cannot {action} a JSON {found}: choose the rows whose jsonb_typeof is '{wanted}'"
        ))),
    }
}

fn text_of_string(string: &str) -> Result<Cow<'_, str>, Error> {
    scan::unquoted(string).ok_or_else(|| Fault::Invalid.about(string))
}

/// Appends a value as JSON, or as the text that `->>` gives.
fn append(value: &str, as_json: bool, items: &mut LargeStringBuilder) -> Result<(), Error> {
    match value {
        "null" if !as_json => items.append_null(),
        _ if !as_json && value.starts_with('"') => items.append_value(text_of_string(value)?),
        _ => items.append_value(value),
    }
    Ok(())
}

pub(super) fn type_name(call: &Call) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each_text(|row| Ok(documents.cast(row, Kind::Json)?.map(|value| type_of(&value))))
}

pub(super) fn array_length(call: &Call) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each::<_, Int32Array>(|row| {
        let Some(array) = documents.cast(row, Kind::Json)? else { return Ok(None) };
        expect(&array, "array", "get array length of")?;
        Ok(i32::try_from(scan::elements(&array).count()).ok())
    })
}

pub(super) fn elements(call: &Call) -> Result<ArrayRef> {
    let (documents, as_json) = (call.documents(0)?, has_json(&call.result));
    call.each_list(|row, items| {
        let Some(array) = documents.cast(row, call.kind)? else { return Ok(false) };
        expect(&array, "array", "extract elements from")?;
        scan::elements(&array).try_for_each(|element| append(element, as_json, items))?;
        Ok(true)
    })
}

pub(super) fn keys(call: &Call) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each_list(|row, items| {
        let Some(object) = documents.cast(row, call.kind)? else { return Ok(false) };
        expect(&object, "object", "list the keys of")?;
        scan::members(&object).try_for_each(|(key, _)| append(key, false, items))?;
        Ok(true)
    })
}

pub(super) fn members(call: &Call) -> Result<ArrayRef> {
    let (documents, as_json) = (call.documents(0)?, has_json(&call.result));
    let (mut keys, mut values) = (LargeStringBuilder::new(), LargeStringBuilder::new());
    let (mut count, mut ends) = (0, Vec::new());
    for row in 0..call.rows {
        let object = documents.cast(row, call.kind)?;
        if let Some(object) = &object {
            expect(object, "object", "list the members of")?;
            for (key, value) in scan::members(object) {
                append(key, false, &mut keys)?;
                append(value, as_json, &mut values)?;
                count += 1;
            }
        }
        ends.push((count, object.is_some()));
    }
    let value_type = if as_json { call.kind.data_type() } else { DataType::Utf8 };
    let columns =
        vec![column(keys.finish(), &DataType::Utf8)?, column(values.finish(), &value_type)?];
    lists(Arc::new(StructArray::try_new(member_fields(value_type), columns, None)?), &ends)
}

/// Pairs the items of each list with their positions, from 1.
pub(super) fn numbered(call: &Call) -> Result<ArrayRef> {
    let given = as_lists(&call.arguments[0])?;
    let (mut positions, mut numbers, mut ends) = (Vec::new(), Vec::new(), Vec::new());
    for row in 0..call.rows {
        let items = items_of(&given, row).unwrap_or_default();
        numbers.extend(1..=items.len() as i64);
        positions.extend(items.map(|position| position as u64));
        ends.push((positions.len(), given.is_valid(row)));
    }
    let items = take(given.values(), &UInt64Array::from(positions), None)?;
    let fields = numbered_fields(item_type(given.data_type()));
    let columns = vec![items, Arc::new(Int64Array::from(numbers))];
    lists(Arc::new(StructArray::try_new(fields, columns, None)?), &ends)
}

pub(super) fn strip_nulls(call: &Call) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each_text(|row| {
        let Some(document) = documents.cast(row, call.kind)? else { return Ok(None) };
        // What was built of other values may be deeper than they may be.
        scan::check(&document, Kind::Json).map_err(|fault| fault.about(&document))?;
        let mut text = String::new();
        write_without_nulls(scan::trimmed(&document), &mut text);
        match call.kind {
            Kind::Json => Ok(Some(text)),
            Kind::Jsonb => normalized(&text).map(Some).map_err(|fault| fault.about(&text)),
        }
    })
}

pub(super) fn indented(call: &Call) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each_text(|row| Ok(documents.value(row)?.map(|value| value.indented_text())))
}

pub(super) fn contains(call: &Call) -> Result<ArrayRef> {
    let (wholes, parts) = (call.documents(0)?, call.documents(1)?);
    let is_constant = call.arguments[1].len() == 1;
    let constant = if is_constant { parts.value(0)? } else { None };
    call.each::<_, BooleanArray>(|row| {
        let own = if is_constant { None } else { parts.value(row)? };
        let pair = wholes.value(row)?.zip(constant.as_ref().or(own.as_ref()));
        Ok(pair.map(|(whole, part)| whole.contains(part)))
    })
}

pub(super) fn concatenate(call: &Call) -> Result<ArrayRef> {
    let (lefts, rights) = (call.documents(0)?, call.documents(1)?);
    call.each_text(|row| {
        let pair = lefts.value(row)?.zip(rights.value(row)?);
        Ok(pair.map(|(left, right)| left.concatenated(right).text()))
    })
}

pub(super) fn null_if(call: &Call) -> Result<ArrayRef> {
    let (values, others) = (call.documents(0)?, call.documents(1)?);
    call.each_text(|row| {
        let Some((value, other)) = values.value(row)?.zip(others.value(row)?) else {
            return Ok(values.texts.at(row));
        };
        Ok(values.texts.at(row).filter(|_| value.key() != other.key()))
    })
}

/// Changes the document of each row that has an `operand`.
fn edited<Operand>(
    call: &Call,
    operand: impl Fn(usize) -> Option<Operand>,
    edit: impl Fn(&mut Value<'_>, Operand) -> Result<(), Error>,
) -> Result<ArrayRef> {
    let documents = call.documents(0)?;
    call.each_text(|row| {
        let Some((mut value, operand)) = documents.value(row)?.zip(operand(row)) else {
            return Ok(None);
        };
        edit(&mut value, operand)?;
        Ok(Some(value.text()))
    })
}

pub(super) fn delete(call: &Call) -> Result<ArrayRef> {
    let operands = &call.arguments[1];
    if operands.data_type().is_integer() {
        let indexes = strictly(operands, &DataType::Int64)?;
        let indexes = indexes.as_primitive::<Int64Type>();
        let index = |row| at(indexes, row).map(|position| indexes.value(position));
        edited(call, index, |value, index| value.delete_element(index))
    } else if operands.data_type().is_list() {
        let lists = Paths::of(operands)?;
        edited(call, |row| lists.at(row), |value, keys| value.delete_keys(&Vec::from_iter(keys)))
    } else {
        let keys = Texts::of(operands)?;
        edited(call, |row| keys.at(row), |value, key| value.delete_keys(&[Some(key)]))
    }
}

pub(super) fn delete_path(call: &Call) -> Result<ArrayRef> {
    let (documents, paths) = (call.documents(0)?, Paths::of(&call.arguments[1])?);
    call.each_text(|row| {
        let Some((mut value, path)) = documents.value(row)?.zip(paths.at(row)) else {
            return Ok(None);
        };
        value.edit(&Vec::from_iter(path), Edit::Delete)?;
        Ok(Some(value.text()))
    })
}

pub(super) fn set(call: &Call) -> Result<ArrayRef> {
    put(call, true, |value, creates| if creates { Edit::Set(value) } else { Edit::Replace(value) })
}

pub(super) fn insert(call: &Call) -> Result<ArrayRef> {
    put(call, false, |value, is_after| match is_after {
        true => Edit::InsertAfter(value),
        false => Edit::InsertBefore(value),
    })
}

/// The arguments are a document, a path, a value, and a flag with this default.
fn put(call: &Call, default: bool, edit: fn(Value<'_>, bool) -> Edit<'_>) -> Result<ArrayRef> {
    let (documents, paths) = (call.documents(0)?, Paths::of(&call.arguments[1])?);
    let new_values = call.documents(2)?;
    let flags = match call.arguments.get(3) {
        Some(flags) => strictly(flags, &DataType::Boolean)?.as_boolean().clone(),
        None => BooleanArray::from(vec![default]),
    };
    call.each_text(|row| {
        let target = documents.value(row)?.zip(paths.at(row));
        let change = new_values.value(row)?.zip(at(&flags, row));
        let Some(((mut value, path), (new, flag))) = target.zip(change) else { return Ok(None) };
        value.edit(&Vec::from_iter(path), edit(new, flags.value(flag)))?;
        Ok(Some(value.text()))
    })
}
