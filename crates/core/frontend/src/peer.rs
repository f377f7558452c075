//! Who is at the other end of a connection. Every HTTP request has it among its extensions.

use crate::accounting::UserConnection;
use crate::proxies::{TrustedProxies, is_forwarded};
use std::net::IpAddr;
use std::sync::Arc;
use synod_access::Channel;
use tonic::codegen::http::{Extensions, HeaderMap};

/// What a connection says of its client.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The client's address, or that of its proxy if the client's is unknown. For logs and limits, never for rights.
    pub address: Option<IpAddr>,
    /// The client's address and TLS, as far as rights may depend on them.
    pub channel: Channel,
    /// Whether the connection to this node has TLS.
    pub is_encrypted: bool,
    /// The common name of the client's certificate, which was verified.
    pub certified_name: Option<Arc<str>>,
    /// The whole subject of that certificate, for the ACLs of znodes. Not known of a client that another node has passed on.
    pub certified_subject: Option<Arc<str>>,
    /// Counts the connection towards the limit of its user.
    pub connection: UserConnection,
    /// All trusted proxies, if the sender of the connection's bytes is one of them.
    pub(crate) proxies: Option<TrustedProxies>,
}

impl Peer {
    /// The sender of one request, who differs from that of the connection if an HTTP proxy has forwarded it.
    pub(crate) fn of_request(&self, headers: &HeaderMap) -> Self {
        if !is_forwarded(headers) {
            return self.clone();
        }
        // The operator may have withdrawn the trust since the connection began.
        let is_trusted =
            |proxies: &&TrustedProxies| self.address.is_some_and(|it| proxies.contains(it));
        let channel = match self.proxies.as_ref().filter(is_trusted) {
            Some(proxies) => proxies.forwarded_channel(headers),
            None => Channel::default(),
        };
        Self { address: channel.address.or(self.address), channel, ..self.clone() }
    }
}

/// The [channel](Peer::channel) of an HTTP request.
#[must_use]
pub fn channel_of(extensions: &Extensions) -> Channel {
    extensions.get::<Peer>().map(|peer| peer.channel).unwrap_or_default()
}
