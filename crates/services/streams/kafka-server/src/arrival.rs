//! Tells how early a request may have reached the node. It may lie in the socket for as long as the node is paused.

use crate::Streams;
use crate::frames::Frames;
use futures::FutureExt;
use std::io;
use synod_mvcc::Revision;
use tokio::sync::watch;

/// Follows the socket of one connection.
pub(crate) struct Arrivals {
    streams: Streams,
    claims: watch::Receiver<Option<Revision>>,
    /// The service group's local revision when the socket was last found empty.
    after: Revision,
}

impl Arrivals {
    /// The first request counts as new. A node that wakes accepts its waiting connections long before it is elected again.
    pub(crate) fn new(streams: &Streams) -> Self {
        let claims = streams.0.groups.claims();
        let after = service_revision(streams).unwrap_or_default();
        Self { streams: streams.clone(), claims, after }
    }

    /// Waits for the next frame. Returns a revision of the service group that the node had applied before that arrived.
    ///
    /// It looks again after each claim, so that the next request of an idle connection does not count as older than that.
    pub(crate) async fn next(&mut self, frames: &mut Frames) -> io::Result<Revision> {
        loop {
            self.claims.mark_unchanged();
            // First the revision, then the socket: the node may be paused in between.
            let revision = service_revision(&self.streams);
            if let Some(readable) = frames.until_readable().now_or_never() {
                return readable.map(|()| self.after);
            }
            self.after = revision.unwrap_or(self.after);
            tokio::select! {
                biased;
                readable = frames.until_readable() => return readable.map(|()| self.after),
                Ok(()) = self.claims.changed() => {}
            }
        }
    }
}

fn service_revision(streams: &Streams) -> Option<Revision> {
    streams.service()?.revision().ok()
}
