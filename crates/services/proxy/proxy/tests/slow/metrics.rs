//! The proxy's metrics, as a monitor reads them.

use crate::servers::{
    Manual, absent, exchange, proxy, read_head, read_rest, request, send, serve_raw, serve_text,
    within_timeout,
};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;
use synod_balance::Policy;
use synod_proxy::{Mode, Proxy, Settings};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const GET: &str = "GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";

struct Monitor(SocketAddr);

impl Monitor {
    fn of(proxy: &mut Proxy) -> Self {
        Self(proxy.serve_metrics(TcpListener::bind("127.0.0.1:0").unwrap()).unwrap())
    }

    async fn ask(&self, line: &str) -> String {
        let mut stream = TcpStream::connect(self.0).await.unwrap();
        stream.write_all(format!("{line} HTTP/1.1\r\nhost: x\r\n\r\n").as_bytes()).await.unwrap();
        read_rest(&mut stream).await.unwrap()
    }

    async fn assert_has(&self, samples: &[&str]) {
        let page = self.ask("GET /metrics").await;
        for sample in samples {
            assert!(page.contains(&format!("\nsynod_proxy_{sample}\n")), "{sample} in {page}");
        }
    }
}

fn round_robin() -> Settings {
    Settings { policy: Policy::RoundRobin, ..Settings::default() }
}

#[tokio::test]
async fn requests_are_counted_by_outcome_and_by_server() {
    let mut proxy = proxy(Settings::default(), &[]);
    let monitor = Monitor::of(&mut proxy);
    assert_eq!(request(&proxy, "GET", "").await.0, 502);
    let mut address = String::new();
    for response in [
        "HTTP/1.1 302 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
        "HTTP/1.1 404 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
        "HTTP/1.1 502 Oh\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
    ] {
        let (server, _seen) = serve_raw(response, false).await;
        address.clone_from(&server.address);
        proxy.set_servers(&[server]);
        request(&proxy, "POST", "").await;
    }
    let outcomes = ["success", "client_error", "server_error", "unreachable"];
    let outcomes = outcomes.map(|it| format!("requests_total{{outcome=\"{it}\"}} 1"));
    monitor.assert_has(&outcomes.each_ref().map(String::as_str)).await;
    let failures = format!("server_failures_total{{server=\"{address}\"}} 1");
    let others = ["request_duration_seconds_count 4", "retries_total 0", "servers 1", &failures];
    monitor.assert_has(&others).await;
}

#[tokio::test]
async fn a_request_that_no_server_answers_is_a_timeout_or_cancelled() {
    let server = Manual::start().await;
    let hasty = Settings { deadline: Duration::from_millis(20), ..Settings::default() };
    let mut late = proxy(hasty, &[server.target()]);
    assert_eq!(request(&late, "GET", "").await.0, 504);
    Monitor::of(&mut late).assert_has(&["requests_total{outcome=\"timeout\"} 1"]).await;

    let server = Manual::start().await;
    let mut left = proxy(Settings::default(), &[server.target()]);
    let (monitor, client) = (Monitor::of(&mut left), send(&left, GET).await);
    let _upstream = server.request().await;
    drop(client);
    within_timeout(async {
        while !monitor.ask("GET /metrics").await.contains("{outcome=\"cancelled\"} 1\n") {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_hedge_is_no_retry() {
    // The first response sets the time after which a request is hedged.
    let (slow, fast) = (Manual::start().await, serve_text("here").await);
    let mut proxy = proxy(Settings { hedges: true, ..round_robin() }, &[absent(), fast.clone()]);
    let monitor = Monitor::of(&mut proxy);
    assert_eq!(request(&proxy, "GET", "").await.0, 200);
    monitor.assert_has(&["retries_total 1", "hedges_total 0"]).await;
    proxy.set_servers(&[]);
    proxy.set_servers(&[slow.target(), fast]);
    assert!(read_head(&mut send(&proxy, GET).await).await.contains(" 200 "));
    let successes = "requests_total{outcome=\"success\"} 2";
    monitor.assert_has(&["retries_total 1", "hedges_total 1", successes]).await;
}

#[tokio::test]
async fn with_tcp_a_connection_counts_as_a_request() {
    let mut proxy = proxy(Settings { mode: Mode::Tcp, ..round_robin() }, &[]);
    exchange(&proxy, "").await;
    proxy.set_servers(&[absent(), serve_text("here").await]);
    exchange(&proxy, GET).await;
    let counted =
        ["requests_total{outcome=\"success\"} 1", "requests_total{outcome=\"unreachable\"} 1"];
    let monitor = Monitor::of(&mut proxy);
    monitor.assert_has(&counted).await;
    monitor.assert_has(&["retries_total 1"]).await;
}

#[tokio::test]
async fn the_port_has_nothing_else_and_serves_any_number_of_scrapes() {
    let mut proxy = proxy(Settings::default(), &[]);
    let monitor = Monitor::of(&mut proxy);
    let _silent = TcpStream::connect(monitor.0).await.unwrap();
    for _ in 0..20 {
        assert!(monitor.ask("GET /").await.starts_with("HTTP/1.1 404 "));
        assert!(monitor.ask("POST /metrics").await.starts_with("HTTP/1.1 405 "));
    }
    assert!(monitor.ask("HEAD /metrics").await.ends_with("\r\n\r\n"));
}
