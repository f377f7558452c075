//! What is known of a client behind proxies.
//!
//! Any client can send what proxies send. So only a trusted proxy is believed, and the same words from anybody else only show that
//! the connection says too little about the client.

use ipnet::IpNet;
use std::net::IpAddr;
use std::str::FromStr;
use synod_access::{Channel, Live};
use synod_contract::proxies::SCHEME_UNVERIFIED;
use tokio::net::TcpStream;
use tonic::codegen::http::{HeaderMap, HeaderName, header};

/// The header to which each proxy appends the address of its client.
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// The header in which proxies name the scheme of their client.
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// The headers that proxies add. Only the two above are believed: proxies that set them pass the others on from their clients.
static PROXY_HEADERS: [HeaderName; 5] = [
    header::FORWARDED,
    header::VIA,
    FORWARDED_FOR,
    FORWARDED_PROTO,
    HeaderName::from_static("x-real-ip"),
];

/// An address or a network from which proxies connect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProxyNetwork(IpNet);

impl FromStr for ProxyNetwork {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        match network {
            Ok(network) if network.prefix_len() == 0 => {
                Err("every client could then choose its address: name only the proxies")
            }
            // A mapped address would match no connection.
            Ok(network) if network.addr() == network.addr().to_canonical() => Ok(Self(network)),
            _ => Err("write an address or a network, such as 10.0.0.9 or 10.0.1.0/28"),
        }
    }
}

/// The proxies that may say who their clients are. The default has none.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(pub Live<Vec<ProxyNetwork>>);

impl TrustedProxies {
    /// Trusts whatever connects from these networks.
    #[must_use]
    pub fn new(networks: &[ProxyNetwork]) -> Self {
        Self(networks.to_vec().into())
    }

    /// A port that listens on `[::]` sees IPv4 clients at mapped addresses, which count as IPv4 here.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let has_address =
            |ProxyNetwork(network): &ProxyNetwork| network.contains(&address.to_canonical());
        self.0.with(|networks| networks.iter().any(has_address))
    }

    /// The channel of a request that one of these proxies has sent.
    pub(crate) fn forwarded_channel(&self, headers: &HeaderMap) -> Channel {
        // Each address was written by the sender after it, so the first untrusted one from the end is the last that is certain.
        let (mut address, mut hops) = (None, 0);
        for element in elements(headers, &FORWARDED_FOR).rev() {
            address = str::from_utf8(element).ok().and_then(|text| text.parse().ok());
            hops += 1;
            if !address.is_some_and(|address| self.contains(address)) {
                break;
            }
        }
        Channel { address, has_tls: forwarded_tls(headers, hops) }
    }
}

/// Whether the client used TLS to the first of the last `hops` proxies, which are all trusted.
fn forwarded_tls(headers: &HeaderMap, hops: usize) -> Option<bool> {
    // If each of them has only passed the header on, it is the client's own.
    let trusted_entries = elements(headers, &header::VIA).rev().take(hops.max(1));
    let passed_on = trusted_entries.filter(|entry| entry.ends_with(SCHEME_UNVERIFIED.as_bytes()));
    if passed_on.count() == hops.max(1) {
        return None;
    }
    let mut schemes = elements(headers, &FORWARDED_PROTO);
    match (schemes.next()?, schemes.next()) {
        (b"https", None) => Some(true),
        (b"http", None) => Some(false),
        _ => None,
    }
}

/// Whether a request has a header that proxies add.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    PROXY_HEADERS.iter().any(|name| headers.contains_key(name))
}

/// The elements of a comma-separated list, from all its lines.
fn elements<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
) -> impl DoubleEndedIterator<Item = &'a [u8]> + use<'a> {
    let lines = headers.get_all(name).into_iter();
    lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// How a connection has come from its client.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// The farthest address that is certain.
    pub(crate) address: Option<IpAddr>,
    /// All trusted proxies, if the sender of the next bytes is one of them.
    pub(crate) proxies: Option<TrustedProxies>,
    sender: Sender,
}

