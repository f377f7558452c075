//! Who is at the other end of a connection. Every HTTP request has it among its extensions.

use crate::accounting::UserConnection;
use std::net::IpAddr;
use std::sync::Arc;

/// What a connection says of its client.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Where it connected from.
    pub address: Option<IpAddr>,
    /// Whether the connection to this node has TLS.
    pub is_encrypted: bool,
    /// The common name of the client's certificate, which was verified.
    pub certified_name: Option<Arc<str>>,
    /// The whole subject of that certificate, for the ACLs of znodes. Not known of a client that another node has passed on.
    pub certified_subject: Option<Arc<str>>,
    /// Counts the connection towards the limit of its user.
    pub connection: UserConnection,
}
