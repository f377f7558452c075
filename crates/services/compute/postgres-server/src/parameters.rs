//! Turns a parameter into an SQL expression: a literal in quotes, with a cast to its type.

use bytes::Buf;
use pgwire::api::Type;
use synod_compute::text::array_items;
use synod_compute::time::{DAY, Nanos};

use crate::error::{Error, Result};
use crate::values::{EPOCH, JSONB_VERSION, numeric, text};

/// Each type, that of its arrays, and its name in the engine.
const TYPES: [(Type, Type, &str); 22] = [
    (Type::BOOL, Type::BOOL_ARRAY, "BOOLEAN"),
    (Type::BPCHAR, Type::BPCHAR_ARRAY, "TEXT"),
    (Type::BYTEA, Type::BYTEA_ARRAY, "BYTEA"),
    (Type::CHAR, Type::CHAR_ARRAY, "TEXT"),
    (Type::DATE, Type::DATE_ARRAY, "DATE"),
    (Type::FLOAT4, Type::FLOAT4_ARRAY, "REAL"),
    (Type::FLOAT8, Type::FLOAT8_ARRAY, "DOUBLE PRECISION"),
    (Type::INT2, Type::INT2_ARRAY, "SMALLINT"),
    (Type::INT4, Type::INT4_ARRAY, "INT"),
    (Type::INT8, Type::INT8_ARRAY, "BIGINT"),
    (Type::INTERVAL, Type::INTERVAL_ARRAY, "INTERVAL"),
    (Type::JSON, Type::JSON_ARRAY, "JSON"),
    (Type::JSONB, Type::JSONB_ARRAY, "JSONB"),
    (Type::NAME, Type::NAME_ARRAY, "TEXT"),
    (Type::NUMERIC, Type::NUMERIC_ARRAY, "DECIMAL(1, 0)"),
    (Type::OID, Type::OID_ARRAY, "INT"),
    (Type::TEXT, Type::TEXT_ARRAY, "TEXT"),
    (Type::TIME, Type::TIME_ARRAY, "TIME"),
    (Type::TIMESTAMP, Type::TIMESTAMP_ARRAY, "TIMESTAMP"),
    (Type::TIMESTAMPTZ, Type::TIMESTAMPTZ_ARRAY, "TIMESTAMPTZ"),
    (Type::UUID, Type::UUID_ARRAY, "UUID"),
    (Type::VARCHAR, Type::VARCHAR_ARRAY, "TEXT"),
];

type Items = Vec<Option<Vec<u8>>>;

pub(crate) fn expression(oid: u32, value: Option<&[u8]>, is_binary: bool) -> Result<String> {
    let found = TYPES.iter().find(|it| it.0.oid() == oid || it.1.oid() == oid);
    let (single, _, name) = found.ok_or_else(|| {
        Error::unsupported(format!(
            "parameters of the type {} are not supported: send text",
            Type::from_oid(oid).map_or_else(|| oid.to_string(), |it| it.to_string())
        ))
    })?;
    let one = |value: Option<&[u8]>| match value {
        None => Some(format!("CAST(NULL AS {name})")),
        Some(bytes) if is_binary => literal(single, name, &as_text(single, bytes)?),
        Some(bytes) => literal(single, name, str::from_utf8(bytes).ok()?),
    };
    let array = |items: Items| {
        // Lists of ids are long, and a cast of each would take most of a statement's size.
        let is_integer = matches!(*single, Type::INT2 | Type::INT4 | Type::INT8);
        let item = |item: &Option<Vec<u8>>| {
            let plain = item.as_deref().filter(|_| is_integer);
            plain
                .and_then(|bytes| integer(single, bytes, is_binary))
                .or_else(|| one(item.as_deref()))
        };
        let listed = items.iter().map(item).collect::<Option<Vec<_>>>()?.join(",");
        Some(match listed {
            _ if is_integer || items.is_empty() => format!("CAST(ARRAY[{listed}] AS {name}[])"),
            _ => format!("ARRAY[{listed}]"),
        })
    };
    let expression = match value {
        _ if single.oid() == oid => one(value),
        None => Some(format!("CAST(NULL AS {name}[])")),
        Some(bytes) => {
            if is_binary { binary_items(bytes) } else { array_items(bytes) }.and_then(array)
        }
    };
    expression.ok_or_else(|| {
        Error::new(
            if is_binary { "22P03" } else { "22P02" },
            format!("a parameter is not a valid value of the type {single}, or an array of it with one dimension"),
        )
    })
}

/// The digits of an integer that is not negative.
fn integer(of: &Type, bytes: &[u8], is_binary: bool) -> Option<String> {
    let text = if is_binary { as_text(of, bytes)? } else { str::from_utf8(bytes).ok()?.to_owned() };
    text.parse::<i64>().ok().filter(|number| *number >= 0).map(|number| number.to_string())
}

