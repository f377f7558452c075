//! Lets the streams of a key space sleep while none of their keys changes.
//!
//! The host looks each new revision up once, in an index of all watched ranges, and polls only the streams that this wakes. A
//! stream that wakes skips the revisions that it has slept through.
//!
//! # Invariants
//! - No revision that a stream skips has an event in one of its ranges. So a compaction of these revisions cancels no watch.
//! - All streams wake when the rights change, and when a revision is no longer in memory, or too large to be looked up.

use super::range_index::RangeIndex;
use super::{WatchMessage, WatchStream};
use crate::ring::RevisionEvents;
use crate::{KeyRange, Reader, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The revisions that one call looks up. The host holds a lock meanwhile.
const REVISIONS_MAX: usize = 256;

/// The events and their watches that one call visits, which takes some milliseconds. Beyond that, all streams wake, and each looks for
/// its own events.
const VISITS_MAX: usize = 100_000;

/// Names a stream in [`SleepingStreams`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct StreamId(u64);

/// The streams of one key space, and the keys that they watch.
#[derive(Debug, Default)]
pub struct SleepingStreams {
    /// The last revision that was looked up.
    through: Revision,
    /// The newest [`Reader::required_rights`] that was seen.
    rights: u64,
    ranges: RangeIndex<(StreamId, i64)>,
    streams: BTreeMap<StreamId, Stream>,
    /// The number of streams that are asleep.
    sleepers: usize,
    last_id: u64,
}

#[derive(Debug, Default)]
struct Stream {
    watches: BTreeMap<i64, KeyRange>,
    state: State,
}

#[derive(Clone, Copy, Debug, Default)]
enum State {
    #[default]
    Awake,
    /// It was sent everything up to this revision.
    Asleep(Revision),
    /// It may skip up to this revision.
    Woken(Revision),
}

impl SleepingStreams {
    /// Adds a stream without watches. It is awake.
    pub fn open(&mut self) -> StreamId {
        self.last_id += 1;
        self.streams.insert(StreamId(self.last_id), Stream::default());
        StreamId(self.last_id)
    }

    /// Removes a stream.
    pub fn close(&mut self, id: StreamId) {
        let Some(stream) = self.streams.remove(&id) else { return };
        self.sleepers -= usize::from(matches!(stream.state, State::Asleep(_)));
        for (watch, range) in &stream.watches {
            self.ranges.remove((id, *watch), range);
        }
    }

    /// Whether no stream is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    /// Notes the beginning or the end of a watch. The host passes in each such message that it has polled from the stream.
    pub fn note(&mut self, id: StreamId, stream: &WatchStream, message: &WatchMessage) {
        let watches = &mut self.streams.get_mut(&id).expect("the stream is open").watches;
        match *message {
            WatchMessage::Created { id: watch, .. } => {
                // It may have ended already.
                if let Some(range) = stream.range_of(watch) {
                    self.ranges.add((id, watch), range);
                    watches.insert(watch, range.clone());
                }
            }
            WatchMessage::Canceled { id: watch, .. } => {
                if let Some(range) = watches.remove(&watch) {
                    self.ranges.remove((id, watch), &range);
                }
            }
            _ => {}
        }
    }

    /// Lets a stream sleep whose last poll, with `reader`, was idle. Returns `false` if it must be polled again with a newer reader.
    pub fn sleep(&mut self, id: StreamId, stream: &WatchStream, reader: &Reader) -> bool {
        let is_current = stream.has_sent_all(reader.revision())
            && reader.revision() >= self.through
            && reader.required_rights() >= self.rights;
        if is_current {
            let state = &mut self.streams.get_mut(&id).expect("the stream is open").state;
            assert!(matches!(state, State::Awake), "a stream is polled only while it is awake");
            *state = State::Asleep(reader.revision());
            self.sleepers += 1;
        }
        is_current
    }

    /// Ends the sleep of a stream, whether it was woken or not. That must precede every other use of the stream.
    pub fn resume(&mut self, id: StreamId, stream: &mut WatchStream) {
        self.wake(id, self.through);
        let state = &mut self.streams.get_mut(&id).expect("the stream is open").state;
        if let State::Woken(quiet) = std::mem::take(state) {
            stream.skip_through(quiet);
        }
    }

    /// Whether [`SleepingStreams::advance`] has looked at everything that the reader has.
    #[must_use]
    pub fn has_reached(&self, reader: &Reader) -> bool {
        self.through >= reader.revision() && self.rights >= reader.required_rights()
    }

    /// Looks up some of the new revisions, and returns the streams that they wake. The reader must show all keys.
    pub fn advance(&mut self, reader: &Reader) -> Vec<StreamId> {
        let mut woken = Vec::new();
        if reader.required_rights() > self.rights {
            self.rights = reader.required_rights();
            woken = self.wake_all();
        }
        if self.sleepers > 0 && reader.revision() > self.through {
            match reader.recent().get(self.through.next(), reader.revision(), REVISIONS_MAX) {
                Some(revisions) => woken.extend(self.look_up(&revisions)),
                None => woken.extend(self.wake_all()),
            }
        }
        if self.sleepers == 0 {
            self.through = self.through.max(reader.revision());
        }
        woken
    }

    /// Wakes every stream, and returns those that were asleep.
    pub fn wake_all(&mut self) -> Vec<StreamId> {
        if self.sleepers == 0 {
            return Vec::new();
        }
        let mut ids = Vec::from_iter(self.streams.keys().copied());
        ids.retain(|id| self.wake(*id, self.through));
        ids
    }

    fn look_up(&mut self, revisions: &[Arc<RevisionEvents>]) -> Vec<StreamId> {
        let mut woken = Vec::new();
        let mut visits = 0;
        for RevisionEvents { revision, events } in revisions.iter().map(Arc::as_ref) {
            assert_eq!(*revision, self.through.next(), "revisions are looked up in order");
            for known in events {
                if self.sleepers == 0 || visits > VISITS_MAX {
                    woken.extend(self.wake_all());
                    return woken;
                }
                let watchers = Vec::from_iter(self.ranges.containing(known.event.key()));
                visits += 1 + watchers.len();
                for (id, _) in watchers {
                    let is_news =
                        matches!(self.streams[&id].state, State::Asleep(sent) if sent < *revision);
                    if is_news && self.wake(id, self.through) {
                        woken.push(id);
                    }
                }
            }
            self.through = *revision;
        }
        woken
    }

    /// Wakes a stream that has no event up to `quiet`. Returns whether it was asleep.
    fn wake(&mut self, id: StreamId, quiet: Revision) -> bool {
        let state = &mut self.streams.get_mut(&id).expect("the stream is open").state;
        let State::Asleep(sent) = *state else { return false };
        *state = State::Woken(sent.max(quiet));
        self.sleepers -= 1;
        true
    }
}