/// Who has the address of a [`Route`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Sender {
    /// The other end of the socket, which nothing shows to be a proxy.
    Direct,
    /// A trusted proxy that has not named its client.
    SilentProxy,
    /// The client of a trusted TCP proxy.
    ProxiedClient,
    /// A TCP proxy that is not trusted, or does not know its client.
    OpaqueProxy,
}

impl Route {
    pub(crate) fn new(address: Option<IpAddr>, proxies: &TrustedProxies) -> Self {
        if address.is_some_and(|address| proxies.contains(address)) {
            Self { address, proxies: Some(proxies.clone()), sender: Sender::SilentProxy }
        } else {
            Self { address, proxies: None, sender: Sender::Direct }
        }
    }

    pub(crate) fn of_socket(socket: &TcpStream, proxies: &TrustedProxies) -> Self {
        Self::new(socket.peer_addr().ok().map(|address| address.ip()), proxies)
    }

    /// The route after a header of the PROXY protocol that names this source.
    pub(crate) fn extended(self, source: Option<IpAddr>) -> Self {
        match (&self.proxies, source) {
            (Some(proxies), Some(_)) => {
                Self { sender: Sender::ProxiedClient, ..Self::new(source, proxies) }
            }
            _ => Self { address: self.address, proxies: None, sender: Sender::OpaqueProxy },
        }
    }

    /// The address by which another node continues this route. That node would believe a trusted one, so there is none if the bytes
    /// from such an address are those of an unknown client.
    pub(crate) fn relayed_address(&self, proxies: &TrustedProxies) -> Option<IpAddr> {
        self.address.filter(|address| self.proxies.is_some() || !proxies.contains(*address))
    }

