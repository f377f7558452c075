//! Writes down what a request is about.

use crate::grpc::method_at;
use bytes::Bytes;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};
use std::fmt::Write;

/// The fields that name something. No other field is ever written: it could hold a secret or a value.
const NAMES: [&str; 46] = [
    "ID",
    "id",
    "isLearner",
    "key",
    "lease",
    "name",
    "no_password",
    "peerURLs",
    "permType",
    "physical",
    "range_end",
    "revision",
    "role",
    "targetID",
    "user",
    "watch_id",
    "action",
    "alarm",
    "memberID",
    "topic",
    "port",
    "quota_bytes",
    "requests_per_second",
    "bytes_per_second",
    "connections",
    "endpoint",
    "bucket",
    "prefix",
    "key_space",
    "source",
    "gid",
    "undo",
    "allowed",
    "kind",
    "pattern",
    "consumer_group",
    "partitions",
    "transactional_id",
    "table",
    "groups",
    "blocks_public_access",
    "keeps_versions",
    "member",
    "path",
    "adopt",
    "force",
];

/// The field by which a request only asks what it would change.
const DRY_RUN: &str = "dry_run";

/// The longest text, in bytes. It has every name that people choose, and the first keys of a transaction.
const TEXT_BYTES_MAX: usize = 512;

/// What the call at a path is about, such as `key=config/a`; nothing if that is not known.
pub(super) fn of_call(path: &str, message: Option<Bytes>) -> String {
    let mut text = String::new();
    let decoded = method_at(path)
        .zip(message)
        .and_then(|(method, message)| DynamicMessage::decode(method.input(), message).ok());
    let Some(message) = decoded else { return text };
    // First, so that long names cannot push it out.
    if message.has_field_by_name(DRY_RUN) {
        text = format!("{DRY_RUN}=true");
    }
    add_message(&mut text, &message);
    text
}

fn add_message(text: &mut String, message: &DynamicMessage) {
    for field in message.descriptor().fields() {
        let value = message.get_field(&field);
        match (field.kind(), &*value) {
            // The first value of an enumeration counts as not set, and means something.
            (Kind::Enum(kind), Value::EnumNumber(number)) => {
                let name =
                    kind.get_value(*number).map(|value| Value::String(value.name().to_owned()));
                add_value(text, field.name(), &name.unwrap_or(Value::EnumNumber(*number)));
            }
            _ if field.name() == "credentials" => {}
            // Also the default one, so that no key seems to be in the key space before it.
            (_, value) if message.has_field(&field) || field.name() == "key_space" => {
                add_value(text, field.name(), value)
            }
            _ => {}
        }
    }
}

