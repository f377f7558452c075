//! Converts JSON values to columns, one level of nesting at a time.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ListArray, StructArray};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::arrow::error::ArrowError;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::{Object, Text};
use crate::json::{Kind, scan, value};
use crate::tables::notices::excerpt;
use crate::tables::text::convert::{Converter, Misfit, check_nulls};
use crate::tables::text::read::Wanted;
use crate::tables::text::source::Fault;
use crate::tables::text::values::Notation;

/// The JSON text of a column in each row; `None` for `null` and for a missing key.
type Values<'t> = Vec<Option<&'t str>>;

/// `starts` has the offset of each record.
pub(super) fn of_records(
    records: &[Option<Object<'_>>],
    starts: &[usize],
    wanted: &Wanted,
) -> Result<Vec<ArrayRef>, Fault> {
    let options = &wanted.reading.options;
    let ignores_keys = options.ignore_unknown_keys || options.ignore_errors;
    let is_declared = |column: usize| wanted.reading.is_declared[column];
    let refuses_unknown = wanted.reading.has_all_keys && !ignores_keys;
    let members = members(records, &wanted.fields, is_declared, refuses_unknown)
        .map_err(|misfit| Fault::new(starts[misfit.row], misfit.cause))?;
    let column = |(index, (field, values)): (usize, (&FieldRef, Values<'_>))| {
        let decoder = Decoder { converter: wanted.converter(index, Notation::Plain), ignores_keys };
        let values =
            decoder.column(&values, field.data_type()).and_then(|it| check_nulls(it, field));
        values.map_err(|misfit| misfit.into_fault(field, starts))
    };
    wanted.fields.iter().zip(members).enumerate().map(column).collect()
}

/// Returns the values of each field. A declared name also matches a key in another case, as SQL turns names into lower case.
fn members<'t>(
    objects: &[Option<Object<'t>>],
    fields: &Fields,
    is_declared: impl Fn(usize) -> bool,
    refuses_unknown: bool,
) -> Result<Vec<Values<'t>>, Misfit> {
    let columns: HashMap<_, _> =
        fields.iter().enumerate().map(|(at, it)| (it.name().as_str(), at)).collect();
    let has_declared = (0..fields.len()).any(&is_declared);
    let mut members = vec![vec![None; objects.len()]; fields.len()];
    for (row, object) in objects.iter().enumerate() {
        for (Text(key), value) in object.iter().flat_map(|object| &object.0) {
            let in_other_case = || {
                let lower = has_declared.then(|| key.to_ascii_lowercase())?;
                columns
                    .get(lower.as_str())
                    .filter(|&&at| is_declared(at) && members[at][row].is_none())
            };
            match (columns.get(key.as_ref()).or_else(in_other_case), not_null(value)) {
                (Some(&column), value) => members[column][row] = value,
                (None, Some(_)) if refuses_unknown => return Err(unknown_key(row, key)),
                (None, _) => {}
            }
        }
    }
    Ok(members)
}

fn not_null(value: &RawValue) -> Option<&str> {
    Some(value.get()).filter(|json| *json != "null")
}

fn unknown_key(row: usize, key: &str) -> Misfit {
    let cause = format!(
        "the key \"{}\" is not in the sampled rows: set sample_size => -1 to examine all rows, or \
         ignore_unknown_keys => true",
        excerpt(key)
    );
    Misfit { row, cause }
}

struct Decoder<'a> {
    converter: Converter<'a>,
    ignores_keys: bool,
}

impl Decoder<'_> {
    fn column(&self, values: &[Option<&str>], data_type: &DataType) -> Result<ArrayRef, Misfit> {
        if let Some(kind) = Kind::of(data_type) {
            return self.documents(values, kind);
        }
        match data_type {
            DataType::List(item) => self.list(&self.parse(values, data_type)?, item),
            DataType::Struct(fields) => self.object(&self.parse(values, data_type)?, fields),
            _ => {
                let text = |json| match json {
                    json if str::starts_with(json, '"') => {
                        Some(serde_json::from_str::<Text<'_>>(json).ok()?.0)
                    }
                    json => Some(Cow::Borrowed(json)),
                };
                let texts = self.each(values, data_type, text)?;
                self.converter.convert(texts.iter().map(Option::as_deref), data_type)
            }
        }
    }

    /// A column that is declared as `json` or `jsonb`.
    fn documents(&self, values: &[Option<&str>], kind: Kind) -> Result<ArrayRef, Misfit> {
        let texts = self.each(values, &kind.data_type(), |json| match kind {
            Kind::Json => scan::check(json, kind).ok().map(|()| Cow::Borrowed(json)),
            Kind::Jsonb => value::normalized(json).ok().map(Cow::Owned),
        })?;
        Ok(kind.column(texts.into_iter().collect()))
    }

    fn parse<'t, T: Deserialize<'t>>(
        &self,
        values: &[Option<&'t str>],
        data_type: &DataType,
    ) -> Result<Vec<Option<T>>, Misfit> {
        self.each(values, data_type, |json| serde_json::from_str(json).ok())
    }

    fn each<'t, T>(
        &self,
        values: &[Option<&'t str>],
        data_type: &DataType,
        parse: impl Fn(&'t str) -> Option<T>,
    ) -> Result<Vec<Option<T>>, Misfit> {
        let one =
            |(row, json): (usize, &Option<&'t str>)| match json.map(|json| (json, parse(json))) {
                Some((json, None)) if !self.converter.ignores_errors => {
                    Err(self.converter.misfit(row, json, data_type))
                }
                parsed => Ok(parsed.and_then(|(_, value)| value)),
            };
        values.iter().enumerate().map(one).collect()
    }

    fn list(&self, lists: &[Option<Vec<&RawValue>>], item: &FieldRef) -> Result<ArrayRef, Misfit> {
        let lengths = lists.iter().map(|list| list.as_ref().map_or(0, Vec::len));
        let offsets = OffsetBuffer::<i32>::from_lengths(lengths);
        let items: Values<'_> = lists.iter().flatten().flatten().map(|it| not_null(it)).collect();
        let items = self.column(&items, item.data_type()).map_err(|misfit| Misfit {
            row: offsets.partition_point(|&start| start as usize <= misfit.row).saturating_sub(1),
            ..misfit
        })?;
        let lists = ListArray::try_new(item.clone(), offsets, items, validity(lists));
        Ok(Arc::new(lists.map_err(refused)?))
    }

    fn object(&self, objects: &[Option<Object<'_>>], fields: &Fields) -> Result<ArrayRef, Misfit> {
        let is_declared = self.converter.is_declared;
        let members =
            members(objects, fields, |_| is_declared, !is_declared && !self.ignores_keys)?;
        let columns =
            fields.iter().zip(members).map(|(field, it)| self.column(&it, field.data_type()));
        let columns = columns.collect::<Result<_, _>>()?;
        let (fields, rows) = (fields.clone(), objects.len());
        let objects = StructArray::try_new_with_length(fields, columns, validity(objects), rows);
        Ok(Arc::new(objects.map_err(refused)?))
    }
}

fn validity<T>(values: &[Option<T>]) -> Option<NullBuffer> {
    Some(values.iter().map(Option::is_some).collect())
}

fn refused(error: ArrowError) -> Misfit {
    Misfit { row: 0, cause: error.to_string() }
}
