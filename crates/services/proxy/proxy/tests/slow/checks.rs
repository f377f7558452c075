//! Active checks of the servers.

use crate::servers::{proxy, read_rest, request, send, serve, serve_text, until};
use http_body_util::Full;
use hyper::Response;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use synod_proxy::{Check, Mode, PathAndQuery, Proxy, Settings, Target};
use tokio::sync::mpsc;

/// In place of a status: the server never responds to its check.
const SILENT: u16 = 0;

fn settings(mode: Mode) -> Settings {
    let path = PathAndQuery::from_static("/ready");
    let check = Check { path, port: None, timeout: Duration::from_secs(2) };
    Settings {
        mode,
        check: Some(check),
        deadline: Duration::from_secs(3600),
        ..Settings::default()
    }
}

/// A server whose check has the status that the test sets. It reports requests for `/wait`, and never answers them.
struct Checked {
    target: Target,
    status: Arc<AtomicU16>,
    waiting: mpsc::UnboundedReceiver<()>,
}

impl Checked {
    async fn start(status: u16) -> Self {
        let status = Arc::new(AtomicU16::new(status));
        let (waits, waiting) = mpsc::unbounded_channel();
        let shared = Arc::clone(&status);
        let target = serve(move |request| {
            let status = match request.uri().path() {
                "/ready" => shared.load(Ordering::Relaxed),
                "/wait" => waits.send(()).map_or(500, |()| SILENT),
                _ => 200,
            };
            async move {
                if status == SILENT {
                    std::future::pending::<()>().await;
                }
                Response::builder().status(status).body(Full::from("checked")).unwrap()
            }
        });
        Self { target: target.await, status, waiting }
    }

    fn is_left_out(&self, proxy: &Proxy) -> bool {
        let mut servers = proxy.servers().into_iter();
        servers.any(|server| server.address == self.target.address && server.is_left_out)
    }
}

#[tokio::test]
async fn a_server_gets_no_requests_while_it_fails_its_check() {
    let checked = Checked::start(503).await;
    let proxy = proxy(settings(Mode::Http), &[checked.target.clone(), serve_text("other").await]);
    until(|| checked.is_left_out(&proxy)).await;
    for _ in 0..20 {
        assert_eq!(request(&proxy, "GET", "").await, (200, "other".to_owned()));
    }
    checked.status.store(200, Ordering::Relaxed);
    until(|| !checked.is_left_out(&proxy)).await;
}

#[tokio::test]
async fn clients_stop_waiting_for_a_server_that_has_fallen_silent() {
    for (mode, answer) in [(Mode::Tcp, ""), (Mode::Http, "HTTP/1.1 502")] {
        let mut checked = Checked::start(200).await;
        let proxy = proxy(settings(mode), std::slice::from_ref(&checked.target));
        let post = "POST /wait HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
        let mut client = send(&proxy, post).await;
        checked.waiting.recv().await.unwrap();

        proxy.set_servers(&[checked.target.clone(), serve_text("other").await]);
        checked.status.store(SILENT, Ordering::Relaxed);
        let received = read_rest(&mut client).await.unwrap_or_default();
        assert_eq!(received.get(..12).unwrap_or_default(), answer);
    }
}

#[tokio::test]
async fn if_all_servers_fail_their_checks_all_are_used() {
    let first = Checked::start(503).await;
    let second = Checked::start(200).await;
    let proxy = proxy(settings(Mode::Http), &[first.target.clone(), second.target.clone()]);
    until(|| first.is_left_out(&proxy)).await;
    second.status.store(503, Ordering::Relaxed);
    until(|| !first.is_left_out(&proxy)).await;
    assert_eq!(request(&proxy, "GET", "").await, (200, "checked".to_owned()));
}
