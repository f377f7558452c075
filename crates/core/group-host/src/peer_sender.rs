//! Sends groups' messages to peers, from any thread and without waiting.

use crate::trace_point;
use std::fmt;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_group::{Outgoing, encode_message};
use synod_transport::{LocalPeer, Transport};

type Send = dyn Fn(GroupId, &Outgoing) + std::marker::Send + Sync;

/// Encodes groups' messages and passes them to the transport. Clones share it.
#[derive(Clone)]
pub struct PeerSender {
    send: Arc<Send>,
}

impl fmt::Debug for PeerSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerSender").finish_non_exhaustive()
    }
}

impl PeerSender {
    /// Sends through `transport`.
    pub fn over<L: LocalPeer>(transport: Transport<L>) -> Self {
        let send = move |group: GroupId, outgoing: &Outgoing| {
            transport.send(outgoing.to, group, encode_message(&outgoing.message));
        };
        Self { send: Arc::new(send) }
    }

    /// Passes messages to a test instead of a peer.
    #[cfg(test)]
    pub(crate) fn to_test(
        send: impl Fn(GroupId, &Outgoing) + std::marker::Send + Sync + 'static,
    ) -> Self {
        Self { send: Arc::new(send) }
    }

    /// Sends a message. The transport may drop it.
    pub(crate) fn send(&self, group: GroupId, outgoing: &Outgoing) {
        trace_point::record_message(&outgoing.message);
        (self.send)(group, outgoing);
    }
}
