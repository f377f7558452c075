//! The changes of open transactions in this node's replica.

use crate::Error;
use synod_access::Access;
use synod_mvcc::{Event, Reader, WatchLimits, WatchMessage, WatchPoll, WatchRequest, WatchStream};
use synod_saga_rules::store;
use tokio::sync::watch;

pub(crate) struct Changes {
    node: Access,
    stream: WatchStream,
    changed: watch::Receiver<u64>,
}

impl Changes {
    /// Returns the changes from now on, and the state before them.
    pub(crate) fn follow(node: &Access) -> Result<(Self, Reader), Error> {
        let (changed, state) = (node.revision_changed()?, node.reader_now()?);
        let mut stream = WatchStream::new(WatchLimits::default());
        stream.create(
            WatchRequest { fragment: true, ..WatchRequest::new(store::open_keys()) },
            &state,
        );
        Ok((Self { node: node.clone(), stream, changed }, state))
    }

    /// The next changes. Can be cancelled. Fails if some are lost, as after a snapshot.
    pub(crate) async fn next(&mut self) -> Result<Vec<Event>, Error> {
        loop {
            let polled = self.stream.poll(&self.node.reader_now()?);
            match polled.map_err(|fatal| Error::Internal(fatal.to_string()))? {
                WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                    return Ok(events.into_iter().map(|(event, _)| event).collect());
                }
                WatchPoll::Message(WatchMessage::Canceled { .. }) => {
                    return Err(Error::Unavailable);
                }
                WatchPoll::Message(_) | WatchPoll::Busy => tokio::task::yield_now().await,
                WatchPoll::Idle => self.changed.changed().await.map_err(|_| Error::Unavailable)?,
            }
        }
    }
}
