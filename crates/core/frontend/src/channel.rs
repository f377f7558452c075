//! How an HTTP request has arrived, as far as a policy may rely on it.
//!
//! Any client can send the headers of a proxy, so their values are never believed. They only show that the connection says too
//! little about the client.

use crate::peer::Peer;
use synod_access::Channel;
use tonic::codegen::http::{Extensions, HeaderMap};

/// The header in which proxies name the scheme of their client.
const FORWARDED_PROTO: &str = "x-forwarded-proto";

/// The headers that proxies add.
const PROXY_HEADERS: [&str; 5] =
    ["forwarded", "via", "x-forwarded-for", FORWARDED_PROTO, "x-real-ip"];

/// The channel of a request. A layer that replaces the headers puts the channel among the extensions before.
#[must_use]
pub fn channel_of(headers: &HeaderMap, extensions: &Extensions) -> Channel {
    if let Some(channel) = extensions.get::<Channel>() {
        return *channel;
    }
    let Some(peer) = extensions.get::<Peer>() else { return Channel::default() };
    if PROXY_HEADERS.iter().any(|name| headers.contains_key(*name)) {
        let has_tls = if peer.is_encrypted { has_tls_to_proxy(headers) } else { Some(false) };
        return Channel { address: None, has_tls };
    }
    Channel { address: peer.address, has_tls: Some(peer.is_encrypted) }
}

fn has_tls_to_proxy(headers: &HeaderMap) -> Option<bool> {
    let mut schemes = headers.get_all(FORWARDED_PROTO).iter().peekable();
    schemes.peek()?;
    Some(schemes.all(|scheme| scheme == "https"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounting::UserConnection;
    use std::net::IpAddr;

    const ADDRESS: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));

    fn channel(is_encrypted: bool, fields: &[(&'static str, &str)]) -> Channel {
        let mut extensions = Extensions::new();
        extensions.insert(Peer {
            address: ADDRESS,
            is_encrypted,
            certified_name: None,
            certified_subject: None,
            connection: UserConnection::default(),
        });
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(*name, value.parse().unwrap());
        }
        channel_of(&headers, &extensions)
    }

    #[test]
    fn the_headers_of_a_proxy_only_take_knowledge_away() {
        let proxied = |has_tls| Channel { address: None, has_tls };
        let (https, http) = ((FORWARDED_PROTO, "https"), (FORWARDED_PROTO, "http"));
        assert_eq!(channel(true, &[]), Channel { address: ADDRESS, has_tls: Some(true) });
        assert_eq!(channel(true, &[("x-forwarded-for", "10.0.0.1")]), proxied(None));
        assert_eq!(channel(true, &[https]), proxied(Some(true)));
        assert_eq!(channel(true, &[https, http]), proxied(Some(false)));
        assert_eq!(channel(false, &[https]), proxied(Some(false)));
    }
}
