//! The records of one file of the log.

use crate::FileError;
use bytes::Bytes;
use prost::Message;
use std::io::{self, Read, Take};
use std::path::Path;
use synod_codec::{DecodeError, Reader, extend_checksum};

/// Records are aligned to this many bytes.
const ALIGNMENT: u64 = 8;

/// The length of what precedes a message, in bytes.
const FRAME_BYTES: u64 = 8;

/// How many bytes a disk writes at once. Of an interrupted write, some sectors may still be zero.
const SECTOR_BYTES: u64 = 512;

/// The most bytes that a message has before its data.
const HEADER_BYTES_MAX: u64 = 32;

/// A record, as etcd encodes it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Record {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(super) checksum: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) data: Bytes,
}

/// The first bytes of the fields.
const KIND_TAG: u8 = 0x08;
const CHECKSUM_TAG: u8 = 0x10;
const DATA_TAG: u8 = 0x1a;

/// The kind of the first record of a file, whose checksum covers the files before it.
pub(super) const CHECKSUM: i64 = 4;

/// Where a record's message is in its file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Span {
    pub(super) start: u64,
    pub(super) length: u64,
}

/// Reads one file from its beginning.
pub(super) struct Records<'a, R> {
    input: Take<R>,
    path: &'a Path,
    file_bytes: u64,
    /// Where the current record begins.
    start: u64,
    /// The checksum of all data so far; `None` until the first record is read.
    checksum: Option<u32>,
    /// Whether the log may end within this file, since a crash interrupted the last write.
    may_be_torn: bool,
}

impl<'a, R: Read> Records<'a, R> {
    /// Reads `input`, the file `path`, which has `file_bytes`. `checksum` is that of the file before, if
    /// it was read.
    pub(super) fn new(
        input: R,
        (path, file_bytes): (&'a Path, u64),
        checksum: Option<u32>,
        may_be_torn: bool,
    ) -> Self {
        Self { input: input.take(file_bytes), path, file_bytes, start: 0, checksum, may_be_torn }
    }

    /// The checksum that the next file continues.
    pub(super) fn checksum(&self) -> Option<u32> {
        self.checksum
    }

    /// The next record; `None` at the end of what was written.
    pub(super) fn next(&mut self) -> Result<Option<(Span, Record)>, FileError> {
        self.start = self.position();
        if self.start == self.file_bytes {
            return self.end_of_records();
        }
        let Some(frame) = self.read(FRAME_BYTES)? else { return self.end("it ends in a length") };
        let frame = u64::from_le_bytes(frame[..].try_into().expect("a frame has eight bytes"));
        if frame == 0 {
            // etcd allocates files in advance.
            return self.end_of_records();
        }
        let length = frame & (u64::MAX >> 8);
        let padding = length.wrapping_neg() % ALIGNMENT;
        if frame != frame_of(length, padding) {
            return Err(self.damaged("a length is invalid"));
        }
        let span = Span { start: self.position(), length };
        let Some(message) = self.read(length + padding)? else {
            let start = self.read(HEADER_BYTES_MAX.min(self.input.limit()))?.unwrap_or_default();
            self.check_length(start, length)?;
            return self.end("it ends in a record");
        };
        let message = message.slice(..length as usize);
        match self.check(message.clone()) {
            Ok(record) => Ok(Some((span, record))),
            Err(_) if self.may_be_torn && has_unwritten_sector(span.start, &message) => {
                self.check_length(message, length)?;
                Ok(None)
            }
            Err(what) => Err(self.damaged(what)),
        }
    }

    /// A damaged length may look like an interrupted write, and would hide all later records.
    fn check_length(&self, message: Bytes, length: u64) -> Result<(), FileError> {
        match length_by_header(message) {
            Ok(Some(expected)) if expected != length => Err(self.damaged("a length is invalid")),
            // Without a header, it is an interrupted write.
            _ => Ok(()),
        }
    }

    fn position(&self) -> u64 {
        self.file_bytes - self.input.limit()
    }

    /// Reads exactly `length` bytes; `None` if the file has fewer.
    fn read(&mut self, length: u64) -> io::Result<Option<Bytes>> {
        if length > self.input.limit() {
            return Ok(None);
        }
        let mut bytes = vec![0; length as usize];
        self.input.read_exact(&mut bytes)?;
        Ok(Some(bytes.into()))
    }

    fn check(&mut self, message: Bytes) -> Result<Record, &'static str> {
        let record = Record::decode(message).map_err(|_| "a record has another form")?;
        let expected = match (record.kind, self.checksum) {
            (CHECKSUM, known) => known.unwrap_or(record.checksum),
            (_, Some(known)) => extend_checksum(known, &record.data),
            (_, None) => return Err("it does not begin with a checksum"),
        };
        if record.checksum != expected {
            return Err("a checksum does not match");
        }
        self.checksum = Some(expected);
        Ok(record)
    }

    fn end_of_records<T>(&self) -> Result<Option<T>, FileError> {
        if self.start == 0 { self.end("it has no records") } else { Ok(None) }
    }

    /// The end of the file, which is an error unless the last write was interrupted.
    fn end<T>(&self, what: &str) -> Result<Option<T>, FileError> {
        if self.may_be_torn { Ok(None) } else { Err(self.damaged(what)) }
    }

    /// An error at the current record.
    pub(super) fn damaged(&self, what: &str) -> FileError {
        FileError::damaged_log(self.path, self.start, what)
    }
}

/// The lower 56 bits are the length, the upper ones the padding; their highest bit marks that there is
/// any.
fn frame_of(length: u64, padding: u64) -> u64 {
    if padding == 0 { length } else { length | ((0x80 | padding) << 56) }
}

/// The length of a message by its own fields; `None` if they are not those of a record with data.
fn length_by_header(message: Bytes) -> Result<Option<u64>, DecodeError> {
    let total = message.len();
    let mut reader = Reader::new(message);
    for tag in [KIND_TAG, CHECKSUM_TAG] {
        if reader.u8()? != tag {
            return Ok(None);
        }
        reader.varint()?;
    }
    if reader.u8()? != DATA_TAG {
        return Ok(None);
    }
    let data = reader.varint()?;
    Ok(data.checked_add((total - reader.remaining()) as u64))
}

/// Whether a sector of a record that begins at `start` has only zeros.
fn has_unwritten_sector(start: u64, message: &[u8]) -> bool {
    let first = (SECTOR_BYTES - start % SECTOR_BYTES).min(message.len() as u64) as usize;
    let (first, others) = message.split_at(first);
    let mut sectors = std::iter::once(first).chain(others.chunks(SECTOR_BYTES as usize));
    sectors.any(|sector| sector.iter().all(|byte| *byte == 0))
}
