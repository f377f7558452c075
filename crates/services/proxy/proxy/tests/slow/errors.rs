//! What errors of servers do to the choice of servers.

use crate::servers::{
    Manual, exchange, proxy, read_head, request, send, serve_raw, serve_text, target, until,
};
use synod_balance::Policy;
use synod_proxy::Settings;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;

const GET: &str = "GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";

fn round_robin() -> Settings {
    Settings { policy: Policy::RoundRobin, ..Settings::default() }
}

#[tokio::test]
async fn a_server_that_fails_at_once_is_ejected() {
    for (response, is_ejected) in [
        ("HTTP/1.1 500 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n", true),
        ("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n", true),
        ("HTTP/1.1 404 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n", false),
        ("HTTP/1.1 501 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n", false),
    ] {
        let (broken, _seen) = serve_raw(response, false).await;
        let proxy = proxy(round_robin(), &[broken, serve_text("here").await]);
        for _ in 0..10 {
            exchange(&proxy, GET).await;
        }
        let status = &proxy.servers()[0];
        assert_eq!((status.is_left_out, status.answers), (is_ejected, 5), "{response:?}");
    }
}

#[tokio::test]
async fn retries_stay_within_their_budget_across_connections() {
    let busy = "HTTP/1.1 503 Busy\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    let ((one, _), (other, _)) = (serve_raw(busy, false).await, serve_raw(busy, false).await);
    let begun = std::time::Instant::now();
    let proxy = proxy(Settings::default(), &[one, other]);
    for _ in 0..100 {
        assert_eq!(request(&proxy, "GET", "").await.0, 503);
    }
    let seen: u64 = proxy.servers().iter().map(|server| server.answers).sum();
    // A tenth, ten at the start, and one each second.
    assert!((101..=121 + begun.elapsed().as_secs()).contains(&seen), "{seen}");
}

#[tokio::test]
async fn a_request_finds_the_only_server_that_is_left() {
    for method in ["GET", "POST"] {
        // They refuse connections, and keep their ports from other tests.
        let gone = [(); 7].map(|()| TcpSocket::new_v4().unwrap());
        gone.iter().for_each(|socket| socket.bind(([127, 0, 0, 1], 0).into()).unwrap());
        let mut servers: Vec<_> = gone.iter().map(|it| target(it.local_addr().unwrap())).collect();
        servers.push(serve_text("here").await);
        assert_eq!(request(&proxy(round_robin(), &servers), method, "").await.0, 200);
    }
}

#[tokio::test]
async fn the_error_of_a_hedge_does_not_overtake_a_success() {
    let slow = Manual::start().await;
    let (broken, _) = serve_raw("HTTP/1.1 500 Oh\r\ncontent-length: 0\r\n\r\n", false).await;
    // The first response sets the time after which a request is hedged.
    let proxy = proxy(Settings { hedges: true, ..round_robin() }, &[serve_text("here").await]);
    assert_eq!(request(&proxy, "GET", "").await.0, 200);
    proxy.set_servers(&[]);
    proxy.set_servers(&[slow.target(), broken]);
    let mut client = send(&proxy, GET).await;
    let (mut upstream, _) = slow.request().await;
    until(|| proxy.servers()[1].failures == 1).await;
    upstream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    assert!(read_head(&mut client).await.contains(" 200 "));
}
