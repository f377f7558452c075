//! Converts keys, values, ids and times between bytes and text.

use crate::problem::Problem;
use jiff::Timestamp;
use serde_json::{Map, Value};

/// Returns the bytes of an argument, which is hexadecimal if `hex` is set.
pub fn bytes(argument: &str, hex: bool) -> Result<Vec<u8>, Problem> {
    if hex { from_hex(argument) } else { Ok(argument.as_bytes().to_vec()) }
}

fn from_hex(argument: &str) -> Result<Vec<u8>, Problem> {
    hex::decode(argument)
        .map_err(|_| Problem::Usage(format!("`{argument}` is not an even number of hex digits")))
}

/// Returns bytes as text, with unprintable ones escaped.
pub fn readable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || character == '\\' {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        for byte in chunk.invalid() {
            text.push_str(&format!("\\x{byte:02x}"));
        }
    }
    text
}

/// Inserts bytes into a JSON object: as `name` if they are UTF-8, else in hexadecimal as
/// `name_hex`.
pub fn put(object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.to_owned(), Value::from(text)),
        Err(_) => object.insert(format!("{name}_hex"), Value::from(hex::encode(bytes))),
    };
}

/// Parses the hexadecimal id of a lease or member, as etcd's tools write it.
pub fn id(text: &str) -> Result<i64, String> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let id = u64::from_str_radix(digits, 16)
        .map_err(|_| format!("`{text}` is not an id: up to 16 hexadecimal digits"))?;
    Ok(id.cast_signed())
}

/// Returns a moment in UTC, as in RFC 3339.
pub fn time(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|it| Timestamp::from_millisecond(it).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// Parses a time with its zone, or a duration before now. Returns milliseconds since 1970.
pub fn parse_time_ms(text: &str) -> Result<u64, String> {
    let time_ms = match text.parse::<Timestamp>() {
        Ok(time) => u64::try_from(time.as_millisecond()).ok(),
        // A bare number may be meant as seconds since 1970.
        Err(_) if text.parse::<f64>().is_ok() => None,
        Err(_) => crate::duration::parse_days(text).ok().and_then(|ago| {
            synod_clock::machine_time().checked_sub(ago)?.as_millis().try_into().ok()
        }),
    };
    time_ms.ok_or_else(|| {
        "write a time with its zone, such as 2026-03-01T09:30:00Z, or how long ago, such as 15m or 48h"
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_text_survives_in_hexadecimal() {
        let bytes = [0x66, 0xff, 0x00];
        assert_eq!(from_hex(&hex::encode(bytes)).unwrap(), bytes);
        assert_eq!(readable(&bytes), "f\\xff\\u{0}");
        assert!(from_hex("abc").is_err());
        assert!(from_hex("zz").is_err());
        assert!(from_hex("aéb").is_err());
    }

    #[test]
    fn ids_may_use_all_64_bits() {
        assert_eq!(id("ffffffffffffffff"), Ok(-1));
        assert_eq!(id("0x4d"), Ok(77));
        assert!(id("x").is_err());
    }
}
