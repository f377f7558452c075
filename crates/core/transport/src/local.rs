//! The interface between the transport and the node that it serves.

use crate::{Hello, InboundStream, PROTOCOL_VERSION_MIN, Refusal, Service};
use bytes::Bytes;
use synod_consensus::{GroupId, StoreId};

/// Takes over a stream after the peer was told that it is open.
pub type TakeStream = Box<dyn FnOnce(InboundStream) + Send>;

/// The local node. The transport calls it concurrently from many tasks; no call may block.
pub trait LocalPeer: Send + Sync + 'static {
    /// Returns how the node currently identifies itself. The transport sets the version.
    fn hello(&self) -> Hello;

    /// Returns the oldest version of the peer protocol that the node accepts. If it rises, peers of
    /// older versions are disconnected within a few seconds.
    fn oldest_protocol(&self) -> u32 {
        PROTOCOL_VERSION_MIN
    }

    /// Admits or refuses a peer that identified itself, on a dialled or an accepted connection.
    /// `dialled` is the configured name of the dialled peer, or `None` if the peer dialled.
    ///
    /// # Errors
    /// The refusal, which is sent to the peer before the connection is closed.
    fn admit(&self, dialled: Option<&str>, peer: &Hello) -> Result<(), Refusal>;

    /// Returns whether `store`, which was [admitted](LocalPeer::admit) before, may stay connected.
    /// Asked for each of its pings.
    ///
    /// # Errors
    /// The refusal, which is sent to the peer before the connection is closed.
    fn still_admits(&self, store: StoreId) -> Result<(), Refusal> {
        let _ = store;
        Ok(())
    }

    /// Reports that the peer configured as `name` refused this node. Called for every refusal.
    fn refused_by(&self, name: &str, refusal: &Refusal);

    /// Delivers a message to this node's member of `group`. The store `from` was
    /// [admitted](LocalPeer::admit) before. The node may drop the message.
    fn deliver(&self, from: StoreId, group: GroupId, body: Bytes);

    /// Admits or refuses a byte stream to `service`, opened by the store `from`, which was
    /// [admitted](LocalPeer::admit) on this connection. The returned function must not block, so the
    /// node reserves capacity for the stream here. By default, a node offers no service.
    ///
    /// # Errors
    /// The refusal, which is sent to the peer before the connection is closed.
    fn accept_stream(&self, from: StoreId, service: Service) -> Result<TakeStream, Refusal> {
        let _ = from;
        Err(Refusal::unknown_service(service))
    }
}
