//! The watches of one client, each a cursor into the ordered event index.
//!
//! Watches that were sent everything up to one common revision are *synced*: new revisions are
//! taken from memory once for all of them, and an index finds the watches that want an event. The
//! others are *unsynced* (each reads the event index on its own, in turn) or *ahead* (they start at
//! a later revision).
//!
//! A host with many streams polls only those that [`SleepingStreams`] wakes.
//!
//! # Invariants
//! - A watch is sent every wanted event from its start on, once, in order, and in whole revisions
//!   unless its client allowed fragments. No other message comes between the fragments of a
//!   revision.
//! - A slow watch costs a cursor, not a queue: events are gathered only when its client takes them.
//! - A progress message means that everything up to its revision was sent.
//! - A watch that needs compacted events is cancelled, with a message that gives the reason.

mod message;
mod range_index;
mod sleeping;
mod stream;
mod synced;

pub use message::{CancelReason, RejectReason, WatchLimits, WatchMessage, WatchPoll, WatchRequest};
pub use sleeping::{SleepingStreams, StreamId};
pub use stream::WatchStream;
