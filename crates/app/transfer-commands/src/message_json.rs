//! A message as JSON: what `synod consume -o json` prints, and `synod produce --from-json` reads.

use bytes::Bytes;
use serde_json::{Map, Value, json};
use synod_cli::text;
use synod_kafka_wire::records::{Header, Record};

pub(crate) fn print(partition: i32, offset: i64, record: &Record) -> Value {
    let pair = |key: Option<&Bytes>, value: Option<&Bytes>| {
        let mut object = Map::new();
        for (name, bytes) in [("key", key), ("value", value)] {
            match bytes {
                Some(bytes) => text::put(&mut object, name, bytes),
                None => drop(object.insert(name.to_owned(), Value::Null)),
            }
        }
        Value::Object(object)
    };
    let mut message = pair(record.key.as_ref(), record.value.as_ref());
    message["partition"] = json!(partition);
    message["offset"] = json!(offset);
    message["timestamp_ms"] = json!(record.timestamp);
    message["headers"] =
        record.headers.iter().map(|it| pair(Some(&it.key), it.value.as_ref())).collect();
    message
}

/// Reads a message. It ignores the partition and the offset, which belong to another topic.
pub(crate) fn parse(line: &[u8], now_ms: i64) -> Result<Record, String> {
    let message: Value =
        serde_json::from_slice(line).map_err(|error| format!("invalid JSON: {error}"))?;
    // Otherwise any other object would become a message that deletes its key.
    if message.get("value").or(message.get("value_hex")).is_none() {
        return Err("it needs a `value`, which may be null, or a `value_hex`".into());
    }
    let header = |header: &Value| {
        let key = bytes(header, "key")?.ok_or("a header needs a `key`")?;
        Ok::<_, String>(Header { key, value: bytes(header, "value")? })
    };
    let headers = match &message["headers"] {
        Value::Null => Vec::new(),
        Value::Array(headers) => headers.iter().map(header).collect::<Result<_, _>>()?,
        _ => return Err("`headers` must be a list of objects with `key` and `value`".into()),
    };
    let timestamp = match &message["timestamp_ms"] {
        Value::Null => now_ms,
        given => given.as_i64().ok_or("`timestamp_ms` must be an integer")?,
    };
    let (key, value) = (bytes(&message, "key")?, bytes(&message, "value")?);
    Ok(Record { offset_delta: 0, timestamp, key, value, headers })
}

fn bytes(object: &Value, name: &str) -> Result<Option<Bytes>, String> {
    match (&object[name], &object[format!("{name}_hex")]) {
        (Value::Null, Value::Null) => Ok(None),
        (Value::String(text), Value::Null) => Ok(Some(text.clone().into())),
        (Value::Null, Value::String(hex)) => match text::bytes(hex, true) {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(_) => Err(format!("`{name}_hex` is not an even number of hex digits")),
        },
        _ => Err(format!("either `{name}` or `{name}_hex` must be a string")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_survives_json() {
        let fields = [None, Some(&b""[..]), Some(b"two\nlines"), Some(b"\xff\0")];
        for (key, value) in fields.into_iter().flat_map(|key| fields.map(|value| (key, value))) {
            let (key, value) = (key.map(Bytes::from), value.map(Bytes::from));
            let headers =
                vec![Header { key: key.clone().unwrap_or_default(), value: value.clone() }; 2];
            let record = Record { offset_delta: 0, timestamp: 7, key, value, headers };
            assert_eq!(parse(print(1, 2, &record).to_string().as_bytes(), 0), Ok(record));
        }
    }

    #[test]
    fn other_json_is_no_message() {
        for line in [r#"{"key":"k"}"#, r#"{"value":1}"#, r#"{"value":"","headers":{}}"#, "[]", "x"]
        {
            assert!(parse(line.as_bytes(), 0).is_err(), "{line}");
        }
    }
}
