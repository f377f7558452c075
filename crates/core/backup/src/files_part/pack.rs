//! Puts the bytes of objects into chunks, and passes their records on in order once the chunks have names.

use super::record::{Content, Extent};
use super::{BlobId, FileRecord, OWN_CHUNK_BYTES, SHARED_CHUNK_BYTES};
use crate::{BackupError, ChunkName, Record};
use bytes::Bytes;
use std::mem::take;

/// The memory of the records that wait for a shared chunk, in bytes. Beyond it, the chunk is written though it is small.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// Where chunks and records go.
pub(crate) trait Sink {
    fn store(&mut self, content: &[u8]) -> Result<ChunkName, BackupError>;

    /// Without a value, the key no longer has a record.
    fn index(&mut self, key: Bytes, value: Option<&[u8]>) -> Result<(), BackupError>;
}

#[derive(Debug)]
enum Waiting {
    Complete(FileRecord),
    /// With its offset and length in the shared chunk.
    InShared(FileRecord, u32, u32),
    Removed(Bytes),
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Packer {
    /// The chunk that small objects are added to.
    shared: Vec<u8>,
    waiting: Vec<Waiting>,
    waiting_bytes: usize,
    /// The stored bytes of the current object, and those that follow them.
    extents: Vec<Extent>,
    buffer: Vec<u8>,
}

impl Packer {
    /// Begins an object with bytes that are stored already.
    pub(crate) fn begin_object(&mut self, extents: Vec<Extent>) {
        self.extents = extents;
        self.buffer.clear();
    }

    pub(crate) fn write(
        &mut self,
        sink: &mut dyn Sink,
        mut bytes: &[u8],
    ) -> Result<(), BackupError> {
        while !bytes.is_empty() {
            let (taken, rest) =
                bytes.split_at(bytes.len().min(OWN_CHUNK_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(taken);
            bytes = rest;
            if self.buffer.len() == OWN_CHUNK_BYTES {
                self.end_chunk(sink)?;
            }
        }
        Ok(())
    }

    pub(crate) fn end_object(
        &mut self,
        sink: &mut dyn Sink,
        record: Record,
        blob: BlobId,
    ) -> Result<(), BackupError> {
        if self.extents.is_empty() && (1..SHARED_CHUNK_BYTES).contains(&(self.buffer.len() as u64))
        {
            let (offset, length) =
                (within_chunk(self.shared.len()), within_chunk(self.buffer.len()));
            self.shared.append(&mut self.buffer);
            let record = FileRecord {
                key: record.0,
                metadata: record.1,
                content: Content::Object(blob, Vec::new()),
            };
            return self.push(sink, Waiting::InShared(record, offset, length));
        }
        if !self.buffer.is_empty() {
            self.end_chunk(sink)?;
        }
        let content = Content::Object(blob, take(&mut self.extents));
        self.add(sink, record, content)
    }

    pub(crate) fn add(
        &mut self,
        sink: &mut dyn Sink,
        (key, metadata): Record,
        content: Content,
    ) -> Result<(), BackupError> {
        self.push(sink, Waiting::Complete(FileRecord { key, metadata, content }))
    }

    pub(crate) fn remove(&mut self, sink: &mut dyn Sink, key: Bytes) -> Result<(), BackupError> {
        self.push(sink, Waiting::Removed(key))
    }

    fn push(&mut self, sink: &mut dyn Sink, next: Waiting) -> Result<(), BackupError> {
        self.waiting_bytes += size_of_val(&next);
        self.waiting_bytes += match &next {
            Waiting::Complete(it) | Waiting::InShared(it, ..) => {
                it.key.len() + it.metadata.len() + size_of_val(it.extents())
            }
            Waiting::Removed(key) => key.len(),
        };
        self.waiting.push(next);
        let is_filling = (1..SHARED_CHUNK_BYTES).contains(&(self.shared.len() as u64));
        if is_filling && self.waiting_bytes < WAITING_BYTES_MAX { Ok(()) } else { self.flush(sink) }
    }

    /// Writes the shared chunk, and the records that have waited for it.
    pub(crate) fn flush(&mut self, sink: &mut dyn Sink) -> Result<(), BackupError> {
        let shared = take(&mut self.shared);
        let shared = (!shared.is_empty()).then(|| sink.store(&shared)).transpose()?;
        self.waiting_bytes = 0;
        self.waiting.drain(..).try_for_each(|waiting| match waiting {
            Waiting::Removed(key) => sink.index(key, None),
            Waiting::Complete(record) => sink.index(record.key.clone(), Some(&record.encode())),
            Waiting::InShared(mut record, offset, length) => {
                if let Content::Object(_, extents) = &mut record.content {
                    extents.extend(shared.map(|chunk| Extent { chunk, offset, length }));
                }
                sink.index(record.key.clone(), Some(&record.encode()))
            }
        })
    }

    fn end_chunk(&mut self, sink: &mut dyn Sink) -> Result<(), BackupError> {
        let (chunk, length) = (sink.store(&self.buffer)?, within_chunk(self.buffer.len()));
        self.extents.push(Extent { chunk, offset: 0, length });
        self.buffer.clear();
        Ok(())
    }
}

fn within_chunk(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a chunk has a few MiB")
}
