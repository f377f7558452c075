//! What the proxies of a service tell each other and the members, through the cluster. They balance without it, too.

use crate::proxy::LOOK_INTERVAL;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use synod_client::{Client, Error, Route};
use synod_contract::gossip::load_percent;
use synod_contract::proxies::{PROXIES_TOPIC, PROXY_REPORT_INTERVAL, ProxyReport};
use synod_contract::release::published_release;
use synod_proxy::Proxy;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tracing::info;

/// The pause after a refusal, as for a user without rights to the topic. Each is a line in the audit log.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// Takes part until it is dropped.
pub(crate) async fn take_part(proxy: &Proxy, cluster: &Client, service: &str) {
    // Without random bytes, nothing else works either.
    let id = getrandom::u64().unwrap_or_default();
    let report = ProxyReport {
        id,
        name: name(proxy.address()),
        service: service.to_owned(),
        release: published_release(env!("CARGO_PKG_VERSION")),
        ..ProxyReport::default()
    };
    tokio::join!(listen(proxy, cluster, &report), send(proxy, cluster, report.clone()));
}

/// The host's name and the port.
fn name(address: SocketAddr) -> String {
    let host = rustix::system::uname();
    format!("{}:{}", host.nodename().to_string_lossy(), address.port())
}

/// Reports at once when a server is left out or back, and otherwise from time to time.
async fn send(proxy: &Proxy, cluster: &Client, mut report: ProxyReport) {
    let mut reported_at = None;
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        let left_out = proxy.servers().into_iter().filter(|server| server.is_left_out);
        let left_out: Vec<String> = left_out.map(|server| server.address).collect();
        let is_due = reported_at.is_none_or(|at: Instant| at.elapsed() >= PROXY_REPORT_INTERVAL);
        if !is_due && left_out == report.left_out {
            continue;
        }
        (report.left_out, report.load_percent) = (left_out, load_percent());
        let is_first = reported_at.replace(Instant::now()).is_none();
        let sent = cluster.broadcast(PROXIES_TOPIC, report.encode(), Route::Gossip).await;
        if let Err(error) = &sent
            && is_first
        {
            info!("other proxies do not learn which servers fail: {error}");
        }
        if matches!(sent, Err(Error::Refused(_))) {
            sleep(REFUSED_PAUSE).await;
        }
    }
}

/// Heeds what other proxies of this service say of its servers.
async fn listen(proxy: &Proxy, cluster: &Client, own: &ProxyReport) {
    let mut suspected = BTreeMap::new();
    loop {
        // If there is no answer, or the cluster is too old, `send` tells.
        let listened = cluster.listen(PROXIES_TOPIC).await;
        let is_refused = matches!(listened, Err(Error::Refused(_)));
        if let Ok(mut reports) = listened {
            while reports.is_open() {
                if let Ok(report) = reports.next().await
                    && let Ok(report) = ProxyReport::decode(report)
                    && report.id != own.id
                    && report.service == own.service
                {
                    heed(proxy, &report, &mut suspected);
                }
            }
        }
        sleep(if is_refused { REFUSED_PAUSE } else { PROXY_REPORT_INTERVAL }).await;
    }
}

/// `suspected` has the servers that others leave out, and when one last said so.
fn heed(proxy: &Proxy, report: &ProxyReport, suspected: &mut BTreeMap<String, Instant>) {
    suspected.retain(|_, heard_at| heard_at.elapsed() < 2 * PROXY_REPORT_INTERVAL);
    for server in &report.left_out {
        let is_known = proxy.suspect(server);
        if is_known && suspected.insert(server.clone(), Instant::now()).is_none() {
            info!(%server, by = %report.name, "another proxy leaves a server out; one failure here is enough");
        }
    }
}
