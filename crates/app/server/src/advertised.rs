//! The URLs of a node's protocols, as clients on other machines need them.

use crate::bound::Bound;
use crate::plan::Plan;
use crate::protocols::kafka_listeners::{SCHEMES, kafka_urls, with_scheme};
use std::net::ToSocketAddrs;
use synod_admin_server::ProtocolPorts;
use synod_api::synod::cluster::v1::Port;
use synod_cli::url::{HostPort, Scheme};
use synod_kafka_rules::brokers::Address;
use synod_kafka_server::ListenerPositions;

const KAFKA: &str = "kafka";

/// `client` and `protocols` are the URLs that were bound, the latter in the order of the plan.
pub(crate) fn protocol_ports(plan: &Plan, client: &[String], protocols: &[Bound]) -> ProtocolPorts {
    let client =
        parsed(if plan.advertise_client.is_empty() { client } else { &plan.advertise_client });
    let checks_clients = plan.tls.client.as_ref().is_some_and(|it| it.client_authorities.is_some());
    let mut ports = Vec::new();
    for (offer, bound) in plan.protocols.iter().zip(protocols) {
        let protocol = offer.name();
        let checks_clients = checks_clients && !offer.is_among(&plan.waived_ports);
        let is_named = protocol == KAFKA && !plan.advertise_kafka.is_empty();
        let urls = if is_named { first_kafka_urls(plan) } else { parsed(&bound.urls) };
        ports.extend(urls.into_iter().map(|url| Port {
            protocol: protocol.to_owned(),
            needs_certificate: checks_clients && url.scheme == Scheme::Https,
            url: reachable(url, &client).to_string(),
        }));
    }
    ProtocolPorts { ports, service_name: plan.settings.follow(|it| it.service_name.clone()) }
}

/// Where Kafka's clients reach this node, and which of these addresses the clients of each socket get.
pub(crate) fn kafka_listeners(
    plan: &Plan,
    ports: &ProtocolPorts,
) -> (Vec<Address>, ListenerPositions) {
    let listened = kafka_urls(&plan.protocols);
    let listeners = if plan.advertise_kafka.is_empty() {
        listeners_by_default(listened, ports)
    } else {
        paired_listeners(listened, &plan.advertise_kafka)
    };
    let (mut addresses, mut positions) = (Vec::<Address>::new(), ListenerPositions::default());
    for KafkaListener { listened, advertised } in listeners {
        let is_encrypted = advertised.scheme == Scheme::Https;
        let position = addresses.iter().filter(|it| it.is_encrypted == is_encrypted).count();
        addresses.push(Address { host: advertised.host, port: advertised.port, is_encrypted });
        let sockets = (listened.host.as_str(), listened.port).to_socket_addrs().unwrap_or_default();
        positions.0.extend(sockets.map(|socket| (socket, position)));
    }
    (addresses, positions)
}

/// A port for Kafka's clients with an address of its own. The clients of any other port get the first address of its scheme.
struct KafkaListener {
    listened: HostPort,
    advertised: HostPort,
}

/// Each port advertises itself, except one on loopback beside others: its clients must also reach the members on other machines.
fn listeners_by_default(listened: &[HostPort], ports: &ProtocolPorts) -> Vec<KafkaListener> {
    let bound = ports.ports.iter().filter(|port| port.protocol == KAFKA);
    let bound = parsed(&Vec::from_iter(bound.map(|port| port.url.clone())));
    let has_own_address = |url: &HostPort| {
        !url.is_loopback() || with_scheme(&bound, url.scheme).all(HostPort::is_loopback)
    };
    let listener = |(listened, bound): (&HostPort, &HostPort)| KafkaListener {
        listened: listened.with_port(bound.port),
        advertised: bound.clone(),
    };
    listened.iter().zip(&bound).filter(|(_, bound)| has_own_address(bound)).map(listener).collect()
}

