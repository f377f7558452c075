//! Encodes Arrow's values in PostgreSQL's text and binary formats. `arrow-pg` has decimals of only 28 digits, and no zones after 2099.

pub(crate) mod numeric;

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, LargeBinaryArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, Float32Type, Float64Type, Int64Type};
use datafusion::arrow::json::writer::{EncoderOptions, make_encoder};
use pgwire::api::Type;
use synod_compute::json::{self, Kind, Verbatim};
use synod_compute::sql::postgres::{postgres_type, type_size};
pub(crate) use synod_compute::text;
use synod_compute::time::{self, DAY, Nanos, Span, Zone};

use crate::error::{Error, Result};

/// The binary format counts from the year 2000.
pub(crate) const EPOCH: Nanos = 10_957 * DAY;

/// In the binary format, this precedes the text of `jsonb`.
pub(crate) const JSONB_VERSION: &[u8] = &[1];

/// The encoded values of a column.
pub(crate) type Encoded = LargeBinaryArray;

pub(crate) fn encode(values: &ArrayRef, is_binary: bool, zone: &Zone) -> Result<Encoded> {
    match postgres_type(values.data_type()) {
        Type::JSON => as_json(values),
        _ if is_binary => binary(values, zone),
        _ => Ok(text::printed(&json::plain_text(values)?, zone)?.into()),
    }
}

fn binary(values: &ArrayRef, zone: &Zone) -> Result<Encoded> {
    let cast = |to: DataType| {
        cast_with_options(values, &to, &CastOptions { safe: false, ..CastOptions::default() })
    };
    match values.data_type() {
        DataType::Dictionary(_, plain) => return binary(&cast(plain.as_ref().clone())?, zone),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            let lists = cast(DataType::LargeList(item.clone()))?;
            return each(lists.as_list::<i64>().iter(), |items| array(&items, zone));
        }
        _ => {}
    }
    let micros = |time: Nanos| {
        i64::try_from(time.div_euclid(1000)).map(i64::to_be_bytes).map_err(out_of_range)
    };
    let narrow = |number: Nanos| i32::try_from(number).map(i32::to_be_bytes).map_err(out_of_range);
    let of = postgres_type(values.data_type());
    match of {
        Type::BOOL => each(values.as_boolean(), |it| Ok([u8::from(it)])),
        Type::INT2 | Type::INT4 | Type::INT8 => {
            each(cast(DataType::Int64)?.as_primitive::<Int64Type>(), |it| {
                Ok(it.to_be_bytes()[8 - type_size(&of) as usize..].to_vec())
            })
        }
        Type::FLOAT4 => {
            each(cast(DataType::Float32)?.as_primitive::<Float32Type>(), |it| Ok(it.to_be_bytes()))
        }
        Type::FLOAT8 => each(values.as_primitive::<Float64Type>(), |it| Ok(it.to_be_bytes())),
        Type::NUMERIC => each(&text::printed(values, zone)?, |it| Ok(numeric::encode(it))),
        Type::BYTEA => Ok(cast(DataType::LargeBinary)?.as_binary().clone()),
        Type::DATE => each(time::times(values)?, |it| narrow((it - EPOCH).div_euclid(DAY))),
        Type::TIME => each(time::times(values)?, micros),
        Type::TIMESTAMP | Type::TIMESTAMPTZ => each(time::times(values)?, |it| micros(it - EPOCH)),
        Type::INTERVAL => each(time::spans(values)?, |Span { months, days, nanos }| {
            Ok([&micros(nanos)?[..], &narrow(days.into())?, &narrow(months.into())?].concat())
        }),
        Type::JSONB => each(&json::texts(values), |it| Ok([JSONB_VERSION, it.as_bytes()].concat())),
        _ => Ok(text::printed(values, zone)?.into()),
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

fn as_json(values: &ArrayRef) -> Result<Encoded> {
    if Kind::of(values.data_type()).is_some() {
        return Ok(json::texts(values).into());
    }
    let nulls = values.logical_nulls();
    let rows = (0..values.len())
        .map(|row| nulls.as_ref().is_none_or(|it| it.is_valid(row)).then_some(row));
    // Arrow has no encoder for unions.
    if let Some(union) = values.as_union_opt() {
        return each(rows, |row| Ok(as_json(&union.value(row))?.value(0).to_vec()));
    }
    let field = Arc::new(Field::new("", values.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let options = options.with_encoder_factory(Arc::new(Verbatim));
    let mut encoder = make_encoder(&field, values, &options)?;
    each(rows, |row| {
        let mut out = Vec::new();
        encoder.encode(row, &mut out);
        Ok(out)
    })
}

fn array(items: &ArrayRef, zone: &Zone) -> Result<Vec<u8>> {
    let encoded = encode(items, true, zone)?;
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
