//! What RFC 9110 and RFC 9112 require of a gateway, byte by byte.

use crate::servers::{Manual, exchange, proxy, read_head, read_rest, send, serve_raw};
use std::time::Duration;
use synod_proxy::Settings;
use tokio::io::AsyncWriteExt;

const EMPTY: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
const GET: &str = "GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";

/// What a server gets for this request.
async fn forwarded(request: &str) -> String {
    let (server, mut seen) = serve_raw(EMPTY, false).await;
    let proxy = proxy(Settings::default(), &[server]);
    let response = read_head(&mut send(&proxy, request).await).await;
    assert!(response.contains(" 200 OK"), "{request:?}: {response}");
    seen.recv().await.unwrap()
}

/// What a client gets for this response. The server is asked once.
async fn returned(request: &str, response: &str) -> String {
    let (server, mut seen) = serve_raw(String::leak(response.to_owned()), false).await;
    let received = exchange(&proxy(Settings::default(), &[server]), request).await;
    assert!(seen.try_recv().is_ok() && seen.try_recv().is_err(), "{response:?}");
    received
}

fn assert_text(text: &str, present: &[&str], absent: &[&str]) {
    present.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in {text:?}"));
    absent.iter().for_each(|part| assert!(!text.contains(part), "{part:?} in {text:?}"));
}

#[tokio::test]
async fn requests_are_rewritten_for_the_next_hop() {
    let cases: &[(&str, &str, &[&str], &[&str])] = &[
        ("GET /", "Via: 1.0 a\r\nVia: 1.1 b", &["Via: 1.0 a, 1.1 b, 1.1 synod\r\n"], &[]),
        ("GET /", "X-MiXed: 1", &["X-MiXed: 1"], &[]),
        ("GET /", "forwarded: for=a;proto=https", &["forwarded: for=a;proto=https\r\n"], &[]),
        ("GET /", "a: 1", &[], &["forwarded:"]),
        (
            "GET /",
            "connection: é, a\r\na: 1\r\nkeep-alive: 5",
            &[],
            &["\na: 1", "keep-", "connection"],
        ),
        ("GET /", "connection: host, x-forwarded-for", &["host: x\r\n", "-for: 127.0.0.1"], &[]),
        ("GET /", "te: gzip, trailers", &["te: trailers", "connection: te"], &["gzip"]),
        ("GET /", "connection: upgrade\r\nupgrade: h2c", &[], &["upgrade"]),
        ("GET /", "connection: upgrade\r\nupgrade: a\r\nupgrade: b", &["upgrade: a, b"], &[]),
        ("GET /", "expect: 100-continue", &[], &["expect"]),
        ("GET /", "max-forwards: 0", &["max-forwards: 0"], &[]),
        ("OPTIONS *", "max-forwards: 3", &["OPTIONS * ", "max-forwards: 2"], &[]),
        ("TRACE /", "max-forwards: 1", &["max-forwards: 0"], &[]),
        ("GET http://y:81?a", "a: 1", &["GET /?a HTTP", "host: y:81"], &["host: x"]),
        ("GET //a/../%2f?b=%20|", "a: 1", &["GET //a/../%2f?b=%20| HTTP"], &[]),
        ("POST /", "a: 1", &["content-length: 0"], &[]),
    ];
    for (line, headers, present, absent) in cases {
        let request = format!("{line} HTTP/1.1\r\nhost: x\r\n{headers}\r\n\r\n");
        assert_text(&forwarded(&request).await, present, absent);
    }
    let old = forwarded("GET / HTTP/1.0\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n").await;
    assert_text(&old, &["GET / HTTP/1.1", "via: 1.0 synod"], &["upgrade"]);
    let trailers = "PUT / HTTP/1.1\r\nhost: x\r\ntrailer: x-sum\r\ntransfer-encoding: chunked\r\n\r\n\
                    1\r\na\r\n0\r\nx-sum: 1\r\n\r\n";
    assert!(forwarded(trailers).await.ends_with("\r\n0\r\nx-sum: 1\r\n\r\n"));
}

#[tokio::test]
async fn a_body_never_becomes_a_request() {
    let body = "GET /hidden HTTP/1.1\r\nhost: x\r\n\r\n";
    for start in ["HEAD / HTTP/1.1", "GET / HTTP/1.1\r\nconnection: content-length"] {
        let length = format!("content-length: {}\r\n", body.len());
        let request = format!("{start}\r\nhost: x\r\n{length}\r\n{body}");
        assert_text(&forwarded(&request).await, &[&length], &[]);
    }
}

