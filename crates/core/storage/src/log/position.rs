//! A position in the log: a segment and an offset in it.

use std::fmt;

/// The start or end of a batch. Positions are ordered as the log is written.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct LogPosition {
    /// The segment's number, from 1. Numbers are never reused.
    pub segment: u64,
    /// Offset in the segment's file, in bytes.
    pub offset: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.segment, self.offset)
    }
}