fn add_value(text: &mut String, name: &str, value: &Value) {
    if text.len() >= TEXT_BYTES_MAX {
        return;
    }
    match value {
        Value::Message(message) => add_message(text, message),
        Value::List(values) => values.iter().for_each(|value| add_value(text, name, value)),
        value if NAMES.contains(&name) => {
            if !text.is_empty() {
                text.push(' ');
            }
            let space = TEXT_BYTES_MAX.saturating_sub(text.len());
            let shown = |bytes: &[u8]| bytes[..bytes.len().min(space)].escape_ascii().to_string();
            let written = match value {
                Value::Bytes(bytes) => write!(text, "{name}={}", shown(bytes)),
                Value::String(string) => {
                    // People write passwords behind names.
                    let is_name = ["name", "user"].contains(&name);
                    let string = string.split(':').next().filter(|_| is_name).unwrap_or(string);
                    write!(text, "{name}={}", shown(string.as_bytes()))
                }
                Value::Bool(value) => write!(text, "{name}={value}"),
                Value::I32(value) | Value::EnumNumber(value) => write!(text, "{name}={value}"),
                Value::I64(value) if name == "revision" => write!(text, "{name}={value}"),
                // Ids of leases.
                Value::I64(value) => write!(text, "{name}={value:x}"),
                Value::U32(value) => write!(text, "{name}={value}"),
                Value::U64(value) if name == "quota_bytes" => write!(text, "{name}={value}"),
                Value::U64(value) => write!(text, "{name}={value:x}"),
                _ => Ok(()),
            };
            written.expect("a string takes everything");
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::pool;
    use pb::request_op::Request;
    use prost::Message;
    use prost_reflect::FieldDescriptor;
    use synod_api::authpb::Permission;
    use synod_api::etcdserverpb as pb;

    fn text(path: &str, message: &impl Message) -> String {
        of_call(path, Some(message.encode_to_vec().into()))
    }

    #[test]
    fn each_key_of_a_transaction_has_its_key_space() {
        use synod_api::synod::transactions::v1 as pb;
        let key = |key_space: &str, key: &'static str| pb::Key {
            item: None,
            key_space: key_space.into(),
            key: key.into(),
        };
        let credentials =
            vec![pb::Credentials { key_space: "other".into(), token: "secret".into() }];
        let read = pb::ReadRequest {
            keys: vec![key("orders", "a"), key("", "b")],
            credentials,
            ..Default::default()
        };
        let logged = text("/synod.transactions.v1.Transactions/Read", &read);
        assert_eq!(logged, "key_space=orders key=a key_space= key=b");
    }

    #[test]
    fn a_dry_run_is_marked_however_long_its_names_are() {
        use synod_api::synod::apply::v1::ApplyRequest;
        let logged = |path: &str, dry_run| {
            let request = ApplyRequest { path: path.to_owned(), dry_run, ..Default::default() };
            text("/synod.apply.v1.Declarations/Apply", &request)
        };
        assert_eq!(logged("a.toml", false), "path=a.toml");
        assert_eq!(logged("a.toml", true), "dry_run=true path=a.toml");
        assert!(logged(&"a".repeat(TEXT_BYTES_MAX), true).starts_with("dry_run=true path=a"));
    }

    #[test]
    fn names_are_written_and_secrets_are_not() {
        let (name, secret) = ("ann".to_owned(), "secret".to_owned());
        let hashed_password = secret.clone();
        let options = None;
        let add = pb::AuthUserAddRequest { name, password: secret, options, hashed_password };
        assert_eq!(text("/etcdserverpb.Auth/UserAdd", &add), "name=ann");
        let name = "ann:secret".to_owned();
        let log_in = pb::AuthenticateRequest { name, ..Default::default() };
        assert_eq!(text("/etcdserverpb.Auth/Authenticate", &log_in), "name=ann");
        let perm = Some(Permission { key: "a".into(), ..Default::default() });
        let grant = pb::AuthRoleGrantPermissionRequest { name: "r".to_owned(), perm };
        let expected = "name=r permType=READ key=a";
        assert_eq!(text("/etcdserverpb.Auth/RoleGrantPermission", &grant), expected);
        let revoke = pb::LeaseRevokeRequest { id: 0x16fa };
        assert_eq!(text("/etcdserverpb.Lease/LeaseRevoke", &revoke), "ID=16fa");
        let put = |key: &'static [u8]| {
            let (key, value) = (key.into(), "secret".into());
            let put = pb::PutRequest { key, value, ..Default::default() };
            pb::RequestOp { request: Some(Request::RequestPut(put)) }
        };
        let success = vec![put(b"a"), put(b"b\n\xff")];
        let txn = pb::TxnRequest { success, ..Default::default() };
        assert_eq!(text("/etcdserverpb.KV/Txn", &txn), r"key=a key=b\n\xff");
        let (key, range_end) = (vec![b'k'; 30_000].into(), "z".into());
        let long = pb::RangeRequest { key, range_end, ..Default::default() };
        assert!(text("/etcdserverpb.KV/Range", &long).len() < 600);
        assert_eq!(of_call("/no.such/Call", Some(Bytes::new())), "");
        assert_eq!(of_call("/etcdserverpb.KV/Range", Some(Bytes::from_static(b"\xff"))), "");
    }

    /// A new message cannot bring a field that looks like a name and is a secret.
    #[test]
    fn no_field_that_is_written_may_hold_a_secret() {
        for message in pool().all_messages() {
            let written = |field: &FieldDescriptor| {
                NAMES.contains(&field.name()) && field.kind() != Kind::Bool
            };
            for field in message.fields().filter(written) {
                let name = field.name().to_lowercase();
                assert!(!["password", "token", "secret"].iter().any(|it| name.contains(it)));
            }
        }
        let unused = |name: &&&str| {
            !pool().all_messages().any(|message| message.get_field_by_name(name).is_some())
        };
        assert_eq!(NAMES.iter().filter(unused).collect::<Vec<_>>(), Vec::<&&str>::new());
    }
}
