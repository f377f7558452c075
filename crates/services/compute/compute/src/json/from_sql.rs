//! SQL's values as JSON, in the text of PostgreSQL's `to_json`.

use std::ops::Range;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, LargeListArray, LargeStringArray, MapArray, StructArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::error::Result;

use super::number::is_number;
use super::scan::write_quoted;
use super::{Kind, texts};
use crate::error::Error;
use crate::text;
use crate::time::{self, Zone};

/// The JSON of each value. NULL stays NULL, and instants are printed in `zone`.
pub(crate) fn to_json(values: &ArrayRef, zone: &Zone) -> Result<LargeStringArray> {
    match values.data_type() {
        json if Kind::of(json).is_some() => Ok(texts(values)),
        DataType::Null => Ok(LargeStringArray::new_null(values.len())),
        DataType::Dictionary(_, plain) => to_json(&cast(values, plain)?, zone),
        DataType::Boolean => Ok(cast(values, &DataType::LargeUtf8)?.as_string().clone()),
        DataType::Struct(_) => records(values.as_struct(), zone),
        DataType::Map(..) => maps(values.as_map(), zone),
        DataType::Timestamp(_, label) => timestamps(values, label.as_ref().map(|_| zone)),
        list if list.is_list() => arrays(&as_lists(values)?, zone),
        other => {
            // NaN and the infinities become strings.
            let json = |text: &str| {
                if other.is_numeric() && is_number(text) { text.to_owned() } else { quoted(text) }
            };
            Ok(text::printed(values, zone)?.iter().map(|text| text.map(json)).collect())
        }
    }
}

/// Gives all kinds of lists one form. A column of NULLs without a type counts as lists too.
pub(crate) fn as_lists(values: &ArrayRef) -> Result<LargeListArray> {
    let item = super::fields_in(values.data_type()).first().map(|item| item.data_type().clone());
    let item = Field::new_list_field(item.unwrap_or(DataType::Null), true);
    Ok(cast(values, &DataType::LargeList(item.into()))?.as_list().clone())
}

/// The positions of a list's items among those of all lists. `None` for NULL.
pub(crate) fn items_of(lists: &LargeListArray, row: usize) -> Option<Range<usize>> {
    let offsets = lists.value_offsets();
    lists.is_valid(row).then(|| offsets[row] as usize..offsets[row + 1] as usize)
}

/// The JSON at a position, or `null`.
pub(crate) fn or_null(texts: &LargeStringArray, position: usize) -> &str {
    if texts.is_valid(position) { texts.value(position) } else { "null" }
}

/// Makes the key of a member of a value's JSON.
pub(crate) fn as_key(json: &str) -> Result<String, Error> {
    match json.as_bytes() {
        b"null" => Err(Error::invalid("the key of an object cannot be null: filter such rows out")),
        [b'[' | b'{', ..] => Err(Error::invalid("the key of an object must be a scalar: cast it")),
        [b'"', ..] => Ok(json.to_owned()),
        _ => Ok(quoted(json)),
    }
}

fn quoted(text: &str) -> String {
    let mut json = String::new();
    write_quoted(text, &mut json);
    json
}

fn arrays(lists: &LargeListArray, zone: &Zone) -> Result<LargeStringArray> {
    let items = to_json(lists.values(), zone)?;
    let array = |positions: Range<usize>| {
        let elements = Vec::from_iter(positions.map(|position| or_null(&items, position)));
        format!("[{}]", elements.join(","))
    };
    Ok((0..lists.len()).map(|row| items_of(lists, row).map(array)).collect())
}

fn records(structs: &StructArray, zone: &Zone) -> Result<LargeStringArray> {
    let mut columns = Vec::new();
    for (field, column) in structs.fields().iter().zip(structs.columns()) {
        columns.push((quoted(field.name()), to_json(column, zone)?));
    }
    let object = |row: usize| {
        let members = columns.iter().map(|(key, texts)| format!("{key}:{}", or_null(texts, row)));
        format!("{{{}}}", Vec::from_iter(members).join(","))
    };
    Ok((0..structs.len()).map(|row| structs.is_valid(row).then(|| object(row))).collect())
}

fn maps(maps: &MapArray, zone: &Zone) -> Result<LargeStringArray> {
    let (keys, values) = (to_json(maps.keys(), zone)?, to_json(maps.values(), zone)?);
    let member = |entry: i32| -> Result<String> {
        let key = as_key(or_null(&keys, entry as usize))?;
        Ok(format!("{key}:{}", or_null(&values, entry as usize)))
    };
    let object = |row: usize| {
        let entries = maps.value_offsets()[row]..maps.value_offsets()[row + 1];
        let members = entries.map(member).collect::<Result<Vec<_>>>()?;
        Ok(format!("{{{}}}", members.join(",")))
    };
    (0..maps.len()).map(|row| maps.is_valid(row).then(|| object(row)).transpose()).collect()
}

/// `zone` is `None` for local times.
fn timestamps(values: &ArrayRef, zone: Option<&Zone>) -> Result<LargeStringArray> {
    let json = |time| {
        let text = match zone {
            Some(zone) => text::timestamp(zone.local(time), &zone.offset_text(time, true))?,
            None => text::timestamp(time, "")?,
        };
        Ok(quoted(&text.replacen(' ', "T", 1)))
    };
    time::times(values)?.into_iter().map(|time| time.map(json).transpose()).collect()
}
