//! Reads entries back from an open log, for followers that need entries no longer in memory.
//!
//! # Invariants
//!
//! - A read returns what a restart would find.
//! - An invalid batch is corruption, never a torn tail: this process wrote it, or found it valid
//!   when it opened the log.

use super::frame::{self, Frame};
use super::item::{self, Item};
use super::segment::{HEADER_BYTES, SegmentHeader};
use super::segments::Segments;
use super::{Log, LogError, LogPosition};
use crate::{DiskFile, Record};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_consensus::{Entry, GroupId, LogIndex};

/// Bytes read at once, unless a batch is longer. Batches of single entries are small, and those
/// that are needed together are mostly adjacent.
const READ_AHEAD_BYTES: u64 = 256 << 10;

impl Log {
    /// Returns the entries of a group from `from` to `upto`: at least the first, then as many as
    /// fit in `bytes_max`. Returns `None` if the log does not hold `from` because it was compacted.
    ///
    /// # Errors
    /// If the disk fails, or holds other data than was written. The caller must then stop the log.
    pub fn read(
        &self,
        group: GroupId,
        from: LogIndex,
        upto: LogIndex,
        bytes_max: usize,
    ) -> Result<Option<Vec<Entry>>, LogError> {
        self.check_running()?;
        let mut reader = SegmentReader { segments: &self.segments, open: None };
        let mut collector =
            Collector { next: from, upto, bytes_max, bytes: 0, entries: Vec::new() };
        while let Some(place) = self.index.entry_place(group, collector.next) {
            let at = place.position();
            let stands = |index: LogIndex| {
                self.index.entry_place(group, index).is_some_and(|place| place.position() == at)
            };
            let batch = reader.entries_at(at, group)?.split_off(&collector.next);
            if !batch.contains_key(&collector.next) {
                return Err(reader.corrupt(at));
            }
            // Entries that a later batch replaced, and those after them, are not taken from this
            // batch.
            let consecutive = (collector.next.0..).zip(batch.into_values());
            let wanted = consecutive.take_while(|(at, it)| it.index.0 == *at && stands(it.index));
            if !wanted.into_iter().all(|(_, entry)| collector.take(entry)) {
                break;
            }
        }
        Ok((!collector.entries.is_empty()).then_some(collector.entries))
    }
}

/// The entries found so far, and the limits of the read.
struct Collector {
    next: LogIndex,
    upto: LogIndex,
    bytes_max: usize,
    bytes: usize,
    entries: Vec<Entry>,
}

impl Collector {
    /// Takes the next entry if it is wanted and fits. Returns whether it was taken.
    fn take(&mut self, entry: Entry) -> bool {
        let bytes = self.bytes + entry.weight_bytes();
        let fits = self.entries.is_empty() || bytes <= self.bytes_max;
        let wanted = entry.index <= self.upto && fits;
        if wanted {
            self.bytes = bytes;
            self.next = self.next.next();
            self.entries.push(entry);
        }
        wanted
    }
}

/// The part of a segment that was read last.
struct SegmentReader<'a> {
    segments: &'a Segments,
    open: Option<Part>,
}

struct Part {
    header: SegmentHeader,
    file: Arc<dyn DiskFile>,
    /// The offset of `bytes` in the segment.
    start: u64,
    bytes: Bytes,
}

impl SegmentReader<'_> {
    /// Returns the entries of `group` in the batch at `at`, by index.
    fn entries_at(
        &mut self,
        at: LogPosition,
        group: GroupId,
    ) -> Result<BTreeMap<LogIndex, Entry>, LogError> {
        let frame = self.frame_at(at)?;
        let items = item::decode_all(&frame).map_err(|_| self.corrupt(at))?;
        let mut entries = BTreeMap::new();
        for item in items {
            if let Item::Record(Record::Entries(of, found)) = item
                && of == group
            {
                entries.extend(found.into_iter().map(|entry| (entry.index, entry)));
            }
        }
        Ok(entries)
    }

    fn frame_at(&mut self, at: LogPosition) -> Result<Frame, LogError> {
        if self.open.as_ref().is_none_or(|part| part.header.number != at.segment) {
            self.open = Some(self.open_segment(at.segment)?);
        }
        if let Some(frame) = self.frame_in_part(at) {
            return Ok(frame);
        }
        self.read_part(at, READ_AHEAD_BYTES)?;
        if let Some(length) = self.open.as_ref().and_then(|it| frame::length_bytes(&it.bytes))
            && length as u64 > READ_AHEAD_BYTES
        {
            self.read_part(at, length as u64)?;
        }
        self.frame_in_part(at).ok_or_else(|| self.corrupt(at))
    }

    /// Returns the batch at `at` if the current part contains all of it.
    fn frame_in_part(&self, at: LogPosition) -> Option<Frame> {
        let part = self.open.as_ref()?;
        let skip = usize::try_from(at.offset.checked_sub(part.start)?).ok()?;
        let ahead = (skip <= part.bytes.len()).then(|| part.bytes.slice(skip..))?;
        frame::parse(&ahead, &part.header, at.offset)
    }

    fn open_segment(&self, number: u64) -> Result<Part, LogError> {
        let file = self.segments.open(number)?;
        let bytes = self.segments.read_part(number, &*file, 0, HEADER_BYTES as usize)?;
        match SegmentHeader::decode(&bytes) {
            Ok(header) if header.number == number => Ok(Part { header, file, start: 0, bytes }),
            _ => Err(self.corrupt(LogPosition { segment: number, offset: 0 })),
        }
    }

    /// Reads up to `length` bytes from `at`, but not beyond the segment's end.
    fn read_part(&mut self, at: LogPosition, length: u64) -> Result<(), LogError> {
        let part = self.open.as_mut().expect("the segment was opened before");
        let length = length.min(self.segments.length(at.segment).saturating_sub(at.offset));
        let length = usize::try_from(length).expect("a batch's length fits in memory");
        part.bytes = self.segments.read_part(at.segment, &*part.file, at.offset, length)?;
        part.start = at.offset;
        Ok(())
    }

    fn corrupt(&self, at: LogPosition) -> LogError {
        LogError::Corrupt { path: self.segments.path(at.segment), offset: at.offset }
    }
}