    /// A TCP proxy passes TLS through. If the connection has none, the proxy may have terminated it.
    pub(crate) fn channel(&self, is_encrypted: bool) -> Channel {
        let passed_through = is_encrypted.then_some(true);
        match self.sender {
            Sender::Direct => Channel { address: self.address, has_tls: Some(is_encrypted) },
            Sender::SilentProxy => Channel::default(),
            Sender::ProxiedClient => Channel { address: self.address, has_tls: passed_through },
            Sender::OpaqueProxy => Channel { address: None, has_tls: passed_through },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Peer;
    use crate::accounting::UserConnection;

    const PROXY: &str = "10.0.0.9";
    const CLIENT: &str = "192.0.2.7";
    const UNKNOWN: &str = "";

    /// The channel of a request over TLS from the first of `sources`, with a header of the PROXY protocol for each further one.
    fn channel(sources: &[&str], fields: &[(&'static str, &str)]) -> Channel {
        let proxies = TrustedProxies::new(&["10.0.0.8/30".parse().unwrap()]);
        let direct = Route::new(sources[0].parse().ok(), &proxies);
        let route =
            sources[1..].iter().fold(direct, |route, source| route.extended(source.parse().ok()));
        let peer = Peer {
            address: route.address,
            channel: route.channel(true),
            is_encrypted: true,
            certified_name: None,
            certified_subject: None,
            connection: UserConnection::default(),
            proxies: route.proxies,
        };
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(*name, value.parse().unwrap());
        }
        peer.of_request(&headers).channel
    }

    #[test]
    fn only_a_trusted_proxy_names_the_address() {
        let cases: [(&[&str], Option<&str>, &str); 14] = [
            (&[CLIENT], None, CLIENT),
            (&[CLIENT], Some("10.1.1.1"), UNKNOWN),
            (&[CLIENT, "10.1.1.1"], None, UNKNOWN),
            (&[CLIENT, PROXY, "10.1.1.1"], None, UNKNOWN),
            (&[PROXY], None, UNKNOWN),
            (&[PROXY], Some("10.1.1.1, 192.0.2.7"), CLIENT),
            (&["::ffff:10.0.0.9"], Some("10.1.1.1, 192.0.2.7,10.0.0.10"), CLIENT),
            (&[PROXY], Some("10.1.1.1, hidden"), UNKNOWN),
            (&[PROXY, CLIENT], None, CLIENT),
            (&[PROXY, "10.0.0.10", CLIENT], None, CLIENT),
            (&[PROXY, "10.0.0.10"], Some(CLIENT), CLIENT),
            (&[PROXY, CLIENT], Some("10.1.1.1"), UNKNOWN),
            (&[PROXY, CLIENT, "10.1.1.1"], None, UNKNOWN),
            (&[PROXY, UNKNOWN], Some("10.1.1.1"), UNKNOWN),
        ];
        for (sources, forwarded, expected) in cases {
            let fields = Vec::from_iter(forwarded.map(|list| ("x-forwarded-for", list)));
            assert_eq!(
                channel(sources, &fields).address,
                expected.parse().ok(),
                "{sources:?}, {forwarded:?}"
            );
        }
        for name in ["forwarded", "via", "x-real-ip"] {
            assert_eq!(channel(&[CLIENT], &[(name, "10.1.1.1")]), Channel::default());
            assert_eq!(channel(&[PROXY], &[(name, "10.1.1.1")]), Channel::default());
        }
    }

    #[test]
    fn only_a_trusted_proxy_vouches_for_tls() {
        let has_tls = |source, clients: &str, scheme: &str, via: &str| {
            let fields =
                [("x-forwarded-for", clients), ("x-forwarded-proto", scheme), ("via", via)];
            channel(&[source], &fields).has_tls
        };
        let passed_on = format!("1.1 synod {SCHEME_UNVERIFIED}");
        let two_hops = "192.0.2.7, 10.0.0.10";
        assert_eq!(has_tls(CLIENT, CLIENT, "https", "1.1 synod"), None);
        assert_eq!(has_tls(PROXY, CLIENT, "https", "1.1 synod"), Some(true));
        assert_eq!(has_tls(PROXY, CLIENT, "http", "1.1 synod"), Some(false));
        assert_eq!(has_tls(PROXY, CLIENT, "https, http", "1.1 synod"), None);
        assert_eq!(has_tls(PROXY, CLIENT, "https", &format!("1.1 forged, {passed_on}")), None);
        assert_eq!(
            has_tls(PROXY, two_hops, "https", &format!("1.1 synod, {passed_on}")),
            Some(true)
        );
        assert_eq!(has_tls(PROXY, two_hops, "https", &format!("{passed_on}, {passed_on}")), None);
    }

    #[test]
    fn a_tcp_proxy_may_have_terminated_tls() {
        let direct = Route::new(CLIENT.parse().ok(), &TrustedProxies::default());
        assert_eq!(direct.channel(false).has_tls, Some(false));
        let proxied = direct.extended(None);
        assert_eq!(proxied.channel(false).has_tls, None);
        assert_eq!(proxied.channel(true).has_tls, Some(true));
    }

    #[test]
    fn a_relayed_client_cannot_speak_for_its_proxy() {
        let proxies = TrustedProxies::new(&[PROXY.parse().unwrap()]);
        let relayed = |sender: &str, source: &str| {
            let route = Route::new(sender.parse().ok(), &proxies).extended(source.parse().ok());
            route.relayed_address(&proxies)
        };
        assert_eq!(relayed(PROXY, CLIENT), CLIENT.parse().ok());
        assert_eq!(relayed(CLIENT, PROXY), CLIENT.parse().ok());
        assert_eq!(relayed(PROXY, UNKNOWN), None);
    }

    #[test]
    fn a_network_of_proxies_is_not_the_whole_world() {
        for text in ["", "proxy.example.org", "0.0.0.0/0", "::/0", "::ffff:10.0.0.9", "10.0.0.0/33"]
        {
            assert!(text.parse::<ProxyNetwork>().is_err(), "{text}");
        }
    }
}
