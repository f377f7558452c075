//! Reads chunks while the writer works.

use crate::Buffer;
use crate::error::lacks_descriptors;
use crate::index::Index;
use crate::record::{Record, RecordHeader};
use crate::segment::path_of;
use crate::segments::Segments;
use crate::{BLOCK_BYTES, Blocks, ChunkName, IndexEntry, ReadError, Usage};
use std::io;
use std::ops::{Bound, Range};
use std::sync::Arc;
use synod_storage::Space;

/// Reads the chunks of a store. It always sees the latest synced state, and clones are cheap.
#[derive(Clone, Debug)]
pub struct ChunkReader {
    pub(crate) index: Arc<Index>,
    pub(crate) segments: Arc<Segments>,
}

impl ChunkReader {
    /// Reads the blocks `first..first + count` of a chunk, or up to its end.
    ///
    /// Verifies the record's header, but **not the blocks**: the caller checks them against the
    /// checksums that are returned. A chunk that is freed meanwhile gives [`ReadError::Missing`], or
    /// blocks that fail their checksums. A `first` beyond the last block is [`ReadError::Damaged`].
    pub fn read(&self, name: &ChunkName, first: u32, count: u32) -> Result<Blocks, ReadError> {
        let record = self.index.find(name)?.ok_or(ReadError::Missing)?;
        let end = record.block_count().min(first.saturating_add(count) as usize);
        self.read_record(&record, first as usize..end).or_else(|error| {
            if self.index.find(name)? != Some(record) {
                return Err(ReadError::Missing);
            }
            let path = path_of(record.segment.number);
            let reason = format!("chunk {name} in {path} at offset {}: {error}", record.offset);
            if lacks_descriptors(&error) {
                return Err(ReadError::Unavailable(reason));
            }
            Err(ReadError::Damaged(reason))
        })
    }

    /// Looks a chunk up in the index.
    pub fn find(&self, name: &ChunkName) -> Result<Option<IndexEntry>, ReadError> {
        Ok(self.index.find(name)?.map(|record| record.entry))
    }

    /// Returns whether the index has a chunk whose segment is missing, or ends before it. It reads no data, and goes by the last
    /// [survey](Self::has_lost_bytes).
    pub fn is_cut_off(&self, name: &ChunkName) -> Result<bool, ReadError> {
        let Some(record) = self.index.find(name)? else { return Ok(false) };
        let (number, end) =
            (record.segment.number, record.payload_offset() + u64::from(record.entry.length));
        let is_there = self.segments.reaches(number, end).map_err(|it| unmeasured(number, &it))?;
        // It may have been freed meanwhile.
        Ok(!is_there && self.index.find(name)? == Some(record))
    }

    /// Measures all segments, and returns whether one with chunks has vanished or shrunk since the last call. The index keeps those
    /// chunks, in case the file returns. The writer should then [begin anew](crate::ChunkStore::begin_anew).
    pub fn has_lost_bytes(&self) -> Result<bool, ReadError> {
        let (numbers, mut shrunk) = (self.index.segments()?, Vec::new());
        self.segments.keep_lengths_of(&numbers);
        for number in numbers {
            match self.segments.has_shrunk(number) {
                Ok(true) if self.index.chunks_in(number)? > 0 => shrunk.push(number),
                Ok(_) => {}
                // What was found must not be forgotten. The next call meets the error again.
                Err(_) if !shrunk.is_empty() => break,
                Err(error) => return Err(unmeasured(number, &error)),
            }
        }
        if let Some(first) = shrunk.first().copied().map(path_of) {
            tracing::warn!(
                first,
                segments = shrunk.len(),
                "segments of chunks are missing or truncated; check the disk"
            );
        }
        Ok(!shrunk.is_empty())
    }

    /// Returns a checksum of the numbers and lengths of all segments, which it measures. `None` if some have
    /// [lost bytes](Self::has_lost_bytes).
    pub fn fingerprint(&self) -> Result<Option<u32>, ReadError> {
        Ok((!self.has_lost_bytes()?).then(|| self.segments.checksum_of_lengths()))
    }

    /// Returns the first `limit` chunks within the bounds, in the order of their names.
    pub fn list(
        &self,
        from: Bound<ChunkName>,
        to: Bound<ChunkName>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, ReadError> {
        Ok(self.index.list(from, to, limit)?.iter().map(|record| record.entry).collect())
    }

    /// Returns how much the store holds, without reading anything.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.index.summary().usage
    }

    /// Returns what [`ChunkStore::set_bookmark`](crate::ChunkStore::set_bookmark) has stored.
    pub fn bookmark(&self) -> Result<Option<ChunkName>, ReadError> {
        Ok(self.index.bookmark()?)
    }

    /// Returns the size and the free space of the store's file system.
    pub fn space(&self) -> io::Result<Space> {
        self.segments.space()
    }

    fn read_record(&self, record: &Record, blocks: Range<usize>) -> io::Result<Blocks> {
        if blocks.start >= record.block_count() {
            let count = record.block_count();
            return Err(io::Error::other(format!(
                "it has {count} blocks, so no block {}",
                blocks.start
            )));
        }
        let start = blocks.start * BLOCK_BYTES;
        let length = (record.entry.length as usize).min(blocks.end * BLOCK_BYTES) - start;
        let file = self.segments.open(record.segment.number)?;
        let read = |offset, length| {
            let mut buffer = Buffer::with_capacity(length);
            file.read_into(offset, length, &mut buffer).map(|()| buffer.into_bytes())
        };
        let (header, data) = if start == 0 {
            let mut bytes = read(record.offset, record.header_bytes() + length)?;
            (bytes.split_to(record.header_bytes()), bytes)
        } else {
            let header = file.read_at(record.offset, record.header_bytes())?;
            (header, read(record.payload_offset() + start as u64, length)?)
        };
        let header = RecordHeader::decode(&header, record.segment, record.offset)
            .filter(|header| header.record == *record)
            .ok_or_else(|| io::Error::other("the header of its record is invalid"))?;
        Ok(Blocks { data, checksums: header.checksums[blocks].to_vec() })
    }
}

fn unmeasured(number: u64, error: &io::Error) -> ReadError {
    let reason = format!("{}: {error}", path_of(number));
    if lacks_descriptors(error) {
        ReadError::Unavailable(reason)
    } else {
        ReadError::Damaged(reason)
    }
}
