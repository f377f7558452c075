//! The URLs of a node's protocols, as clients on other machines need them.

use crate::bound::Bound;
use crate::plan::Plan;
use synod_admin_server::ProtocolPorts;
use synod_api::synod::cluster::v1::Port;
use synod_cli::url::{HostPort, Scheme};
use synod_kafka_rules::brokers::Address;

const KAFKA: &str = "kafka";

/// `client` and `protocols` are the URLs that were bound, the latter in the order of the plan.
pub(crate) fn protocol_ports(plan: &Plan, client: &[String], protocols: &[Bound]) -> ProtocolPorts {
    let client =
        parsed(if plan.advertise_client.is_empty() { client } else { &plan.advertise_client });
    let checks_clients = plan.tls.client.as_ref().is_some_and(|it| it.client_authorities.is_some());
    let mut ports = Vec::new();
    for (offer, bound) in plan.protocols.iter().zip(protocols) {
        let protocol = offer.flag.trim_start_matches("listen-").trim_end_matches("-urls");
        let checks_clients = checks_clients && !offer.waives_certificates;
        let is_named = protocol == KAFKA && !plan.advertise_kafka.is_empty();
        let urls = if is_named { plan.advertise_kafka.clone() } else { parsed(&bound.urls) };
        ports.extend(urls.into_iter().map(|url| Port {
            protocol: protocol.to_owned(),
            needs_certificate: checks_clients && url.scheme == Scheme::Https,
            url: reachable(url, &client).to_string(),
        }));
    }
    ProtocolPorts { ports, service_name: plan.service_name.clone() }
}

/// Where Kafka's clients reach this node. One that other machines reach comes first.
pub(crate) fn kafka_addresses(ports: &ProtocolPorts) -> Vec<Address> {
    let urls: Vec<String> =
        ports.ports.iter().filter(|it| it.protocol == KAFKA).map(|it| it.url.clone()).collect();
    let mut urls = parsed(&urls);
    urls.sort_by_key(HostPort::is_loopback);
    let address = |url: HostPort| Address {
        is_encrypted: url.scheme == Scheme::Https,
        host: url.host,
        port: url.port,
    };
    urls.into_iter().map(address).collect()
}

fn parsed(urls: &[String]) -> Vec<HostPort> {
    urls.iter().filter_map(|url| HostPort::parse("", url).ok()).collect()
}

/// Replaces `0.0.0.0` or `[::]` by the host of a client URL, if possible one that other machines reach.
fn reachable(url: HostPort, client: &[HostPort]) -> HostPort {
    match client.iter().min_by_key(|it| it.is_loopback()) {
        Some(client) if url.is_every_address() => HostPort { host: client.host.clone(), ..url },
        _ => url,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_on_all_addresses_gets_the_advertised_host() {
        let client = parsed(&["http://127.0.0.1:2379".into(), "https://n1.example:2379".into()]);
        let shown = |url| reachable(HostPort::parse("", url).unwrap(), &client).to_string();
        assert_eq!(shown("http://0.0.0.0:9870"), "http://n1.example:9870");
        assert_eq!(shown("https://[::]:9871"), "https://n1.example:9871");
        assert_eq!(shown("http://10.0.0.1:9870"), "http://10.0.0.1:9870");
    }
}
