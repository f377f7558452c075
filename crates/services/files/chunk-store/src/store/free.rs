//! Frees chunks: marks their records in the index, erases the records, and forgets the marks.
//!
//! # Invariants
//!
//! - A record is erased only after its mark is durable, so the index never has a chunk that is gone.
//! - A mark is forgotten only after its record is durably erased, so a rebuild cannot find the chunk.

use super::ChunkStore;
use crate::error::{Failure, lacks_descriptors};
use crate::record::Record;
use crate::segment::{DIRECTORY, path_of};
use crate::{ChunkName, StoreFault};
use std::io;

impl ChunkStore {
    pub(super) fn free_chunks(&mut self, names: &[ChunkName]) -> Result<(), Failure> {
        self.sync_head()?;
        let found = names.iter().filter_map(|name| self.index.find(name).transpose());
        let mut records = found.collect::<Result<Vec<_>, _>>()?;
        records.sort_unstable_by_key(|record| (record.segment.number, record.offset));
        records.dedup();
        if !records.is_empty() {
            self.index.mark(&records)?;
            if !self.injects(StoreFault::PunchBeforeMark) {
                self.flush_index()?;
            }
            self.marks.extend(records);
        }
        self.erase_marked()
    }

    /// Erases the marked records, whose marks are durable, and removes the segments that are empty
    /// without them. What lacks a file descriptor stays marked until the next call.
    pub(super) fn erase_marked(&mut self) -> Result<(), Failure> {
        let marks = std::mem::take(&mut self.marks);
        let (mut erased, mut removed) = (Vec::new(), Vec::new());
        for records in marks.chunk_by(|one, other| one.segment == other.segment) {
            let number = records[0].segment.number;
            let is_empty = self.index.chunks_in(number)? == 0;
            match self.erase(number, records, is_empty) {
                Ok(()) => {
                    erased.extend_from_slice(records);
                    removed.extend(is_empty.then_some(number));
                }
                Err(error) if lacks_descriptors(&error) => self.marks.extend_from_slice(records),
                Err(error) => return Err(Failure::of_disk("freeing in", &path_of(number), &error)),
            }
        }
        match if removed.is_empty() { Ok(()) } else { self.segments.sync_directory() } {
            Ok(()) => self.index.forget(&erased, &removed)?,
            Err(error) if lacks_descriptors(&error) => self.marks.extend(erased),
            Err(error) => return Err(Failure::of_disk("syncing", DIRECTORY, &error)),
        }
        Ok(())
    }

    /// Punches records out of a segment, and then syncs or removes it. Even an empty segment gets
    /// holes, because a file that is still open keeps its space.
    fn erase(&mut self, number: u64, records: &[Record], is_empty: bool) -> io::Result<()> {
        if is_empty {
            self.head.take_if(|head| head.segment.number == number);
        }
        let file = match self.segments.open(number) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        records.iter().try_for_each(|record| file.punch(record.offset, record.padded_bytes()))?;
        if is_empty {
            self.segments.remove(number)
        } else if self.injects(StoreFault::PunchNotSynced) {
            Ok(())
        } else {
            file.sync_data()
        }
    }
}
