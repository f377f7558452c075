//! Clients and servers that close their connections at awkward moments.

use crate::servers::{Manual, proxy_on_one_thread, read_head, read_rest, send, within_timeout};
use std::io::ErrorKind;
use std::time::Duration;
use synod_proxy::limits::IDLE_TIMEOUT_WITHOUT_RETRY;
use synod_proxy::{Proxy, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const GET: &str = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";
const POST: &str = "POST / HTTP/1.1\r\nhost: x\r\n\r\n";
const EMPTY: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
const STREAM: &[u8] = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n";

/// A server, and a proxy whose deadline ends nothing during a test.
async fn start() -> (Manual, Proxy) {
    let server = Manual::start().await;
    let settings = Settings { deadline: Duration::from_secs(600), ..Settings::default() };
    let proxy = proxy_on_one_thread(settings, &[server.target()]);
    (server, proxy)
}

#[tokio::test]
async fn an_upload_arrives_although_its_client_has_left() {
    let (server, proxy) = start().await;
    for _ in 0..10 {
        drop(
            send(&proxy, "PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: 6\r\n\r\nhi\r\n\r\n").await,
        );
        let (mut upstream, _) = server.request().await;
        assert_eq!(read_head(&mut upstream).await, "hi\r\n\r\n");
    }
}

#[tokio::test]
async fn a_half_closed_client_gets_its_response_however_late() {
    let (server, proxy) = start().await;
    let mut client = send(&proxy, GET).await;
    client.shutdown().await.unwrap();
    let (mut upstream, _) = server.request().await;
    // Two probes come first.
    let mut start = [0; 2];
    within_timeout(client.read_exact(&mut start)).await.unwrap();
    upstream.write_all(EMPTY).await.unwrap();
    let response =
        String::from_utf8(start.into()).unwrap() + &read_rest(&mut client).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
}

#[tokio::test]
async fn a_client_that_leaves_frees_its_server() {
    for begun in [&b""[..], STREAM] {
        let (server, proxy) = start().await;
        let mut client = send(&proxy, GET).await;
        let (mut upstream, _) = server.request().await;
        if !begun.is_empty() {
            upstream.write_all(begun).await.unwrap();
            read_head(&mut client).await;
            // With nothing unread, closing sends FIN and not RST.
            within_timeout(client.read_exact(&mut [0; 6])).await.unwrap();
        }
        drop(client);
        assert_eq!(read_rest(&mut upstream).await.unwrap(), "");
        assert_eq!(proxy.servers()[0].failures, 0);
    }
}

/// Leaves the proxy with one idle connection, and returns the server's end.
async fn idle_connection(server: &Manual, proxy: &Proxy) -> TcpStream {
    let mut client = send(proxy, GET).await;
    let (mut upstream, _) = server.request().await;
    upstream.write_all(EMPTY).await.unwrap();
    read_head(&mut client).await;
    upstream
}

#[tokio::test]
async fn a_post_avoids_a_connection_that_the_server_may_be_closing() {
    let (server, proxy) = start().await;
    let mut idle = idle_connection(&server, &proxy).await;
    tokio::time::sleep(2 * IDLE_TIMEOUT_WITHOUT_RETRY).await;
    let _client = send(&proxy, POST).await;
    assert!(server.request().await.1.starts_with("POST"));
    assert_eq!(read_rest(&mut idle).await.unwrap(), "");
}

#[tokio::test]
async fn a_get_that_meets_a_closing_connection_is_no_failure() {
    let (server, proxy) = start().await;
    let mut idle = idle_connection(&server, &proxy).await;
    // More often than the retry budget allows.
    for _ in 0..30 {
        let mut client = send(&proxy, GET).await;
        read_head(&mut idle).await;
        drop(idle);
        idle = server.request().await.0;
        idle.write_all(EMPTY).await.unwrap();
        assert!(read_head(&mut client).await.contains(" 200 "));
    }
    assert_eq!(proxy.servers()[0].failures, 0);
}

#[tokio::test]
async fn a_response_that_is_cut_off_never_looks_complete() {
    for request in [GET, "GET / HTTP/1.0\r\n\r\n"] {
        let (server, proxy) = start().await;
        let mut client = send(&proxy, request).await;
        let (mut upstream, _) = server.request().await;
        upstream.write_all(STREAM).await.unwrap();
        read_head(&mut client).await;
        drop(upstream);
        match read_rest(&mut client).await {
            Ok(rest) => assert!(request == GET && !rest.ends_with("0\r\n\r\n"), "{rest:?}"),
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
        }
    }
}

#[tokio::test]
async fn a_client_that_reads_only_after_its_upload_gets_an_early_refusal() {
    let (server, proxy) = start().await;
    // More than the buffers on the way take.
    let body = vec![b'x'; 32 << 20];
    let head = format!("PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", body.len());
    let mut client = send(&proxy, &head).await;
    let refuse = async {
        let (mut upstream, _) = server.request().await;
        upstream.write_all(b"HTTP/1.1 413 Large\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        upstream
    };
    let (written, _upstream) = tokio::join!(within_timeout(client.write_all(&body)), refuse);
    written.unwrap();
    assert!(read_head(&mut client).await.contains(" 413 "));
}

#[tokio::test]
async fn stray_bytes_of_a_server_reach_no_other_client() {
    let (server, proxy) = start().await;
    let mut idle = idle_connection(&server, &proxy).await;
    idle.write_all(b"HTTP/1.1 408 Timeout\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    // The proxy closes it, with FIN or RST.
    assert_eq!(read_rest(&mut idle).await.unwrap_or_default(), "");
    idle_connection(&server, &proxy).await;
    assert_eq!(proxy.servers()[0].failures, 0);
}

#[tokio::test]
async fn a_large_response_arrives_whole_although_both_sides_have_closed() {
    let (server, proxy) = start().await;
    let mut client = send(&proxy, "GET / HTTP/1.0\r\n\r\n").await;
    let (mut upstream, _) = server.request().await;
    let body = "x".repeat(16 << 20);
    upstream
        .write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len()).as_bytes())
        .await
        .unwrap();
    read_head(&mut client).await;
    client.shutdown().await.unwrap();
    let respond = async {
        upstream.write_all(body.as_bytes()).await.unwrap();
        drop(upstream);
    };
    let (received, ()) = tokio::join!(read_rest(&mut client), respond);
    assert_eq!(received.unwrap().len(), body.len());
}
