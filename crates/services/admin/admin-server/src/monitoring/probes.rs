//! Tries what clients and other members do: connects to the advertised ports of each member, and exchanges large packets with it.

use super::AlertOptions;
use super::reports::{Asking, Echo, PortProbe, ask};
use crate::limits::{
    LARGE_PROBE_BYTES, PROBE_FAILURES_MIN, PROBE_INTERVAL, PROBE_RETRIES_MAX, PROBE_RETRY_DELAY,
    PROBE_TIMEOUT,
};
use futures::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::net::IpAddr;
use synod_access::{Access, Calls, Live, Member, Peers, Service};
use synod_consensus::StoreId;
use synod_frontend::GRPC_PROTOCOL;
use synod_tls::{dial, host_of};
use tokio::time::{sleep, timeout};

/// What is tried of a member.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Target {
    LargePackets,
    Port { protocol: String, url: String },
}

/// How often each target of each member has failed in a row. A member that does not respond at all has none.
#[derive(Debug, Default)]
pub(super) struct Probes(Mutex<BTreeMap<(u64, Target), u32>>);

impl Probes {
    /// Never returns.
    pub(super) async fn run(&self, node: &Access, peers: &dyn Peers, options: &Live<AlertOptions>) {
        loop {
            let is_in_doubt =
                self.failures().values().any(|it| (1..PROBE_RETRIES_MAX).contains(it));
            sleep(if is_in_doubt { PROBE_RETRY_DELAY } else { PROBE_INTERVAL }).await;
            self.note(try_all(node, peers, options.get().probes_ports).await);
        }
    }

    fn note(&self, results: Vec<((u64, Target), bool)>) {
        let mut failures = self.failures();
        let before = std::mem::take(&mut *failures);
        for (target, is_reached) in results {
            let earlier = before.get(&target).copied().unwrap_or(0);
            failures.insert(target, if is_reached { 0 } else { earlier.saturating_add(1) });
        }
    }

    /// The ports that are not in doubt.
    pub(super) fn ports(&self) -> Vec<PortProbe> {
        let probe = |((member, target), failures): (&(u64, Target), &u32)| {
            let Target::Port { protocol, url } = target.clone() else { return None };
            let probe = PortProbe { member: *member, protocol, url, is_reached: *failures == 0 };
            (probe.is_reached || *failures >= PROBE_FAILURES_MIN).then_some(probe)
        };
        self.failures().iter().filter_map(probe).collect()
    }

    /// The members with which only small packets can be exchanged.
    pub(super) fn losing_large_packets(&self) -> Vec<u64> {
        let losing = |((member, target), failures): (&(u64, Target), &u32)| {
            (*target == Target::LargePackets && *failures >= PROBE_FAILURES_MIN).then_some(*member)
        };
        self.failures().iter().filter_map(losing).collect()
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<(u64, Target), u32>> {
        self.0.lock()
    }
}

async fn try_all(
    node: &Access,
    peers: &dyn Peers,
    tries_ports: bool,
) -> Vec<((u64, Target), bool)> {
    let (own, others): (Vec<_>, Vec<_>) =
        node.members().into_iter().partition(|member| member.id == peers.store().0);
    let own_host = own.first().map(peer_host).unwrap_or_default();
    // Nothing lies between two nodes at one address.
    let distant = others.iter().filter(|it| !it.name.is_empty() && peer_host(it) != own_host);
    let results = join_all(distant.map(|member| try_member(peers, member, tries_ports))).await;
    results.into_iter().flatten().collect()
}

async fn try_member(
    peers: &dyn Peers,
    member: &Member,
    tries_ports: bool,
) -> Vec<((u64, Target), bool)> {
    let large = exchange(peers, member, LARGE_PROBE_BYTES).await;
    let mut results = vec![((member.id, Target::LargePackets), large.is_some())];
    let echo = if large.is_some() { large } else { exchange(peers, member, 0).await };
    let Some(echo) = echo else { return Vec::new() };
    let of_etcd = member.client_urls.iter().map(|url| (GRPC_PROTOCOL.to_owned(), url.clone()));
    let ports = of_etcd.chain(echo.ports.into_iter().map(|port| (port.protocol, port.url)));
    // Another machine's loopback address would lead to this one.
    let is_local = is_loopback(peer_host(member));
    let ports = ports.filter(|(_, url)| tries_ports && (is_local || !is_loopback(host_of(url))));
    let try_port = |(protocol, url): (String, String)| async move {
        let address = url.split_once("://").map_or(url.as_str(), |(_, address)| address);
        let is_reached = matches!(timeout(PROBE_TIMEOUT, dial(address)).await, Ok(Ok(_)));
        ((member.id, Target::Port { protocol, url }), is_reached)
    };
    results.extend(join_all(ports.map(try_port)).await);
    results
}

/// Uses a connection of its own, since a lost packet holds up everything behind it.
async fn exchange(peers: &dyn Peers, member: &Member, padding_bytes: u16) -> Option<Echo> {
    let mut arguments = padding_bytes.to_be_bytes().to_vec();
    arguments.resize(arguments.len() + usize::from(padding_bytes), 0);
    let calls = Calls::new(Service::REPORTS);
    let asking = Asking { arguments: &arguments, timeout: PROBE_TIMEOUT };
    Some(ask(&calls, peers, StoreId(member.id), asking).await.ok()?.report)
}

pub(super) fn peer_host(member: &Member) -> &str {
    member.peer_urls.first().map_or("", |url| host_of(url))
}

fn is_loopback(host: &str) -> bool {
    let is_own = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    host == "localhost" || host.parse().is_ok_and(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_several_failures_in_a_row_count() {
        let probes = Probes::default();
        let port = Target::Port { protocol: "s3".into(), url: "http://a:1".into() };
        let round = |is_reached| {
            probes.note(vec![
                ((2, port.clone()), is_reached),
                ((2, Target::LargePackets), is_reached),
            ]);
            (probes.ports().first().map(|it| it.is_reached), probes.losing_large_packets())
        };
        let results = [false, false, true, false, false, false].map(round);
        let (doubt, failure) = ((None, vec![]), (Some(false), vec![2]));
        let well = (Some(true), vec![]);
        assert_eq!(results, [doubt.clone(), doubt.clone(), well, doubt.clone(), doubt, failure]);
        probes.note(Vec::new());
        assert_eq!((probes.ports(), probes.losing_large_packets()), (vec![], vec![]));
    }
}
