//! Active checks: asks each server regularly whether it is ready.
//!
//! A server that is paused, or whose machine has vanished, closes no connection. Without a check, its clients wait for their own
//! timeouts.

use crate::limits::{CHECK_FAILURES_MIN, CHECK_INTERVAL};
use crate::service::Service;
use crate::settings::Check;
use crate::sockets::connect;
use http::Request;
use http::header::{CONNECTION, HOST};
use hyper_util::rt::TokioIo;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// What the checks say of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Condition {
    #[default]
    Ready,
    /// It gets nothing new, but may finish what it has.
    NotReady,
    /// It does not respond at all.
    Silent,
}

/// Checks the servers of `service` until it is dropped.
pub(crate) async fn run(service: Arc<Service>, check: Check) {
    // Each set has one task, which ends with it.
    let mut watchers = BTreeMap::<Arc<str>, JoinSet<()>>::new();
    loop {
        let addresses = service.addresses();
        watchers.retain(|address, _| addresses.contains(address));
        for address in addresses {
            watchers.entry(Arc::clone(&address)).or_insert_with(|| {
                let mut watcher = JoinSet::new();
                watcher.spawn(watch(Arc::clone(&service), check.clone(), address));
                watcher
            });
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn watch(service: Arc<Service>, check: Check, address: Arc<str>) {
    let mut failures = 0;
    loop {
        let asked = timeout(check.timeout, ask(&check, &address)).await;
        let condition = asked.unwrap_or(Condition::Silent);
        failures =
            if condition == Condition::Ready { 0 } else { CHECK_FAILURES_MIN.min(failures + 1) };
        let is_certain = failures == 0 || failures == CHECK_FAILURES_MIN;
        if is_certain && service.set_condition(&address, condition) {
            match condition {
                Condition::Ready => info!(server = %address, "a server passes its check again"),
                Condition::NotReady => warn!(server = %address, "a server fails its check"),
                Condition::Silent => {
                    warn!(server = %address, "a server does not respond to its check")
                }
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn ask(check: &Check, server: &str) -> Condition {
    let address = match (check.port, server.rsplit_once(':')) {
        (Some(port), Some((host, _))) => format!("{host}:{port}"),
        _ => server.to_owned(),
    };
    let stream = match connect(&address).await {
        Ok(stream) => stream,
        Err(error) if is_silence(&error) => return Condition::Silent,
        // A server that drains closes its port first.
        Err(_) => return Condition::NotReady,
    };
    let request =
        Request::get(check.path.as_str()).header(HOST, address).header(CONNECTION, "close");
    let Ok(request) = request.body(String::new()) else { return Condition::NotReady };
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let Ok((mut sender, connection)) = handshake.await else { return Condition::NotReady };

    let mut driver = JoinSet::new();
    driver.spawn(connection);
    match sender.send_request(request).await {
        Ok(response) if response.status().is_success() || response.status().is_redirection() => {
            Condition::Ready
        }
        _ => Condition::NotReady,
    }
}

fn is_silence(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};
    matches!(error.kind(), TimedOut | HostUnreachable | NetworkUnreachable)
}
