//! A watching client, which moves to another store when its own goes down, and records what it
//! receives.

use crate::network::StoreIndex;
use crate::time::Micros;
use crate::violation::{Property, Violation};
use synod_mvcc::{
    CancelReason, Event, KeyRange, Reader, Revision, WatchLimits, WatchMessage, WatchPoll,
    WatchRequest, WatchStream,
};

/// A watching client.
pub struct Watcher {
    /// The watched range.
    pub range: KeyRange,
    /// The store to which it is connected, and the watch there.
    connection: Option<(StoreIndex, WatchStream)>,
    /// Revision up to which it received all events.
    received_upto: Revision,
    /// The events that it received, in that order.
    pub received: Vec<Event>,
    /// Revisions that it may miss because of compactions: `(after, before)`, both excluded.
    pub gaps: Vec<(Revision, Revision)>,
}

impl Watcher {
    /// Creates a watcher of `range` from the first revision on.
    #[must_use]
    pub fn new(range: KeyRange) -> Self {
        Self {
            range,
            connection: None,
            received_upto: Revision(0),
            received: Vec::new(),
            gaps: Vec::new(),
        }
    }

    /// Returns the store to which it is connected.
    #[must_use]
    pub fn place(&self) -> Option<StoreIndex> {
        self.connection.as_ref().map(|(place, _)| *place)
    }

    /// Disconnects it from its store.
    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Connects it to a store, where it continues after the last received revision.
    pub fn connect(&mut self, place: StoreIndex, reader: &Reader) {
        let mut stream = WatchStream::new(WatchLimits::default());
        let start = self.received_upto.next();
        let request = WatchRequest {
            start: Some(start),
            want_previous: true,
            ..WatchRequest::new(self.range.clone())
        };
        stream.create(request, reader);
        self.connection = Some((place, stream));
    }

    /// Receives all events that are available.
    ///
    /// # Errors
    /// If an event arrives twice or out of order.
    pub fn poll(&mut self, reader: &Reader, now: Micros) -> Result<(), Violation> {
        while let Some((_, stream)) = &mut self.connection {
            let polled = stream.poll(reader).map_err(|fatal| Violation {
                property: Property::Integrity,
                at: now,
                detail: fatal.to_string(),
            })?;
            match polled {
                WatchPoll::Message(message) => self.hear(message, reader, now)?,
                WatchPoll::Busy => {}
                WatchPoll::Idle => break,
            }
        }
        Ok(())
    }

    fn hear(
        &mut self,
        message: WatchMessage,
        reader: &Reader,
        now: Micros,
    ) -> Result<(), Violation> {
        match message {
            WatchMessage::Created { .. } | WatchMessage::Progress { .. } => Ok(()),
            WatchMessage::Events { revision, events, .. } => {
                for event in events {
                    self.hear_event(event.0, now)?;
                }
                self.received_upto = self.received_upto.max(revision);
                Ok(())
            }
            WatchMessage::Canceled { reason: CancelReason::Compacted { .. }, .. } => {
                // Compacted events are lost to this watcher. It continues at the compaction.
                let resume = reader.compact_revision();
                self.gaps.push((self.received_upto, resume));
                self.received_upto = Revision(resume.0 - 1).max(self.received_upto);
                self.disconnect();
                Ok(())
            }
            other => Err(wrong(format!("a watcher received {other:?}"), now)),
        }
    }

    fn hear_event(&mut self, event: Event, now: Micros) -> Result<(), Violation> {
        let revision = event.revision();
        if revision <= self.received_upto {
            let detail =
                format!("{event:?} arrived after all events up to {:?}", self.received_upto);
            return Err(wrong(detail, now));
        }
        if self.received.last().is_some_and(|last| last.revision() > revision) {
            return Err(wrong(format!("{event:?} arrived out of order"), now));
        }
        self.received.push(event);
        Ok(())
    }

    /// Compares the received events with all that `happened`. The watcher must have caught up.
    ///
    /// # Errors
    /// If an event is missing, duplicated or different.
    pub fn check(&self, happened: &[Event], now: Micros) -> Result<(), Violation> {
        let excused = |revision: Revision| {
            self.gaps.iter().any(|(after, before)| revision > *after && revision < *before)
        };
        let expected = happened
            .iter()
            .filter(|event| self.range.contains(event.key()))
            .filter(|event| !excused(event.revision()));
        let received = self.received.iter().filter(|event| !excused(event.revision()));
        for (expected, received) in expected.clone().zip(received.clone()) {
            if expected != received {
                return Err(wrong(format!("received {received:?} instead of {expected:?}"), now));
            }
        }
        let (expected, received) = (expected.count(), received.count());
        if expected != received {
            return Err(wrong(format!("received {received} of {expected} events"), now));
        }
        Ok(())
    }
}

fn wrong(detail: String, at: Micros) -> Violation {
    Violation { property: Property::WatchCompleteness, at, detail }
}
