//! Decodes JSON into messages by the rules of the `jsonpb` that etcd 3.5 uses: names as in the
//! definition or in camel case, 64-bit integers as numbers or strings, bytes in base64 (with line
//! breaks, as `base64` writes them), enum values as names or numbers.
//!
//! # Invariants
//! - Only fields that do not exist are ignored, and not in the requests of [`STRICT_PACKAGE`].
//! - A value that does not fit its field is an error.
//! - Two alternatives of a `oneof` are an error. etcd silently takes one of them.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde_json::Value as Json;

/// Why JSON could not be decoded, for the client that sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Malformed(pub(super) String);

/// Base64 with padding, as every encoder writes it. Stray bits after the last byte are accepted,
/// because a few encoders leave some.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// A misspelled field would send a write to another key space, or drop a condition.
const STRICT_PACKAGE: &str = "synod.transactions.v1";

/// Decodes a message; `null` is an empty one.
pub(super) fn message(
    descriptor: &MessageDescriptor,
    json: &Json,
) -> Result<DynamicMessage, Malformed> {
    if descriptor.package_name() == STRICT_PACKAGE && descriptor.name().ends_with("Request") {
        refuse_unknown_fields(descriptor, json)?;
    }
    let mut message = DynamicMessage::new(descriptor.clone());
    let fields = match json {
        Json::Null => return Ok(message),
        Json::Object(fields) => fields,
        other => return Err(expected("an object", other)),
    };
    for (name, json) in fields {
        let Some(field) = field_of(descriptor, name) else { continue };
        if json.is_null() {
            continue;
        }
        refuse_second_alternative(&message, &field)?;
        let value = value_of(&field, json).map_err(|Malformed(text)| at(name, &text))?;
        message.set_field(&field, value);
    }
    Ok(message)
}

fn refuse_unknown_fields(descriptor: &MessageDescriptor, json: &Json) -> Result<(), Malformed> {
    if let Json::Array(items) = json {
        return items.iter().try_for_each(|item| refuse_unknown_fields(descriptor, item));
    }
    for (name, json) in json.as_object().into_iter().flatten() {
        let Some(field) = field_of(descriptor, name) else {
            let known: Vec<_> = descriptor.fields().map(|it| it.name().to_owned()).collect();
            return Err(Malformed(format!("unknown field {name:?}: use {}", known.join(", "))));
        };
        if let Kind::Message(nested) = field.kind() {
            refuse_unknown_fields(&nested, json).map_err(|Malformed(text)| at(name, &text))?;
        }
    }
    Ok(())
}

fn field_of(descriptor: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    descriptor.get_field_by_name(name).or_else(|| descriptor.get_field_by_json_name(name))
}

fn refuse_second_alternative(
    message: &DynamicMessage,
    field: &FieldDescriptor,
) -> Result<(), Malformed> {
    let Some(choice) = field.containing_oneof() else { return Ok(()) };
    let Some(other) = choice.fields().find(|other| message.has_field(other)) else { return Ok(()) };
    let (one, two) = (other.name(), field.name());
    Err(Malformed(format!("{one} and {two} are both given, but only one of them is allowed")))
}

fn value_of(field: &FieldDescriptor, json: &Json) -> Result<Value, Malformed> {
    assert!(!field.is_map(), "the interfaces have no maps");
    if !field.is_list() {
        return single(&field.kind(), json);
    }
    let Json::Array(items) = json else { return Err(expected("an array", json)) };
    let values = items.iter().map(|item| single(&field.kind(), item));
    Ok(Value::List(values.collect::<Result<_, _>>()?))
}

fn single(kind: &Kind, json: &Json) -> Result<Value, Malformed> {
    match kind {
        Kind::Bool => json.as_bool().map(Value::Bool).ok_or_else(|| expected("a boolean", json)),
        Kind::String => text(json).map(|text| Value::String(text.to_owned())),
        Kind::Bytes => bytes(json),
        Kind::Int32 => integer(json).map(Value::I32),
        Kind::Int64 | Kind::Sint64 => integer(json).map(Value::I64),
        Kind::Uint32 => integer(json).map(Value::U32),
        Kind::Uint64 => integer(json).map(Value::U64),
        Kind::Message(descriptor) => message(descriptor, json).map(Value::Message),
        Kind::Enum(descriptor) => {
            let Some(name) = json.as_str() else { return integer(json).map(Value::EnumNumber) };
            let value = descriptor.get_value_by_name(name);
            let unknown = || format!("unknown value {name:?} for enum {}", descriptor.full_name());
            let value = value.ok_or_else(|| Malformed(unknown()))?;
            Ok(Value::EnumNumber(value.number()))
        }
        other => unreachable!("the interfaces have no fields of kind {other:?}"),
    }
}

/// Decodes an integer, which may be quoted.
fn integer<T: TryFrom<i128>>(json: &Json) -> Result<T, Malformed> {
    let number = match json {
        Json::Number(number) => number.to_string(),
        Json::String(text) => text.clone(),
        other => return Err(expected("a whole number", other)),
    };
    let parsed = number.parse::<i128>().ok().and_then(|number| T::try_from(number).ok());
    parsed.ok_or_else(|| Malformed(format!("{number:?} is no whole number, or out of range")))
}

