//! The fingerprint of a run.

use super::{ThreadId, Time};
use std::fmt;
use synod_random::mix;
use xxhash_rust::xxh3::xxh3_64;

/// A hash of every switch between threads, and of every byte that was sent or written, with their times.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Trace {
    events: u64,
    hash: u64,
}

impl Trace {
    pub(crate) fn add(&mut self, now: Time, thread: ThreadId, bytes: &[u8]) {
        self.events += 1;
        for part in [now.as_nanos() as u64, thread.0, xxh3_64(bytes)] {
            self.hash = mix(self.hash ^ part);
        }
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}/{}", self.hash, self.events)
    }
}
