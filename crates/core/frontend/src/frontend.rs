//! What all ports of one key space share, whatever their protocol.

use crate::metrics::Metrics;
use crate::origins::Origins;
use crate::peer::Peer;
use crate::shutdown::ShutdownSignal;
use synod_access::{Access, AccessControl, Context, Credentials, Live};
use synod_consensus::GroupId;
use synod_memory::Memory;
use tonic::codegen::http::{Extensions, HeaderMap};

/// A node's side towards the clients of one key space. Clones share logins and counters.
#[derive(Clone, Debug)]
pub struct Frontend {
    /// The way to the cluster.
    pub access_control: AccessControl,
    /// The key space.
    pub context: Context,
    /// The counters of `/metrics`.
    pub metrics: Metrics,
    /// The memory for requests and responses.
    pub memory: Memory,
    /// The web pages that may send requests.
    pub origins: Live<Origins>,
    /// Tells the ports to stop.
    pub closing: ShutdownSignal,
    /// The services beside the key space, such as files, which protocols find by type. The ports of teams have only their [`Site`](crate::Site).
    pub extensions: Extensions,
}

impl Frontend {
    /// For the default key space, with new counters. No web page may send requests.
    #[must_use]
    pub fn new(access_control: AccessControl, closing: ShutdownSignal) -> Self {
        let context = Context::new(GroupId::DEFAULT);
        Self {
            memory: access_control.as_node(context.clone()).environment().memory.clone(),
            access_control,
            context,
            metrics: Metrics::default(),
            origins: Live::default(),
            closing,
            extensions: Extensions::new(),
        }
    }

    /// The access of this node itself, for what needs no user.
    #[must_use]
    pub fn as_node(&self) -> Access {
        self.access_control.as_node(self.context.clone())
    }

    /// The access of the user that the token of an HTTP request names, or else the certificate of its connection.
    pub(crate) fn admit(&self, headers: &HeaderMap, peer: Option<&Peer>) -> Access {
        // Where etcd's clients and its gateway put it.
        let token = headers.get("token").or_else(|| headers.get("authorization")).map(|value| {
            // What is no text is no token either.
            let text = value.to_str().unwrap_or_default();
            text.strip_prefix("Bearer ").unwrap_or(text)
        });
        let certificate = peer.and_then(|peer| peer.certified_name.as_ref());
        self.access_control.admit(self.context.clone(), Credentials { token, certificate })
    }
}
