//! PostgreSQL's type for each of Arrow's.

use datafusion::arrow::datatypes::DataType;
use pgwire::api::Type;

use crate::json::Kind;

/// The type that clients see. Structs, maps and nested lists are JSON.
#[must_use]
pub fn postgres_type(data_type: &DataType) -> Type {
    match data_type {
        DataType::Dictionary(_, values) => postgres_type(values),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _)
            if is_single(item.data_type()) =>
        {
            with_array(item.data_type()).1
        }
        nested if !is_single(nested) => Type::JSON,
        single => with_array(single).0,
    }
}

fn is_single(data_type: &DataType) -> bool {
    !data_type.is_nested() || Kind::of(data_type).is_some()
}

/// The type of a single value, and that of its arrays.
fn with_array(data_type: &DataType) -> (Type, Type) {
    match data_type {
        DataType::Dictionary(_, values) => with_array(values),
        DataType::Boolean => (Type::BOOL, Type::BOOL_ARRAY),
        DataType::Int8 | DataType::UInt8 | DataType::Int16 => (Type::INT2, Type::INT2_ARRAY),
        DataType::UInt16 | DataType::Int32 => (Type::INT4, Type::INT4_ARRAY),
        DataType::UInt32 | DataType::Int64 => (Type::INT8, Type::INT8_ARRAY),
        DataType::Float16 | DataType::Float32 => (Type::FLOAT4, Type::FLOAT4_ARRAY),
        DataType::Float64 => (Type::FLOAT8, Type::FLOAT8_ARRAY),
        DataType::Date32 | DataType::Date64 => (Type::DATE, Type::DATE_ARRAY),
        DataType::Time32(_) | DataType::Time64(_) => (Type::TIME, Type::TIME_ARRAY),
        DataType::Timestamp(_, None) => (Type::TIMESTAMP, Type::TIMESTAMP_ARRAY),
        DataType::Timestamp(_, Some(_)) => (Type::TIMESTAMPTZ, Type::TIMESTAMPTZ_ARRAY),
        DataType::Interval(_) | DataType::Duration(_) => (Type::INTERVAL, Type::INTERVAL_ARRAY),
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => (Type::BYTEA, Type::BYTEA_ARRAY),
        json if Kind::of(json) == Some(Kind::Json) => (Type::JSON, Type::JSON_ARRAY),
        json if Kind::of(json) == Some(Kind::Jsonb) => (Type::JSONB, Type::JSONB_ARRAY),
        number if number.is_numeric() => (Type::NUMERIC, Type::NUMERIC_ARRAY),
        _ => (Type::TEXT, Type::TEXT_ARRAY),
    }
}

/// `atttypmod`: the precision and the scale of a decimal, and -1 for other types.
#[must_use]
pub fn type_modifier(data_type: &DataType) -> i32 {
    match *data_type {
        DataType::Decimal128(digits, scale @ 0..) | DataType::Decimal256(digits, scale @ 0..) => {
            (i32::from(digits) << 16) + i32::from(scale) + 4
        }
        _ => -1,
    }
}

/// `typlen`: the size of a value in bytes, or -1 if it varies.
#[must_use]
pub fn type_size(of: &Type) -> i16 {
    match *of {
        Type::BOOL => 1,
        Type::INT2 => 2,
        Type::INT4 | Type::FLOAT4 | Type::DATE => 4,
        Type::INT8 | Type::FLOAT8 | Type::TIME | Type::TIMESTAMP | Type::TIMESTAMPTZ => 8,
        Type::INTERVAL => 16,
        _ => -1,
    }
}
