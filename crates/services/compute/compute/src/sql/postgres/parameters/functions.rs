//! The types of parameters that are arguments of functions.

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::logical_expr::type_coercion::functions::{UDFCoercionExt, fields_with_udf};
use datafusion::sql::sqlparser::ast::{self, ArrayElemTypeDef, ExactNumberInfo};

use self::Shape::{Array, Item, Unrelated};
use super::marker::INTERVAL;
use crate::sql::postgres::postgres_type;
use crate::time::instant_type;

/// The type of an argument, where the engine's signature would allow others than PostgreSQL's does.
pub(super) fn fixed_type(function: &str, position: usize, count: usize) -> Option<ast::DataType> {
    Some(match (function, position, count) {
        ("ntile", 0, _) | ("lag" | "lead" | "nth_value", 1, _) => ast::DataType::Int(None),
        ("factorial" | "from_unixtime" | "to_hex", 0, _) => ast::DataType::BigInt(None),
        ("round" | "trunc", 0, 2) => ast::DataType::Numeric(ExactNumberInfo::None),
        ("to_timestamp", 0, 1) => ast::DataType::DoublePrecision,
        ("date_bin", 0, _) => ast::DataType::Interval { fields: None, precision: None },
        ("encode" | "sha224" | "sha256" | "sha384" | "sha512", 0, _) => ast::DataType::Bytea,
        ("date_part", 0, _) => ast::DataType::Text,
        ("jsonb_insert" | "jsonb_set", 0 | 2, _) => ast::DataType::JSONB,
        ("jsonb_insert" | "jsonb_set", 1, _) => {
            ast::DataType::Array(ArrayElemTypeDef::SquareBracket(ast::DataType::Text.into(), None))
        }
        ("jsonb_insert" | "jsonb_set", 3, _) => ast::DataType::Boolean,
        _ if function.starts_with("json_") => ast::DataType::Text,
        _ => return None,
    })
}

/// What an argument has of the one type that a generic function is called for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Item,
    Array,
    Unrelated,
}

/// Generic functions with the shapes of their arguments. The last shape repeats.
const GENERIC: [(&[&str], &[Shape]); 7] = [
    (&["coalesce", "gcd", "greatest", "lcm", "least", "make_array", "nullif", "nvl"], &[Item]),
    (&["date_bin", "nvl2"], &[Unrelated, Item]),
    (&["lag", "lead"], &[Item, Unrelated, Item]),
    (&["array_prepend"], &[Item, Array]),
    (
        &[
            "array_append",
            "array_has",
            "array_position",
            "array_positions",
            "array_remove",
            "array_remove_all",
            "array_remove_n",
        ],
        &[Array, Item, Unrelated],
    ),
    (&["array_replace", "array_replace_all", "array_replace_n"], &[Array, Item, Item, Unrelated]),
    (
        &[
            "array_concat",
            "array_except",
            "array_has_all",
            "array_has_any",
            "array_intersect",
            "array_union",
        ],
        &[Array],
    ),
];

/// Whether a function returns one of its arguments.
pub(super) fn is_choice(function: &str) -> bool {
    ["coalesce", "greatest", "least", "nullif", "nvl"].contains(&function)
}

pub(super) fn shape(function: &str, position: usize) -> Shape {
    match GENERIC.iter().find(|(names, _)| names.contains(&function)) {
        Some((_, shapes)) => shapes[position.min(shapes.len() - 1)],
        None => Unrelated,
    }
}

/// The first type that a function takes at a position without converting it. PostgreSQL prefers text, and then floats.
pub(super) fn accepted_type(
    function: &impl UDFCoercionExt,
    arguments: &[DataType],
    position: usize,
) -> Option<DataType> {
    let field = |of: &DataType| FieldRef::new(Field::new("", of.clone(), true));
    let is_accepted = |candidate: &DataType| {
        let mut fields: Vec<_> = arguments.iter().map(field).collect();
        fields[position] = field(candidate);
        fields_with_udf(&fields, function).is_ok_and(|converted| {
            postgres_type(converted[position].data_type()) == postgres_type(candidate)
        })
    };
    let candidates = [
        DataType::Utf8,
        DataType::Float64,
        DataType::Int64,
        DataType::Int32,
        DataType::Boolean,
        instant_type(TimeUnit::Nanosecond),
        INTERVAL,
        DataType::new_list(DataType::Utf8, true),
    ];
    match candidates.into_iter().find(is_accepted)? {
        // Lengths and positions have 32 bits in PostgreSQL.
        DataType::Int64 => Some(DataType::Int32),
        other => Some(other),
    }
}
