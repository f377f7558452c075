//! How connections reach the coordinator's task, and learn of its claim.

use super::host::newest_claim;
use crate::Streams;
use crate::blocking::BlockingWork;
use std::time::Duration;
use synod_kafka_rules::groups::{Request, Response};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::Revision;
use tokio::sync::{Mutex, Notify, mpsc, oneshot, watch};
use tokio::time::timeout;

/// The requests that wait for the coordinator's task; connections with further ones wait for room.
const QUEUE_MAX: usize = 1024;
/// How long a request waits for the claim of a node that has just become the coordinator. The claim is one write.
const CLAIM_WAIT: Duration = Duration::from_secs(3);

/// A request that waits for the coordinator.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) group: String,
    pub(super) request: Request,
    pub(super) response: oneshot::Sender<Response>,
}

/// Where connections send requests to the coordinator.
#[derive(Debug)]
pub(crate) struct Mailbox {
    sender: mpsc::Sender<Asked>,
    /// [`coordinate`](super::coordinate) holds the lock for good.
    pub(super) receiver: Mutex<mpsc::Receiver<Asked>>,
    /// The revision of this node's claim, during its term.
    pub(super) claim: watch::Sender<Option<Revision>>,
    /// Has the node look at once whether it coordinates, and whether its claim is the newest.
    pub(super) claim_wanted: Notify,
    /// Searches the topics for the patterns of consumers, one at a time.
    pub(super) searches: BlockingWork,
}

impl Default for Mailbox {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE_MAX);
        Self {
            sender,
            receiver: Mutex::new(receiver),
            claim: watch::Sender::new(None),
            claim_wanted: Notify::new(),
            searches: BlockingWork::new(1),
        }
    }
}

impl Streams {
    /// The revision of this node's claim as the coordinator. It waits for a claim that is due.
    pub(crate) async fn claim(&self) -> Result<Revision, ErrorCode> {
        if !self.coordinates() {
            return Err(ErrorCode::NOT_COORDINATOR);
        }
        let newest = self.service().and_then(|node| newest_claim(&node).ok());
        let is_current = |claim: &Option<Revision>| claim.is_some() && *claim >= newest;
        let mut claims = self.0.groups.claims();
        if !is_current(&claims.borrow()) {
            self.0.groups.claim_wanted.notify_one();
        }
        let claimed = async { claims.wait_for(is_current).await.ok().and_then(|claim| *claim) };
        timeout(CLAIM_WAIT, claimed).await.ok().flatten().ok_or(ErrorCode::NOT_COORDINATOR)
    }
}

impl Mailbox {
    /// Changes when a term of this node begins or ends.
    pub(crate) fn claims(&self) -> watch::Receiver<Option<Revision>> {
        self.claim.subscribe()
    }

    /// A request that is dropped was sent to the wrong node, or has outlived its coordinator.
    pub(super) async fn ask(&self, group: &str, request: Request) -> Response {
        let (response, responded) = oneshot::channel();
        _ = self.sender.send(Asked { group: group.to_owned(), request, response }).await;
        responded.await.unwrap_or(Response::Code(ErrorCode::NOT_COORDINATOR))
    }
}
