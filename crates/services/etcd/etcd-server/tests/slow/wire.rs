//! Calls of the KV service at the level of bytes: valid ones in every form, and invalid ones.

use crate::common::http::get;
use crate::common::server::Server;
use crate::common::wire::{Answer, Wire, framed, put, whole};
use bytes::Bytes;
use h2::Reason;
use synod_access::Backend;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_mvcc::{Attempt, IntentWrite, Part, TransactionCommand};
use synod_service::limits::{REQUEST_BYTES_MAX, REQUEST_OVERHEAD_BYTES};
use synod_test_node::{HostFault, TestNode};

async fn start() -> (Server, Wire) {
    let server = Server::start().await;
    let wire = Wire::connect(&server.endpoint).await;
    (server, wire)
}

fn outcome(answer: &Answer) -> (&str, &str) {
    (answer.text("grpc-status"), answer.text("grpc-message"))
}

#[tokio::test]
async fn a_message_may_come_in_any_pieces() {
    let (server, wire) = start().await;
    let whole = put("a");
    let bytes = whole.iter().map(|byte| Bytes::copy_from_slice(&[*byte]));
    let halves = [whole.slice(..7), Bytes::new(), whole.slice(7..)];
    assert_eq!(outcome(&wire.ask("Put", &[], bytes).await), ("0", ""));
    assert_eq!(outcome(&wire.ask("Put", &[], halves).await), ("0", ""));
    assert_eq!(
        server.backend.reader(&TestNode::CONTEXT).unwrap().revision().0,
        3,
        "both are written"
    );
}

#[tokio::test]
async fn what_is_no_message_is_refused_and_nothing_is_done() {
    let (server, wire) = start().await;
    let whole = put("a");
    let large = REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES + 1;
    let garbage = framed(0, 3, &[0xff; 3]);
    for (why, body, status) in [
        ("there is none", Bytes::new(), "13"),
        ("a head alone", whole.slice(..5), "13"),
        ("a part", whole.slice(..whole.len() - 1), "13"),
        ("more", [whole.clone(), whole.clone()].concat().into(), "13"),
        ("it is compressed, and nobody said how", framed(1, 1, b"x"), "13"),
        ("it is too large, and said so at once", framed(0, large, b""), "8"),
        ("it is something else", garbage, "13"),
    ] {
        let answer = wire.ask("Put", &[], [body]).await;
        assert_eq!(answer.text("grpc-status"), status, "{why}: {answer:?}");
    }
    assert_eq!(
        server.backend.reader(&TestNode::CONTEXT).unwrap().revision().0,
        1,
        "nothing is written"
    );
    assert_eq!(outcome(&wire.ask("Put", &[], [whole]).await).0, "0", "the connection is as it was");
}

/// A client that names an encoding is answered by the layers that everything else goes through.
#[tokio::test]
async fn both_ways_answer_alike() {
    let (_server, wire) = start().await;
    wire.ask("Put", &[], [put("there")]).await;
    let range = |key: &str, revision| {
        whole(&pb::RangeRequest { key: key.to_owned().into(), revision, ..Default::default() })
    };
    let large = REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES + 1;
    for (call, body) in [
        ("Range", range("there", 0)),
        ("Range", range("missing", 0)),
        ("Range", range("", 0)),
        ("Range", range("there", 99)),
        ("Put", put("")),
        ("Put", framed(0, large, b"")),
        ("DeleteRange", range("missing", 0)),
        ("Txn", framed(0, 0, b"")),
        ("Nothing", framed(0, 0, b"")),
    ] {
        let short = wire.ask(call, &[], [body.clone()]).await;
        let long = wire.ask(call, &[("grpc-encoding", "identity")], [body]).await;
        assert_eq!(short, long, "{call}");
    }
}

/// A key that a transaction of somebody else holds for as long as the test runs.
async fn hold(server: &Server, key: &'static str) {
    server.backend.host().inject(Some(HostFault::KeepIntents));
    let part = Part { writes: vec![(key.into(), IntentWrite::put("x"))], ..Part::default() };
    let prepare = TransactionCommand::Prepare(Attempt::default(), part).into();
    server.backend.propose(&TestNode::CONTEXT, &prepare).await.unwrap().result.unwrap();
}

async fn until_counted(server: &Server, code: &str) {
    let line = format!(
        r#"grpc_server_handled_total{{grpc_code="{code}",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}} 1"#
    );
    until_metrics_have(server, &line).await;
}

async fn until_metrics_have(server: &Server, line: &str) {
    while !get(&server.endpoint, "/metrics").await.body.contains(line) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_call_ends_with_its_deadline_or_when_its_client_gives_it_up() {
    let (server, wire) = start().await;
    hold(&server, "held").await;
    let late = wire.ask("Put", &[("grpc-timeout", "5m")], [put("held")]).await;
    assert_eq!(outcome(&late), ("4", "context%20deadline%20exceeded"));
    until_counted(&server, "DeadlineExceeded").await;
    let (answer, mut body) = wire.begin("Put", &[]).await;
    body.send_data(put("held"), true).unwrap();
    let started = r#"grpc_server_started_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2"#;
    until_metrics_have(&server, started).await;
    body.send_reset(Reason::CANCEL);
    assert!(answer.await.is_err());
    until_counted(&server, "Canceled").await;
}

#[tokio::test]
async fn a_large_answer_waits_for_its_client_and_others_do_not() {
    let (_server, wire) = start().await;
    let value = vec![b'v'; REQUEST_BYTES_MAX / 2];
    let large = pb::PutRequest { key: "a".into(), value: value.into(), ..Default::default() };
    wire.ask("Put", &[], [whole(&large)]).await;
    let (unread, mut body) = wire.begin("Range", &[]).await;
    let range = pb::RangeRequest { key: "a".into(), ..Default::default() };
    body.send_data(whole(&range), true).unwrap();
    let unread = unread.await.unwrap();
    assert_eq!(outcome(&wire.ask("Put", &[], [put("b")]).await).0, "0");
    drop(unread);
}

/// Some clients open the window of their connection again only when all of it is used.
#[tokio::test]
async fn an_idle_watch_takes_no_space_from_others() {
    const WINDOW_BYTES: usize = 65_535;
    let server = Server::start().await;
    let mut settings = h2::client::Builder::new();
    settings.initial_window_size(1 << 20);
    let wire = Wire::connect_with(&server.endpoint, &settings).await;
    let value = vec![b'v'; 2 * WINDOW_BYTES];
    let large = pb::PutRequest { key: "a".into(), value: value.into(), ..Default::default() };
    wire.ask("Put", &[], [whole(&large)]).await;

    let (watching, mut asks) = wire.begin_at("etcdserverpb.Watch/Watch", &[]).await;
    let create = pb::WatchCreateRequest { key: "b".into(), ..Default::default() };
    let create = pb::watch_request::RequestUnion::CreateRequest(create);
    asks.send_data(whole(&pb::WatchRequest { request_union: Some(create) }), false).unwrap();
    let mut watching = watching.await.unwrap().into_body();
    let mut came = watching.data().await.unwrap().unwrap().len();

    let (reading, mut asks) = wire.begin("Range", &[]).await;
    let range = pb::RangeRequest { key: "a".into(), ..Default::default() };
    asks.send_data(whole(&range), true).unwrap();
    let mut reading = reading.await.unwrap().into_body();
    while came < WINDOW_BYTES {
        came += reading.data().await.unwrap().unwrap().len();
    }
    assert_eq!(came, WINDOW_BYTES);
}
