//! Follows the events of a range of keys from within the server.

use crate::wakeups::{Wakeups, Watches};
use synod_mvcc::{
    Event, EventAndPrevious, KeyRange, Revision, WatchMessage, WatchPoll, WatchRequest,
};
use synod_service::Call;
use synod_service::errors::failure;
use tonic::Status;

/// The next part of the history.
pub(crate) enum Next {
    /// Events, in order.
    Events(Vec<Event>),
    /// Some events are not available: they are compacted, or too large. Nothing follows.
    Gap,
}

/// A cursor in the history of a range.
pub(crate) struct EventCursor {
    base: Call,
    watches: Watches,
}

impl EventCursor {
    /// Follows the events of `range` from a revision on; only deletions if `no_put` is set.
    pub(crate) fn new(
        base: Call,
        wakeups: &Wakeups,
        range: KeyRange,
        from: Revision,
        no_put: bool,
    ) -> Result<Self, Status> {
        let mut watches = wakeups.open()?;
        let request = WatchRequest { start: Some(from), no_put, ..WatchRequest::new(range) };
        // `next` applies the rights of the user before the first event.
        watches.awake().create(request, &base.access.as_node().reader_now().map_err(failure)?);
        Ok(Self { base, watches })
    }

    /// Waits for the next events.
    ///
    /// # Errors
    /// If this member cannot continue.
    pub(crate) async fn next(&mut self) -> Result<Next, Status> {
        loop {
            self.watches.awake();
            let reader = self.base.reader().await?;
            match self.watches.poll(&reader)? {
                WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                    return Ok(Next::Events(events.into_iter().map(event).collect()));
                }
                WatchPoll::Message(
                    WatchMessage::Canceled { .. } | WatchMessage::Rejected { .. },
                ) => {
                    return Ok(Next::Gap);
                }
                WatchPoll::Message(_) => {}
                WatchPoll::Busy => tokio::task::yield_now().await,
                WatchPoll::Idle => self.watches.news().await?,
            }
        }
    }
}

fn event((event, _): EventAndPrevious) -> Event {
    event
}
