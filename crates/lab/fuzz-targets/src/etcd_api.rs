//! Requests to the client port: JSON for the gateway, and gRPC.

use crate::Target;
use crate::input::{exact_parts, joined};
use crate::loopback::exchange;
use bytes::Bytes;
use prost::Message;
use synod_access::AccessControl;
use synod_api::etcdserverpb as pb;
use synod_api::synod::transactions::v1 as transactions;
use synod_etcd_server::gateway_paths;
use synod_service::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The number of a call in one byte, and the body that is posted to it.
pub(crate) const GATEWAY: Target = Target {
    name: "json_gateway",
    run: |input| {
        let Some(((path, _), body)) = call_of(input) else { return false };
        let rest =
            format!(" HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", body.len());
        let request = [b"POST ", path.as_bytes(), rest.as_bytes(), body].concat();
        exchange(serve, async |mut socket| {
            socket.write_all(&request).await.ok()?;
            let mut start = *b"HTTP/1.1 000";
            socket.read_exact(&mut start).await.ok()?;
            Some(start.ends_with(b"200"))
        })
    },
    seeds: || {
        let put = r#"{"key":"YQ==","value":"Yg==","lease":"0","prev_kv":true}"#;
        let txn = format!(
            r#"{{"compare":[{{"key":"YQ==","target":"MOD","result":0,"modRevision":0}}],"success":[{{"request_put":{put}}},{{"requestTxn":{{}}}}]}}"#
        );
        let commit = r#"{"conditions":[{"compare":{"key":"YQ=="}}],"operations":[{"put":{"key":"ems6L2E="}},{"delete":{"key":"YQ=="}}],"id":"a","id_lifetime_seconds":9,"znode_digests":["a:b"]}"#;
        let bodies = [
            ("transactions/commit", commit),
            ("transactions/read", r#"{"keys":[{"key":"ems6L2E="},{"key_space":"","key":"YQ=="}]}"#),
            ("kv/put", put),
            ("kv/txn", &txn),
            ("kv/range", r#"{"key":"AA==","range_end":"AA==","limit":1e1,"sort_order":"DESCEND"}"#),
            ("lease/grant", r#"{"TTL":10,"ID":"7"}"#),
            ("lease/keepalive", r#"{"ID":7} {"ID":"\u0037"}"#),
            ("watch", "{\"create_request\":{\"key\":\"YQ==\",\"filters\":[\"NOPUT\",1]}}\n{}"),
        ];
        let with_fields = bodies.map(|(path, body)| seed(path, body.as_bytes()));
        let every_call = calls().map(|(path, _)| seed(&path, b"{}"));
        // Half of the mutations start from a body with fields.
        every_call.zip(with_fields.iter().cloned().cycle()).flat_map(<[_; 2]>::from).collect()
    },
    is_slow: true,
};

/// The number of a call in one byte, its message, and its `grpc-timeout` as a second part.
pub(crate) const GRPC: Target = Target {
    name: "grpc",
    run: |input| {
        let Some(((_, path), rest)) = call_of(input) else { return false };
        exchange(serve, async |socket| call(socket, &path, exact_parts(rest)).await)
    },
    seeds: || {
        use pb::request_op::Request;
        let put = pb::PutRequest { key: "a".into(), value: "b".into(), ..Default::default() };
        let range = pb::RangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            limit: 1,
            revision: 1,
            ..Default::default()
        };
        let operations = [Request::RequestPut(put.clone()), Request::RequestRange(range.clone())];
        let success = operations.map(|request| pb::RequestOp { request: Some(request) }).into();
        let compare = vec![pb::Compare { key: "a".into(), ..Default::default() }];
        let txn = pb::TxnRequest { compare, success, failure: Vec::new() };
        let znode = transactions::Put { key: "zk:/a".into(), ..Default::default() };
        let kind = Some(transactions::operation::Kind::Put(znode));
        let compare = txn.compare.first().cloned();
        let commit = transactions::CommitRequest {
            conditions: vec![transactions::Condition { compare, ..Default::default() }],
            operations: vec![transactions::Operation { kind }],
            id: "a".into(),
            ..Default::default()
        };
        let messages = [
            ("Transactions/Commit", commit.encode_to_vec()),
            ("KV/Put", put.encode_to_vec()),
            ("KV/Range", range.encode_to_vec()),
            ("KV/Txn", txn.encode_to_vec()),
            ("Lease/LeaseGrant", pb::LeaseGrantRequest { ttl: 10, id: 7 }.encode_to_vec()),
        ];
        let with_fields =
            messages.map(|(call, message)| seed(call, &joined(&[&message[..], b"9S"])));
        let every_call = calls().map(|(_, path)| seed(&path, b""));
        every_call.zip(with_fields.iter().cloned().cycle()).flat_map(<[_; 2]>::from).collect()
    },
    is_slow: true,
};

/// The gateway's and gRPC's path of each call, except those after which the node would dial an address from the input.
fn calls() -> impl Iterator<Item = (String, String)> {
    gateway_paths()
        .filter(|(_, path)| !path.ends_with("/MemberAdd") && !path.ends_with("/MemberUpdate"))
}

/// Returns the gateway's and gRPC's path of the call that the input begins with, and the rest.
fn call_of(input: &[u8]) -> Option<((String, String), &[u8])> {
    let (number, rest) = input.split_first()?;
    let calls: Vec<_> = calls().collect();
    Some((calls[usize::from(*number) % calls.len()].clone(), rest))
}

/// Returns an input for the call of which one path ends in `name`.
fn seed(name: &str, rest: &[u8]) -> Vec<u8> {
    let number = calls().position(|(json, grpc)| json.ends_with(name) || grpc.ends_with(name));
    [&[u8::try_from(number.unwrap()).unwrap()], rest].concat()
}

async fn serve(listener: TcpListener, access: AccessControl) {
    let never = std::future::pending();
    synod_server::client_port::serve(listener, access, Limits::default(), never).await;
}

async fn call(socket: TcpStream, path: &str, [message, timeout]: [Bytes; 2]) -> Option<bool> {
    let uri = http::Uri::builder().scheme("http").authority("localhost").path_and_query(path);
    let head = http::Request::post(uri.build().ok()?).header("content-type", "application/grpc");
    let head = head.header("grpc-timeout", &timeout[..]).body(()).ok()?;
    let (sender, connection) = h2::client::handshake(socket).await.ok()?;
    tokio::spawn(connection);
    let (response, mut body) = sender.ready().await.ok()?.send_request(head, false).ok()?;
    let length = u32::try_from(message.len()).ok()?.to_be_bytes();
    body.send_data([&[0], &length[..], &message].concat().into(), true).ok()?;
    // Only an error has its status in the head.
    Some(!response.await.ok()?.headers().contains_key("grpc-status"))
}
