//! Divides a range into parts whose number of keys is known, and others.

use super::{Count, KeyCounts};
use crate::{KeyRange, RangeEnd};
use bytes::Bytes;

/// The part of a range that lies in one block, or in several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Part<'a> {
    pub(crate) start: &'a Bytes,
    pub(crate) end: Option<&'a Bytes>,
    /// The keys of the part; their number is `None` if only a scan can tell it.
    pub(crate) count: Count,
}

impl Part<'_> {
    pub(crate) fn range(&self) -> KeyRange {
        let end = self.end.map_or(RangeEnd::Unbounded, |end| RangeEnd::Before(end.clone()));
        KeyRange { start: self.start.clone(), end }
    }
}

/// The parts of a range that are still to come.
pub(crate) struct Parts<'a> {
    counts: &'a KeyCounts,
    start: &'a Bytes,
    end: Option<&'a Bytes>,
    /// The position of the next block.
    chunk: usize,
    at: usize,
}

impl<'a> Parts<'a> {
    pub(super) fn new(counts: &'a KeyCounts, range: &'a KeyRange) -> Self {
        let end = match &range.end {
            RangeEnd::Before(end) => Some(end),
            RangeEnd::Single | RangeEnd::Unbounded => None,
        };
        let (chunk, at) = counts.find(&range.start);
        Self { counts, start: &range.start, end, chunk, at }
    }

    /// The next part, which has many blocks if all of them are counted: for reads that only want the
    /// number of keys.
    pub(crate) fn next_total(&mut self) -> Option<Part<'a>> {
        let chunk = self.counts.chunks.get(self.chunk)?;
        let end = self.counts.chunks.get(self.chunk + 1).map(|next| next.start());
        let is_whole = self.at == 0 && chunk.start() >= self.start && self.reaches(end);
        if !is_whole || chunk.total.keys.is_none() {
            return self.next();
        }
        self.chunk += 1;
        Some(Part { start: chunk.start(), end, count: chunk.total })
    }

    /// Whether the range goes on up to `next`, or to the end of all keys.
    fn reaches(&self, next: Option<&Bytes>) -> bool {
        self.end.is_none_or(|end| next.is_some_and(|next| next <= end))
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = Part<'a>;

    /// The next part, which lies in one block.
    fn next(&mut self) -> Option<Part<'a>> {
        let chunk = self.counts.chunks.get(self.chunk)?;
        let (start, mut count) = (&chunk.starts[self.at], chunk.counts[self.at]);
        if self.end.is_some_and(|end| start >= end) {
            return None;
        }
        let next = self.counts.start_after(self.chunk, self.at);
        self.at += 1;
        if self.at == chunk.starts.len() {
            (self.chunk, self.at) = (self.chunk + 1, 0);
        }
        let (is_whole, ends_inside) = (start >= self.start, self.reaches(next));
        // A part of nothing is nothing, too.
        count.keys = count.keys.filter(|keys| (is_whole && ends_inside) || *keys == 0);
        let end = if ends_inside { next } else { self.end };
        Some(Part { start: start.max(self.start), end, count })
    }
}
