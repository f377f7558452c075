//! Appends records to the newest segment.
//!
//! # Invariants
//!
//! - The index gets a record only after the record is durable.
//! - A segment is created only after all earlier ones are durable.

use super::ChunkStore;
use crate::error::{Failure, lacks_space};
use crate::record::{Record, RecordHeader};
use crate::segment::{FIRST_OFFSET, Segment, path_of};
use crate::{Chunk, ChunkName, IndexEntry, StoreFault};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use synod_storage::DiskFile;

/// The segment that takes appends.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) segment: Segment,
    file: Arc<dyn DiskFile>,
    /// The offset of the next record.
    end: u64,
    /// The offset up to which the file is durable.
    synced: u64,
    /// The records from `synced` on. The size of a segment limits their number.
    unsynced: BTreeMap<ChunkName, Record>,
}

impl Head {
    /// Returns the record that a chunk would get.
    fn place(&self, Chunk { name, slot, blocks }: &Chunk) -> Record {
        let entry = IndexEntry { name: *name, slot: *slot, length: blocks.data.len() as u32 };
        Record { entry, segment: self.segment, offset: self.end }
    }

    /// An empty segment takes a chunk of any size.
    fn has_space_for(&self, chunk: &Chunk, segment_bytes: u64) -> bool {
        self.end == FIRST_OFFSET || self.place(chunk).end() <= segment_bytes
    }

    fn append(&mut self, chunk: &Chunk) -> Result<(), Failure> {
        let (record, checksums) = (self.place(chunk), chunk.blocks.checksums.clone());
        let header = RecordHeader { record, synced: self.synced, checksums };
        match header.write(&*self.file, &chunk.blocks.data) {
            Ok(()) => {
                self.end = record.end();
                self.unsynced.insert(chunk.name, record);
                Ok(())
            }
            Err(error) if lacks_space(&error) => {
                self.truncate().map_err(|error| self.failed("truncating", &error))?;
                Err(Failure::Full)
            }
            Err(error) => Err(self.failed("writing", &error)),
        }
    }

    /// Durably removes what a failed append has written.
    fn truncate(&self) -> io::Result<()> {
        self.file.set_length(self.file.length()?.min(self.end))?;
        self.file.sync_data()
    }

    fn failed(&self, operation: &str, error: &io::Error) -> Failure {
        Failure::of_disk(operation, &path_of(self.segment.number), error)
    }
}

impl ChunkStore {
    pub(super) fn append_chunk(&mut self, chunk: &Chunk) -> Result<(), Failure> {
        let is_appended = |head: &Head| head.unsynced.contains_key(&chunk.name);
        if self.head.as_ref().is_some_and(is_appended) || self.index.find(&chunk.name)?.is_some() {
            return Ok(());
        }
        match &mut self.head {
            Some(head) if head.has_space_for(chunk, self.options.segment_bytes) => {
                head.append(chunk)
            }
            _ => self.begin_segment()?.append(chunk),
        }
    }

    pub(super) fn sync_head(&mut self) -> Result<(), Failure> {
        let skips_sync = self.injects(StoreFault::VisibleBeforeSync);
        let Some(head) = self.head.as_mut().filter(|head| !head.unsynced.is_empty()) else {
            return Ok(());
        };
        if !skips_sync {
            head.file.sync_data().map_err(|error| head.failed("syncing", &error))?;
        }
        head.synced = head.end;
        let records: Vec<_> = std::mem::take(&mut head.unsynced).into_values().collect();
        Ok(self.index.insert(head.segment, &records, head.end)?)
    }

    fn begin_segment(&mut self) -> Result<&mut Head, Failure> {
        self.sync_head()?;
        self.head = None;
        self.last_number += 1;
        let segment = Segment { number: self.last_number, salt: self.draw_salt()? };
        let file = self.segments.create(segment)?;
        // The flush limits recovery to this segment, and keeps a second copy of its salt.
        self.index.insert(segment, &[], FIRST_OFFSET)?;
        self.flush_index()?;
        let (end, synced) = (FIRST_OFFSET, FIRST_OFFSET);
        Ok(self.head.insert(Head { segment, file, end, synced, unsynced: BTreeMap::new() }))
    }

    fn draw_salt(&self) -> Result<u32, Failure> {
        self.options.salt.map_or_else(getrandom::u32, Ok).map_err(|error| {
            Failure::Other(format!("the operating system gave no random bytes: {error}"))
        })
    }
}