fn literal(of: &Type, name: &str, text: &str) -> Option<String> {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    Some(match *of {
        _ if name == "TEXT" => quoted(text),
        Type::BYTEA => {
            let digits = text.strip_prefix("\\x").map_or_else(
                || (!text.contains('\\')).then(|| hex::encode(text.as_bytes())),
                |it| Some(it.to_owned()),
            )?;
            digits.bytes().all(|it| it.is_ascii_hexdigit()).then(|| format!("X'{digits}'"))?
        }
        Type::NUMERIC => decimal(text.trim())?,
        _ => format!("CAST({} AS {name})", quoted(text)),
    })
}

/// A decimal with exactly the digits of a text such as `1.50` or `1E+3`.
fn decimal(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (sign, unsigned) = mantissa.split_at(mantissa.starts_with(['-', '+']).into());
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = Some(format!("{whole}{fraction}"))
        .filter(|it| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit()))?;
    let scale = i8::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
    let digits =
        digits.trim_start_matches('0').to_owned() + &"0".repeat(scale.min(0).unsigned_abs().into());
    let scale = scale.max(0) as usize;
    let digits = format!("{digits:0>width$}", width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some(format!("CAST('{sign}{whole}.{fraction}' AS DECIMAL({}, {scale}))", digits.len()))
}

/// Converts the binary format.
fn as_text(of: &Type, mut bytes: &[u8]) -> Option<String> {
    let micros = |bytes: &mut &[u8]| Some(Nanos::from(bytes.try_get_i64().ok()?) * 1000);
    let text = match *of {
        Type::BOOL => (bytes.try_get_u8().ok()? != 0).to_string(),
        Type::INT2 => bytes.try_get_i16().ok()?.to_string(),
        Type::INT4 | Type::OID => bytes.try_get_i32().ok()?.to_string(),
        Type::INT8 => bytes.try_get_i64().ok()?.to_string(),
        Type::FLOAT4 => text::float(bytes.try_get_f32().ok()?, f32::DIGITS),
        Type::FLOAT8 => text::float(bytes.try_get_f64().ok()?, f64::DIGITS),
        Type::DATE => text::date(Nanos::from(bytes.try_get_i32().ok()?) * DAY + EPOCH, "").ok()?,
        Type::TIME => text::clock(micros(&mut bytes)?),
        Type::TIMESTAMP => text::timestamp(micros(&mut bytes)? + EPOCH, "").ok()?,
        Type::TIMESTAMPTZ => text::timestamp(micros(&mut bytes)? + EPOCH, "Z").ok()?,
        Type::INTERVAL => format!(
            "{} microseconds {} days {} months",
            bytes.try_get_i64().ok()?,
            bytes.try_get_i32().ok()?,
            bytes.try_get_i32().ok()?
        ),
        Type::UUID => format!("{:032x}", bytes.try_get_u128().ok()?),
        Type::JSONB => return String::from_utf8(bytes.strip_prefix(JSONB_VERSION)?.to_vec()).ok(),
        Type::NUMERIC => return numeric::decode(bytes),
        Type::BYTEA => return Some(format!("\\x{}", hex::encode(bytes))),
        _ => return String::from_utf8(bytes.to_vec()).ok(),
    };
    bytes.is_empty().then_some(text)
}

/// The items of an array with at most one dimension.
fn binary_items(bytes: &[u8]) -> Option<Items> {
    let dimensions = (&bytes[..]).try_get_u32().ok().filter(|it| *it <= 1)?;
    let (mut rest, mut items) = (bytes.get(12 + 8 * dimensions as usize..)?, Items::new());
    while !rest.is_empty() {
        items.push(match usize::try_from(rest.try_get_i32().ok()?) {
            Ok(length) => Some(rest.split_off(..length)?.to_vec()),
            Err(_) => None,
        });
    }
    Some(items)
}

#[cfg(test)]
mod tests {
    use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
    use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn no_value_panics(of in prop::sample::select(TYPES.to_vec()), bytes in prop::collection::vec(prop::sample::select(b"\0\0\0\x01\x7f\x80\xff{},\"\\e-.9"), 0..24)) {
            for (oid, is_binary) in [(of.0.oid(), true), (of.0.oid(), false), (of.1.oid(), true), (of.1.oid(), false)] {
                _ = expression(oid, Some(&bytes), is_binary);
            }
        }

        #[test]
        fn a_text_stays_one_literal(text in r#"['"\\$;\- \na]{0,8}"#) {
            let literal = expression(Type::TEXT.oid(), Some(text.as_bytes()), false).unwrap();
            prop_assert_eq!(Tokenizer::new(&PostgreSqlDialect {}, &literal).tokenize().unwrap(), [Token::SingleQuotedString(text)]);
        }

        #[test]
        fn a_decimal_keeps_its_digits(text in r"-?[019]{1,12}\.[019]{0,12}") {
            prop_assert_eq!(decimal(&numeric::decode(&numeric::encode(&text)).unwrap()), decimal(&text));
        }
    }
}
