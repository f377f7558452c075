//! Encodes messages as JSON by the rules of the `jsonpb` that etcd 3.5 uses: names as in the
//! definition, in the order of the field numbers; zero and empty values left out; 64-bit integers
//! as strings, enum values as names, bytes in base64.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::{DynamicMessage, Kind, Value};
use std::fmt::Write;

/// Appends `message` to `out`.
pub(super) fn message(out: &mut String, message: &DynamicMessage) {
    out.push('{');
    for (index, (field, value)) in message.fields().enumerate() {
        if index > 0 {
            out.push(',');
        }
        quoted(out, field.name());
        out.push(':');
        many(out, &field.kind(), value);
    }
    out.push('}');
}

fn many(out: &mut String, kind: &Kind, value: &Value) {
    let Value::List(values) = value else { return single(out, kind, value) };
    out.push('[');
    for (index, value) in values.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        single(out, kind, value);
    }
    out.push(']');
}

fn single(out: &mut String, kind: &Kind, value: &Value) {
    match value {
        Value::Bool(value) => plain(out, value),
        Value::I32(value) => plain(out, value),
        Value::U32(value) => plain(out, value),
        Value::I64(value) => in_quotes(out, value),
        Value::U64(value) => in_quotes(out, value),
        Value::String(text) => quoted(out, text),
        Value::Bytes(bytes) => {
            out.push('"');
            BASE64_STANDARD.encode_string(bytes, out);
            out.push('"');
        }
        Value::EnumNumber(number) => {
            let name = kind.as_enum().and_then(|names| names.get_value(*number));
            match name {
                Some(name) => quoted(out, name.name()),
                None => plain(out, number),
            }
        }
        Value::Message(value) => message(out, value),
        other => unreachable!("the interfaces have no values such as {other:?}"),
    }
}

fn plain(out: &mut String, value: impl std::fmt::Display) {
    write!(out, "{value}").expect("a string takes everything");
}

fn in_quotes(out: &mut String, value: impl std::fmt::Display) {
    write!(out, "\"{value}\"").expect("a string takes everything");
}

/// Appends `text` as a JSON string.
pub(super) fn quoted(out: &mut String, text: &str) {
    out.push_str(&serde_json::Value::from(text).to_string());
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::{etcdserverpb as pb, mvccpb};
    use synod_frontend::grpc::pool;

    fn json(name: &str, original: &impl prost::Message) -> String {
        let descriptor = pool().get_message_by_name(name).unwrap();
        let dynamic = DynamicMessage::decode(descriptor, &original.encode_to_vec()[..]).unwrap();
        let mut out = String::new();
        message(&mut out, &dynamic);
        out
    }

    #[test]
    fn messages_look_as_etcds_gateway_writes_them() {
        let kv = mvccpb::KeyValue {
            key: "foo".into(),
            create_revision: 2,
            mod_revision: i64::MAX,
            ..Default::default()
        };
        let event = mvccpb::Event { r#type: 1, kv: Some(kv), prev_kv: None };
        let response = pb::WatchResponse {
            header: Some(pb::ResponseHeader { cluster_id: u64::MAX, ..Default::default() }),
            watch_id: -1,
            created: true,
            cancel_reason: "a \"reason\"\n".into(),
            events: vec![event],
            ..Default::default()
        };
        let expected = r#"{"header":{"cluster_id":"18446744073709551615"},"watch_id":"-1","created":true,"cancel_reason":"a \"reason\"\n","events":[{"type":"DELETE","kv":{"key":"Zm9v","create_revision":"2","mod_revision":"9223372036854775807"}}]}"#;
        assert_eq!(json("etcdserverpb.WatchResponse", &response), expected);
        assert_eq!(
            json("etcdserverpb.HashResponse", &pb::HashResponse { header: None, hash: 7 }),
            r#"{"hash":7}"#
        );
        assert_eq!(json("etcdserverpb.PutResponse", &pb::PutResponse::default()), "{}");
    }

    #[test]
    fn an_alternative_that_was_chosen_is_written_even_if_it_is_empty() {
        let response = pb::response_op::Response::ResponsePut(pb::PutResponse::default());
        let response = pb::TxnResponse {
            responses: vec![pb::ResponseOp { response: Some(response) }],
            ..Default::default()
        };
        assert_eq!(
            json("etcdserverpb.TxnResponse", &response),
            r#"{"responses":[{"response_put":{}}]}"#
        );
    }
}