#[tokio::test]
async fn some_requests_never_reach_a_server() {
    let (server, mut seen) = serve_raw(EMPTY, false).await;
    let proxy = proxy(Settings::default(), &[server]);
    for (line, headers, expected) in [
        ("GET /", "host: x\r\nhost: y", " 400 "),
        ("GET /", "host: x y", " 400 "),
        ("GET /", "host: x/y", " 400 "),
        ("GET /", "host: user@x", " 400 "),
        ("GET /", "host: x:y", " 400 "),
        ("GET /", "host: x\r\na: 1\r\n folded", " 400 "),
        ("GET http://x/", "a: 1", " 400 "),
        ("GET ftp://x/", "host: x", " 400 "),
        ("GET x:80", "host: x", " 400 "),
        ("GET *", "host: x", " 400 "),
        ("POST /", "host: x\r\ntransfer-encoding: gzip, chunked", " 501 "),
        ("POST /", "host: x\r\ntransfer-encoding: chunked\r\ntransfer-encoding: chunked", " 501 "),
        ("CONNECT x:443", "host: x:443", "allow: GET"),
        ("TRACE /", "host: x\r\nmax-forwards: 0", " 405 "),
        ("OPTIONS *", "host: [::1]:80\r\nmax-forwards: 0\r\nconnection: close", " 200 "),
    ] {
        let response = exchange(&proxy, &format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n")).await;
        assert!(response.contains(expected), "{line}, {headers:?}: {response}");
    }
    assert!(seen.try_recv().is_err());
}

#[tokio::test]
async fn responses_are_rewritten_for_the_client() {
    let cases: &[(&str, &[&str], &[&str])] = &[
        ("200 Fine\r\nX-MiXed: 1\r\n\r\nok", &[" 200 Fine", "X-MiXed: 1", "date: ", "ok"], &[]),
        ("200 OK\r\nconnection: a\r\na: 1\r\nkeep-alive: 5\r\n\r\n", &[], &["a: 1", "keep-alive"]),
        ("200 OK\r\na : 1\r\nb: 2\r\n 3\r\n\r\n", &["a: 1\r\n", "b: 2 3\r\n"], &[]),
        ("200 OK\r\ncontent-length: 2, 2\r\n\r\nok", &["content-length: 2\r\n"], &[]),
        ("204 No Content\r\ncontent-length: 2\r\n\r\n", &[" 204 "], &["content-length"]),
        ("304 Not Modified\r\ntransfer-encoding: chunked\r\n\r\n", &[" 304 "], &["chunked"]),
        ("426 No\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n", &[" 426 ", "upgrade: a"], &[]),
        ("103 Early Hints\r\nlink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", &[" 200 "], &["link"]),
        ("101 Switching\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n", &[" 502 "], &[]),
        ("200 OK\r\ntransfer-encoding: gzip, chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", &[" 502 "], &[]),
        ("200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nok", &[" 502 "], &[]),
        ("nonsense\r\n\r\n", &[" 502 "], &[]),
    ];
    for (response, present, absent) in cases {
        assert_text(&returned(GET, &format!("HTTP/1.1 {response}")).await, present, absent);
    }
    let head =
        returned(&GET.replace("GET", "HEAD"), "HTTP/1.1 200 OK\r\ncontent-length: 7\r\n\r\n").await;
    assert_text(&head, &["content-length: 7"], &[]);
}

#[tokio::test]
async fn a_client_of_http_1_0_gets_no_chunks() {
    let chunks = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
    let response = returned("GET / HTTP/1.0\r\nconnection: keep-alive\r\n\r\n", chunks).await;
    assert_text(&response, &["\r\n\r\nok"], &["chunked", "keep-alive"]);
}

#[tokio::test]
async fn many_headers_and_long_ones_pass_both_ways() {
    for headers in ["x-many: 1\r\n".repeat(300), format!("x-long: {}\r\n", "x".repeat(40_000))] {
        let request = format!("GET / HTTP/1.1\r\nhost: x\r\n{headers}\r\n");
        assert!(forwarded(&request).await.contains(&headers));
        let response = format!("HTTP/1.1 200 OK\r\n{headers}\r\n");
        assert!(returned(GET, &response).await.contains(&headers));
    }
}

const EXPECTS: &str =
    "PUT / HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 4\r\n\r\n";

#[tokio::test]
async fn a_server_can_refuse_an_upload_before_it_begins() {
    let server = Manual::start().await;
    let settings = Settings { continue_timeout: Duration::from_secs(600), ..Settings::default() };
    let proxy = proxy(settings, &[server.target()]);
    let mut client = send(&proxy, EXPECTS).await;
    let (mut upstream, request) = server.request().await;
    assert!(request.contains("expect: 100-continue"), "{request}");
    upstream.write_all(b"HTTP/1.1 401 No\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    assert_text(
        &read_rest(&mut client).await.unwrap(),
        &[" 401 ", "connection: close"],
        &[" 100 "],
    );
}

#[tokio::test]
async fn an_upload_continues_if_the_server_says_so_or_says_nothing() {
    for (interim, wait_ms) in [("HTTP/1.1 100 Continue\r\n\r\n", 600_000), ("", 10)] {
        let server = Manual::start().await;
        let continue_timeout = Duration::from_millis(wait_ms);
        let proxy = proxy(Settings { continue_timeout, ..Settings::default() }, &[server.target()]);
        let mut client = send(&proxy, EXPECTS).await;
        let (mut upstream, _) = server.request().await;
        upstream.write_all(interim.as_bytes()).await.unwrap();
        assert_eq!(read_head(&mut client).await, "HTTP/1.1 100 Continue\r\n\r\n");
        client.write_all(b"\r\n\r\n").await.unwrap();
        assert_eq!(read_head(&mut upstream).await, "\r\n\r\n");
        upstream.write_all(EMPTY.as_bytes()).await.unwrap();
        assert_text(&read_head(&mut client).await, &[" 200 "], &["close"]);
    }
}
