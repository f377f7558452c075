//! The types `json` and `jsonb`, and their values.
//!
//! A column of either type is a struct with one field of text, whose name tells the type. Unlike the metadata of a field, such a type
//! survives every operator and the encoding of plans, and DataFusion converts it to no other type by itself.
//!
//! # Invariants
//! - The text of a `json` value is valid JSON. That of a `jsonb` value is also normalized: it is what PostgreSQL prints.
//! - No struct of these types leaves the engine: see [`as_text`].

pub(crate) mod edit;
pub(crate) mod from_sql;
pub(crate) mod number;
mod output;
pub(crate) mod scan;
pub(crate) mod value;

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, LargeStringArray, StructArray, make_array,
};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::arrow::error::ArrowError;

pub use self::output::{
    Verbatim, as_text, from_text, plain_text, schema_as_text, schema_from_text,
};
pub(crate) use self::output::{text_type, without_marks};

/// One of the two types of JSON.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kind {
    /// Keeps its text as it was written.
    Json,
    /// Has sorted keys without duplicates, and numbers without exponents.
    Jsonb,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Json, Self::Jsonb];

    /// `None` for any other type.
    #[must_use]
    pub fn of(data_type: &DataType) -> Option<Self> {
        let DataType::Struct(fields) = data_type else { return None };
        let [field] = &fields[..] else { return None };
        let kind = Self::ALL.into_iter().find(|kind| kind.field_name() == field.name());
        kind.filter(|_| *field.data_type() == DataType::LargeUtf8)
    }

    /// The name in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Jsonb => "jsonb",
        }
    }

    /// The type in Arrow.
    #[must_use]
    pub fn data_type(self) -> DataType {
        DataType::Struct(self.fields())
    }

    /// Makes a column of texts that meet this type's invariant.
    pub(crate) fn column(self, texts: LargeStringArray) -> ArrayRef {
        let nulls = texts.nulls().cloned();
        Arc::new(StructArray::new(self.fields(), vec![Arc::new(texts)], nulls))
    }

    fn fields(self) -> Fields {
        vec![Field::new(self.field_name(), DataType::LargeUtf8, true)].into()
    }

    fn field_name(self) -> &'static str {
        match self {
            Self::Json => "synod.json",
            Self::Jsonb => "synod.jsonb",
        }
    }
}

/// The texts of a column of JSON.
///
/// # Panics
/// The column has another type.
#[must_use]
pub fn texts(column: &dyn Array) -> LargeStringArray {
    let texts = column.as_struct().column(0).as_string::<i64>();
    // Some of Arrow's kernels mark only the struct as NULL.
    let nulls = NullBuffer::union(column.nulls(), texts.nulls());
    if nulls.as_ref().map_or(0, NullBuffer::null_count) == texts.null_count() {
        return texts.clone();
    }
    LargeStringArray::new(texts.offsets().clone(), texts.values().clone(), nulls)
}

/// Whether a type is JSON, or a list, struct or map with JSON in it.
pub(crate) fn has_json(data_type: &DataType) -> bool {
    Kind::of(data_type).is_some()
        || fields_in(data_type).iter().any(|field| has_json(field.data_type()))
}

fn fields_in(data_type: &DataType) -> &[FieldRef] {
    use DataType::{FixedSizeList, LargeList, List, Map, Struct};
    match data_type {
        Struct(fields) => fields,
        List(item) | LargeList(item) | FixedSizeList(item, _) | Map(item, _) => {
            std::slice::from_ref(item)
        }
        _ => &[],
    }
}

/// Applies `change` to the fields directly within a type.
fn with_fields(data_type: &DataType, change: impl Fn(&FieldRef) -> FieldRef) -> DataType {
    use DataType::{FixedSizeList, LargeList, List, Map, Struct};
    match data_type {
        Struct(fields) => Struct(fields.iter().map(change).collect()),
        List(item) => List(change(item)),
        LargeList(item) => LargeList(change(item)),
        FixedSizeList(item, length) => FixedSizeList(change(item), *length),
        Map(entry, is_sorted) => Map(change(entry), *is_sorted),
        other => other.clone(),
    }
}

/// Converts a column to a type that differs from its own only where one of the two has JSON. `change` converts those parts.
pub(crate) fn convert_parts<E: From<ArrowError>>(
    column: &ArrayRef,
    to: &DataType,
    change: &impl Fn(&ArrayRef, &DataType) -> Result<ArrayRef, E>,
) -> Result<ArrayRef, E> {
    if column.data_type() == to {
        return Ok(column.clone());
    }
    if Kind::of(column.data_type()).or(Kind::of(to)).is_some() {
        return change(column, to);
    }
    let data = column.to_data();
    let children = data.child_data().iter().zip(fields_in(to)).map(|(child, field)| {
        Ok(convert_parts(&make_array(child.clone()), field.data_type(), change)?.to_data())
    });
    let children = children.collect::<Result<_, E>>()?;
    Ok(make_array(data.into_builder().data_type(to.clone()).child_data(children).build()?))
}
