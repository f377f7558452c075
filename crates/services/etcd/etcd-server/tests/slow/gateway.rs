//! Compares the answers of the JSON gateway with those of etcd's, and tests it with invalid
//! requests.
//!
//! A real etcd wrote the record, `golden/gateway.txt`; `UPDATE_EXPECT=1` rewrites it.

use crate::common::clients::Clients;
use crate::common::gateway::converse;
use crate::common::http::{Lines, ask, get, post, request};
use crate::common::server::Server;
use expect_test::expect_file;
use std::process::Command;
use synod_testkit::etcdctl_session::assert_same;
use synod_testkit::oracle::{Oracle, installed};

/// What a real etcd said.
const RECORD: &str = "tests/golden/gateway.txt";

/// A read of `foo`.
const READ: &str = r#"{"key":"Zm9v"}"#;

#[tokio::test]
async fn the_record_is_what_a_real_etcd_says() {
    if !installed("etcd") {
        return;
    }
    let oracle = Oracle::start();
    Clients::connect(&oracle.endpoint).await;
    expect_file!["../golden/gateway.txt"].assert_eq(&converse(&oracle.endpoint).await);
}

#[tokio::test]
async fn synod_says_the_same() {
    let server = Server::start().await;
    let record = std::fs::read_to_string(RECORD).unwrap();
    assert_same(&record, &converse(&server.endpoint).await);
}

#[tokio::test]
async fn a_watch_over_http_tells_what_happens_after_it_and_ends_with_the_server() {
    let server = Server::start().await;
    let body = r#"{"create_request":{"key":"Zm9v"}}"#;
    let mut watch = Lines::open(&server.endpoint, "/v3/watch", body).await;
    assert!(watch.next().await.contains("\"created\":true"));
    for value in ["YQ==", "Yg=="] {
        let put = format!(r#"{{"key":"Zm9v","value":"{value}"}}"#);
        assert_eq!(post(&server.endpoint, "/v3/kv/put", &put).await.status, 200);
        assert!(watch.next().await.contains(value));
    }
    let ((), last) = tokio::join!(server.stop(), watch.next());
    assert_eq!(
        last,
        r#"{"error":{"code":14,"grpc_code":14,"http_code":503,"message":"etcdserver: server stopped","http_status":"Service Unavailable"}}"#
    );
}

/// Patroni logs in so, and continues after this answer.
#[tokio::test]
async fn a_user_and_a_password_get_the_answer_of_an_etcd_without_authentication() {
    let server = Server::start().await;
    let body = r#"{"name":"root","password":"secret"}"#;
    let answer = post(&server.endpoint, "/v3/auth/authenticate", body).await;
    let text = "etcdserver: authentication is not enabled";
    let expected = format!(r#"{{"error":"{text}","code":9,"message":"{text}"}}"#);
    assert_eq!((answer.status, answer.body), (400, expected));
}

#[tokio::test]
async fn what_cannot_be_understood_is_refused_and_harms_nobody() {
    let server = Server::start().await;
    let endpoint = &server.endpoint;
    let nested = "{\"success\":[{\"request_txn\":".repeat(5000);
    let bodies = [
        ("{\"key\":5}", 400),
        ("nonsense", 400),
        ("[]", 400),
        ("\"\"", 400),
        ("{\"key\":\"Zm9\"}", 400),
        ("{\"key\":\"\u{fffd}\"}", 400),
        ("{\"limit\":\"9223372036854775808\",\"key\":\"YQ==\"}", 400),
        (nested.as_str(), 400),
    ];
    for (body, status) in bodies {
        let answer = post(endpoint, "/v3/kv/range", body).await;
        assert_eq!(answer.status, status, "{body:.40}: {answer:?}");
        assert!(answer.head.contains("grpc-metadata-synod-outcome: refused"), "{answer:?}");
    }
    let both = r#"{"success":[{"request_put":{"key":"YQ=="},"request_range":{"key":"YQ=="}}]}"#;
    assert_eq!(post(endpoint, "/v3/kv/txn", both).await.status, 400);
    let garbage = b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n";
    assert_eq!(ask(endpoint, garbage).await.status, 400);
    let answer = post(endpoint, "/v3/kv/range", READ).await;
    assert_eq!((answer.status, answer.body.contains("kvs")), (200, false));
}

#[tokio::test]
async fn bodies_are_bounded_as_grpcs_messages_are() {
    let server = Server::start().await;
    // In base64 a third longer: over what a request may be, over what a message may, over any body.
    for (letters, status, text) in [
        (2_400_000, 400, "etcdserver: request is too large"),
        (2_900_000, 429, "grpc: received message larger than max"),
        (5_000_000, 429, "synod: received a body larger than max (4194304 bytes)"),
    ] {
        let body = format!(r#"{{"key":"Zm9v","value":"{}"}}"#, "A".repeat(letters));
        let answer = post(&server.endpoint, "/v3/kv/put", &body).await;
        assert_eq!(answer.status, status, "{letters}: {answer:?}");
        assert!(answer.body.contains(text), "{answer:?}");
    }
    let stream = format!(r#"{{"create_request":{{"key":"{}"#, "A".repeat(5_000_000));
    assert_eq!(post(&server.endpoint, "/v3/watch", &stream).await.status, 429);
}

#[tokio::test]
async fn metadata_reaches_the_call_and_a_page_of_another_origin_does_not() {
    let server = Server::start().await;
    let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
    let page = request("POST", "/v3/kv/put", "Origin: http://evil.example\r\n", put);
    assert_eq!(ask(&server.endpoint, &page).await.status, 403);
    let read = post(&server.endpoint, "/v3/kv/range", READ).await;
    assert!(!read.body.contains("kvs"), "nothing was written: {read:?}");
    let none = synod_access::Refused::NoLeader;
    server.backend.fail_with(Some(synod_access::Failure::Refused(none)));
    let stale = r#"{"key":"Zm9v","serializable":true}"#;
    assert_eq!(post(&server.endpoint, "/v3/kv/range", stale).await.status, 200);
    let demanding = request("POST", "/v3/kv/range", "Grpc-Metadata-hasleader: true\r\n", stale);
    let answer = ask(&server.endpoint, &demanding).await;
    assert_eq!((answer.status, answer.body.contains("no leader")), (503, true), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_of_pythons_standard_library_works_over_the_gateway() {
    if !installed("python3") {
        return;
    }
    let server = Server::start().await;
    assert_eq!(get(&server.endpoint, "/health").await.status, 200);
    let script = "tests/gateway.py";
    let endpoint = server.endpoint.clone();
    let run = move || Command::new("/usr/bin/python3").args([script, &endpoint]).output().unwrap();
    let output = tokio::task::spawn_blocking(run).await.unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(said, "put range txn lease watch lock\n");
}