/// Pairs the URLs of each scheme in their order. If their numbers differ, one address serves all: if possible one that other
/// machines reach.
fn paired_listeners(listened: &[HostPort], advertised: &[HostPort]) -> Vec<KafkaListener> {
    let mut listeners = Vec::new();
    for scheme in SCHEMES {
        let mut addresses: Vec<_> = with_scheme(advertised, scheme).cloned().collect();
        if addresses.len() != with_scheme(listened, scheme).count() {
            addresses.sort_by_key(HostPort::is_loopback);
            addresses.truncate(1);
        }
        let pairs = with_scheme(listened, scheme).cloned().zip(addresses);
        listeners
            .extend(pairs.map(|(listened, advertised)| KafkaListener { listened, advertised }));
    }
    listeners
}

/// What members probe and commands use: the first address of each scheme. Further ones are for clients in other networks.
fn first_kafka_urls(plan: &Plan) -> Vec<HostPort> {
    let listeners = paired_listeners(kafka_urls(&plan.protocols), &plan.advertise_kafka);
    let mut urls: Vec<_> = listeners.into_iter().map(|listener| listener.advertised).collect();
    urls.dedup_by_key(|url| url.scheme);
    urls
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
    use crate::plan::tests::plan;

    /// A node with these listeners and addresses, neither of which has TLS.
    fn kafka_plan(listened: &[&str], advertised: &[&str]) -> Plan {
        let listened = listened.iter().map(|it| format!("--listen-kafka-urls=http://{it}"));
        let advertised = advertised.iter().map(|it| format!("--advertise-kafka-urls=http://{it}"));
        let flags: Vec<_> = listened.chain(advertised).chain(["--insecure".to_owned()]).collect();
        plan(&Vec::from_iter(flags.iter().map(String::as_str))).unwrap()
    }

    fn ports(plan: &Plan) -> ProtocolPorts {
        let urls = kafka_urls(&plan.protocols).iter().map(HostPort::to_string).collect();
        protocol_ports(plan, &["http://n1:2379".into()], &[Bound { listeners: Vec::new(), urls }])
    }

    /// Where the clients of each listener are sent.
    fn sent_to(listened: &[&str], advertised: &[&str]) -> Vec<String> {
        let plan = kafka_plan(listened, advertised);
        let (addresses, positions) = kafka_listeners(&plan, &ports(&plan));
        let address = |socket: &&str| {
            let position = positions.0.get(&socket.parse().unwrap()).copied().unwrap_or(0);
            format!("{}:{}", addresses[position].host, addresses[position].port)
        };
        listened.iter().map(address).collect()
    }

    #[test]
    fn each_kafka_listener_has_its_address() {
        let both = ["0.0.0.0:1", "0.0.0.0:2"];
        assert_eq!(sent_to(&both, &["synod:1", "localhost:9"]), ["synod:1", "localhost:9"]);
        assert_eq!(sent_to(&both, &["synod:1"]), ["synod:1", "synod:1"]);
        assert_eq!(sent_to(&both, &[]), ["n1:1", "n1:2"]);
        let networks = ["127.0.0.1:1", "10.0.0.1:1", "10.0.1.1:1"];
        assert_eq!(sent_to(&networks, &[]), ["10.0.0.1:1", "10.0.0.1:1", "10.0.1.1:1"]);
    }

    #[test]
    fn members_learn_only_the_first_advertised_kafka_address() {
        let plan = kafka_plan(&["0.0.0.0:1", "0.0.0.0:2"], &["n1:1", "n1:9"]);
        assert_eq!(
            Vec::from_iter(ports(&plan).ports.into_iter().map(|it| it.url)),
            ["http://n1:1"]
        );
    }

    #[test]
    fn more_kafka_addresses_than_listeners_are_refused() {
        let listened = "--listen-kafka-urls=http://127.0.0.1:1";
        let advertised = "--advertise-kafka-urls=http://localhost:9,http://synod:1";
        assert!(plan(&[listened, advertised]).unwrap_err().contains("--advertise-kafka-urls"));
    }

    #[test]
    fn a_port_on_all_addresses_gets_the_advertised_host() {
        let client = parsed(&["http://127.0.0.1:2379".into(), "https://n1.example:2379".into()]);
        let shown = |url| reachable(HostPort::parse("", url).unwrap(), &client).to_string();
        assert_eq!(shown("http://0.0.0.0:9870"), "http://n1.example:9870");
        assert_eq!(shown("https://[::]:9871"), "https://n1.example:9871");
        assert_eq!(shown("http://10.0.0.1:9870"), "http://10.0.0.1:9870");
    }
}
