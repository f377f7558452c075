//! Encodes Arrow's values in PostgreSQL's text and binary formats. `arrow-pg` has decimals of only 28 digits, and no zones after 2099.

pub(crate) mod numeric;
pub(crate) mod text;

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, LargeBinaryArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, Float32Type, Float64Type, Int64Type};
use datafusion::arrow::json::writer::{EncoderOptions, make_encoder};
use datafusion::arrow::util::display::array_value_to_string;
use pgwire::api::Type;
use synod_compute::sql::postgres::{postgres_type, type_size};
use synod_compute::time::{self, DAY, Nanos, Span, Zone};

use crate::error::{Error, Result};

/// The binary format counts from the year 2000.
pub(crate) const EPOCH: Nanos = 10_957 * DAY;

/// The encoded values of a column.
pub(crate) type Encoded = LargeBinaryArray;

pub(crate) fn encode(values: &ArrayRef, is_binary: bool, zone: &Zone) -> Result<Encoded> {
    let cast = |to: DataType| {
        cast_with_options(values, &to, &CastOptions { safe: false, ..CastOptions::default() })
    };
    let of = postgres_type(values.data_type());
    match values.data_type() {
        DataType::Dictionary(_, plain) => {
            return encode(&cast(plain.as_ref().clone())?, is_binary, zone);
        }
        _ if of == Type::JSON => return json(values),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            let lists = cast(DataType::LargeList(item.clone()))?;
            return each(lists.as_list::<i64>().iter(), |items| array(&items, is_binary, zone));
        }
        _ => {}
    }
    let micros = |time: Nanos| {
        i64::try_from(time.div_euclid(1000)).map(i64::to_be_bytes).map_err(out_of_range)
    };
    let narrow = |number: Nanos| i32::try_from(number).map(i32::to_be_bytes).map_err(out_of_range);
    match (of.clone(), is_binary) {
        (Type::BOOL, false) => each(values.as_boolean(), |it| Ok(if it { "t" } else { "f" })),
        (Type::BOOL, true) => each(values.as_boolean(), |it| Ok([u8::from(it)])),
        (Type::INT2 | Type::INT4 | Type::INT8, true) => {
            each(cast(DataType::Int64)?.as_primitive::<Int64Type>(), |it| {
                Ok(it.to_be_bytes()[8 - type_size(&of) as usize..].to_vec())
            })
        }
        (Type::FLOAT4, false) => {
            each(cast(DataType::Float32)?.as_primitive::<Float32Type>(), |it| {
                Ok(text::float(it, f32::DIGITS))
            })
        }
        (Type::FLOAT4, true) => {
            each(cast(DataType::Float32)?.as_primitive::<Float32Type>(), |it| Ok(it.to_be_bytes()))
        }
        (Type::FLOAT8, false) => {
            each(values.as_primitive::<Float64Type>(), |it| Ok(text::float(it, f64::DIGITS)))
        }
        (Type::FLOAT8, true) => {
            each(values.as_primitive::<Float64Type>(), |it| Ok(it.to_be_bytes()))
        }
        (Type::NUMERIC, true) => {
            each(cast(DataType::Utf8)?.as_string::<i32>(), |it| Ok(numeric::encode(it)))
        }
        (Type::BYTEA, false) => each(cast(DataType::LargeBinary)?.as_binary::<i64>(), |it| {
            Ok(format!("\\x{}", text::hex(it)))
        }),
        (Type::BYTEA, true) => Ok(cast(DataType::LargeBinary)?.as_binary().clone()),
        (Type::DATE, false) => each(time::times(values)?, |it| text::date(it, "")),
        (Type::DATE, true) => each(time::times(values)?, |it| narrow((it - EPOCH).div_euclid(DAY))),
        (Type::TIME, false) => each(time::times(values)?, |it| Ok(text::clock(it))),
        (Type::TIME, true) => each(time::times(values)?, micros),
        (Type::TIMESTAMP, false) => each(time::times(values)?, |it| text::timestamp(it, "")),
        (Type::TIMESTAMPTZ, false) => each(time::times(values)?, |it| {
            text::timestamp(zone.local(it), &zone.offset_text(it, false))
        }),
        (Type::TIMESTAMP | Type::TIMESTAMPTZ, true) => {
            each(time::times(values)?, |it| micros(it - EPOCH))
        }
        (Type::INTERVAL, false) => each(time::spans(values)?, |it| Ok(text::interval(it))),
        (Type::INTERVAL, true) => each(time::spans(values)?, |Span { months, days, nanos }| {
            Ok([&micros(nanos)?[..], &narrow(days.into())?, &narrow(months.into())?].concat())
        }),
        _ => Ok(cast(DataType::LargeUtf8)?.as_string::<i64>().clone().into()),
    }
}

fn out_of_range(_: std::num::TryFromIntError) -> Error {
    Error::new("22008", "a date, timestamp or interval is out of PostgreSQL's range")
}

fn each<T, B: AsRef<[u8]>>(
    values: impl IntoIterator<Item = Option<T>>,
    mut encode: impl FnMut(T) -> Result<B>,
) -> Result<Encoded> {
    values.into_iter().map(|it| it.map(&mut encode).transpose()).collect()
}

fn json(values: &ArrayRef) -> Result<Encoded> {
    let nulls = values.logical_nulls();
    let rows = (0..values.len())
        .map(|row| nulls.as_ref().is_none_or(|it| it.is_valid(row)).then_some(row));
    // The result of `->`, whose arrays and objects are JSON already.
    if let (DataType::Union(fields, _), Some(union)) = (values.data_type(), values.as_union_opt()) {
        return each(rows, |row| {
            match fields.iter().any(|(id, it)| {
                id == union.type_id(row) && ["array", "object"].contains(&&**it.name())
            }) {
                true => Ok(array_value_to_string(&union.value(row), 0)?.into_bytes()),
                false => Ok(json(&union.value(row))?.value(0).to_vec()),
            }
        });
    }
    let (field, options) = (
        Arc::new(Field::new("", values.data_type().clone(), true)),
        EncoderOptions::default().with_explicit_nulls(true),
    );
    let mut encoder = make_encoder(&field, values, &options)?;
    each(rows, |row| {
        let mut out = Vec::new();
        encoder.encode(row, &mut out);
        Ok(out)
    })
}

fn array(items: &ArrayRef, is_binary: bool, zone: &Zone) -> Result<Vec<u8>> {
    let encoded = encode(items, is_binary, zone)?;
    if !is_binary {
        return Ok(text::array(encoded.iter()).into_bytes());
    }
    // The dimensions, whether there are NULLs, the type, and for the one dimension its length and first index.
    let head = [
        (!items.is_empty()).into(),
        (encoded.null_count() > 0).into(),
        postgres_type(items.data_type()).oid(),
        items.len() as u32,
        1,
    ];
    let mut out: Vec<u8> = head[..if items.is_empty() { 3 } else { 5 }]
        .iter()
        .flat_map(|it| it.to_be_bytes())
        .collect();
    encoded.iter().for_each(|it| put_with_length(&mut out, it));
    Ok(out)
}

pub(crate) fn put_with_length(out: &mut impl bytes::BufMut, value: Option<&[u8]>) {
    out.put_i32(value.map_or(-1, |it| it.len() as i32));
    out.put_slice(value.unwrap_or_default());
}