fn bytes(json: &Json) -> Result<Value, Malformed> {
    let mut text = text(json)?.to_owned();
    text.retain(|letter| letter != '\r' && letter != '\n');
    let decoded = BASE64.decode(text);
    let decoded = decoded.map_err(|error| Malformed(format!("illegal base64 data: {error}")))?;
    Ok(Value::Bytes(decoded.into()))
}

fn text(json: &Json) -> Result<&str, Malformed> {
    json.as_str().ok_or_else(|| expected("a string", json))
}

fn expected(what: &str, found: &Json) -> Malformed {
    let found = match found {
        Json::Null => "null",
        Json::Bool(_) => "a boolean",
        Json::Number(_) => "a number",
        Json::String(_) => "a string",
        Json::Array(_) => "an array",
        Json::Object(_) => "an object",
    };
    Malformed(format!("expected {what}, found {found}"))
}

/// Adds the path of the field to an error: `compare.key: ...`.
fn at(name: &str, text: &str) -> Malformed {
    let nested = text.split_once(':').is_some_and(|(path, _)| !path.contains(' '));
    let separator = if nested { "." } else { ": " };
    Malformed(format!("{name}{separator}{text}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use synod_api::etcdserverpb as pb;
    use synod_frontend::grpc::pool;

    fn range(json: &str) -> Result<pb::RangeRequest, String> {
        let json: Json = serde_json::from_str(json).unwrap();
        let descriptor = pool().get_message_by_name("etcdserverpb.RangeRequest").unwrap();
        let message = message(&descriptor, &json).map_err(|Malformed(text)| text)?;
        Ok(pb::RangeRequest::decode(&message.encode_to_vec()[..]).unwrap())
    }

    #[test]
    fn both_spellings_both_kinds_of_numbers_and_wrapped_base64_are_understood() {
        let expected = pb::RangeRequest {
            key: "foo".into(),
            range_end: "fop".into(),
            limit: 3,
            revision: -1,
            sort_order: 2,
            keys_only: true,
            ..Default::default()
        };
        let camel = r#"{"key":"Zm9v","rangeEnd":"Zm9w\n","limit":"3","revision":-1,"sortOrder":"DESCEND","keysOnly":true}"#;
        let snake = r#"{"key":"Zm\r\n9v","range_end":"Zm9w","limit":3,"revision":"-1","sort_order":2,"keys_only":true,"limitless":[{}],"max_mod_revision":null}"#;
        assert_eq!(range(camel), Ok(expected.clone()));
        assert_eq!(range(snake), Ok(expected));
        assert_eq!(range("null"), Ok(pb::RangeRequest::default()));
    }

    #[test]
    fn a_value_that_does_not_fit_its_field_refuses_the_request_and_is_named() {
        for (json, text) in [
            ("[]", "expected an object, found an array"),
            (r#"{"key":5}"#, "key: expected a string, found a number"),
            (r#"{"key":"Zm9"}"#, "key: illegal base64 data: Invalid padding"),
            (r#"{"key":"Z-_v"}"#, "key: illegal base64 data: Invalid symbol 45, offset 1."),
            (r#"{"limit":1.5}"#, r#"limit: "1.5" is no whole number, or out of range"#),
            (r#"{"limit":"x"}"#, r#"limit: "x" is no whole number, or out of range"#),
            (
                r#"{"limit":9223372036854775808}"#,
                r#"limit: "9223372036854775808" is no whole number, or out of range"#,
            ),
            (r#"{"limit":true}"#, "limit: expected a whole number, found a boolean"),
            (r#"{"keys_only":"true"}"#, "keys_only: expected a boolean, found a string"),
            (
                r#"{"sort_order":"UP"}"#,
                r#"sort_order: unknown value "UP" for enum etcdserverpb.RangeRequest.SortOrder"#,
            ),
        ] {
            assert_eq!(range(json).unwrap_err(), text);
        }
    }

    #[test]
    fn a_commit_with_an_unknown_field_is_refused() {
        let descriptor = pool().get_message_by_name("synod.transactions.v1.CommitRequest").unwrap();
        let decode = |json| message(&descriptor, &serde_json::from_str(json).unwrap());
        for (json, field) in [
            (r#"{"operations":[{"put":{"keyspace":"a"}}]}"#, "keyspace"),
            (r#"{"conditions":[{"compare":{"key_space":"a"}}]}"#, "key_space"),
            (r#"{"success":[]}"#, "success"),
        ] {
            assert!(decode(json).unwrap_err().0.contains(&format!("unknown field {field:?}")));
        }
        assert!(decode(r#"{"operations":[{"put":{"keySpace":"a"}}]}"#).is_ok());
    }

    #[test]
    fn two_alternatives_are_refused_and_the_way_to_them_is_told() {
        let descriptor = pool().get_message_by_name("etcdserverpb.TxnRequest").unwrap();
        let json = r#"{"success":[{"request_put":{"key":"YQ=="},"requestRange":{}}]}"#;
        let json: Json = serde_json::from_str(json).unwrap();
        let Err(Malformed(text)) = message(&descriptor, &json) else { panic!("one can be meant") };
        assert!(
            text.starts_with("success: request_range and request_put are both given")
                || text.starts_with("success: request_put and request_range are both given"),
            "{text}"
        );
        let deep = r#"{"success":[{"request_put":{"key":7}}]}"#;
        let Err(Malformed(text)) = message(&descriptor, &serde_json::from_str(deep).unwrap())
        else {
            panic!("a key is no number")
        };
        assert_eq!(text, "success.request_put.key: expected a string, found a number");
    }
}
