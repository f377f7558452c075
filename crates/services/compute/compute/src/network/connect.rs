//! Opens streams to the engines of other nodes, over the existing connections between nodes.
//!
//! A killed node loses its connections at once, but the others consider it the leader until they
//! have elected another. An attempt to open a stream to it waits for that, at most
//! [`CONNECTION_TIMEOUT`], so that a few attempts are enough to outlast an election.

use std::io;

use synod_access::{Peers, Service, Stream};
use synod_consensus::StoreId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::limits::{CONNECTION_POLL_INTERVAL, CONNECTION_TIMEOUT};

/// Opens a stream to the engine of a node.
pub(crate) async fn open(peers: &dyn Peers, to: StoreId) -> io::Result<Stream> {
    match timeout(CONNECTION_TIMEOUT, open_once_connected(peers, to, peers.leader())).await {
        Ok(opened) => opened,
        // The error of one more attempt shows the current reason.
        Err(_) => peers.open_stream(to, Service::COMPUTE).await,
    }
}

/// Retries until there is a connection, or until the leader has changed.
async fn open_once_connected(
    peers: &dyn Peers,
    to: StoreId,
    leader: watch::Receiver<Option<StoreId>>,
) -> io::Result<Stream> {
    let before = *leader.borrow();
    loop {
        let is_same = *leader.borrow() == before;
        match peers.open_stream(to, Service::COMPUTE).await {
            Err(error) if error.kind() == io::ErrorKind::NotConnected && is_same => {
                sleep(CONNECTION_POLL_INTERVAL).await;
            }
            opened => return opened,
        }
    }
}
