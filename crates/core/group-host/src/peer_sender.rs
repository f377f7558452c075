//! Sends groups' messages to peers, from any thread and without waiting.

use crate::trace_point;
use std::fmt;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_group::{Outgoing, encode_message};
use synod_transport::{LocalPeer, Transport};

/// The transport, or a test that stands in for it.
trait Links: Send + Sync {
    fn send_later(&self, group: GroupId, outgoing: &Outgoing);

    fn send_at_once(&self, messages: &[(GroupId, Outgoing)]);
}

impl<L: LocalPeer> Links for Transport<L> {
    fn send_later(&self, group: GroupId, outgoing: &Outgoing) {
        self.send(outgoing.to, group, encode_message(&outgoing.message));
    }

    fn send_at_once(&self, messages: &[(GroupId, Outgoing)]) {
        let encode = |(group, outgoing): &(GroupId, Outgoing)| {
            (outgoing.to, *group, encode_message(&outgoing.message))
        };
        self.send_now(messages.iter().map(encode));
    }
}

#[cfg(test)]
struct TestLinks<F>(F);

#[cfg(test)]
impl<F: Fn(GroupId, &Outgoing) + Send + Sync> Links for TestLinks<F> {
    fn send_later(&self, group: GroupId, outgoing: &Outgoing) {
        (self.0)(group, outgoing);
    }

    fn send_at_once(&self, messages: &[(GroupId, Outgoing)]) {
        messages.iter().for_each(|(group, outgoing)| self.send_later(*group, outgoing));
    }
}

/// Encodes groups' messages and passes them to the transport. Clones share it.
#[derive(Clone)]
pub struct PeerSender {
    links: Arc<dyn Links>,
}

impl fmt::Debug for PeerSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerSender").finish_non_exhaustive()
    }
}

impl PeerSender {
    /// Sends through `transport`.
    pub fn over<L: LocalPeer>(transport: Transport<L>) -> Self {
        Self { links: Arc::new(transport) }
    }

    /// Passes messages to a test instead of a peer.
    #[cfg(test)]
    pub(crate) fn to_test(send: impl Fn(GroupId, &Outgoing) + Send + Sync + 'static) -> Self {
        Self { links: Arc::new(TestLinks(send)) }
    }

    /// Sends a message. The transport may drop it.
    pub(crate) fn send(&self, group: GroupId, outgoing: &Outgoing) {
        trace_point::record_message(&outgoing.message);
        self.links.send_later(group, outgoing);
    }

    /// Sends messages from another thread than the core's, which need not wake up for them.
    pub(crate) fn send_now(&self, messages: &[(GroupId, Outgoing)]) {
        messages.iter().for_each(|(_, outgoing)| trace_point::record_message(&outgoing.message));
        self.links.send_at_once(messages);
    }
}
