//! Checks the records of a batch without keeping them in memory.

use std::io::{BufRead, BufReader};

use bytes::Bytes;

use super::reading::{Fields, varint};
use super::{BadBatch, Codec, HEADER_BYTES, MAX_HEADERS};

/// What is decompressed at a time: the window of gzip.
const BUFFER_BYTES: usize = 32 << 10;

/// What [`scan`] keeps of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scanned {
    /// Its offset, relative to the batch's first one.
    pub offset_delta: i32,
    /// In milliseconds since 1970.
    pub timestamp: i64,
    /// An empty key counts.
    pub has_key: bool,
}

/// Verifies one whole batch as [`read`](super::read) does, and calls `visit` for
/// each record. It needs memory only for the codec: zstd's window, or all of snappy's
/// output, which is at most 22 times the batch. Returns the size of the largest record.
///
/// # Errors
/// If the batch or a record is invalid, or compressed records have more than `max_bytes`.
pub fn scan(
    batch: &Bytes,
    max_bytes: usize,
    visit: impl FnMut(Scanned),
) -> Result<usize, BadBatch> {
    let fields = Fields::verified(batch)?;
    let (codec, packed) = (fields.codec, &batch[HEADER_BYTES..]);
    if codec == Codec::None {
        return Scanner::new(packed, codec).all(&fields, usize::MAX, visit);
    }
    let input = BufReader::with_capacity(BUFFER_BYTES, codec.decoder(packed, max_bytes)?);
    Scanner::new(input, codec).all(&fields, max_bytes, visit)
}

struct Scanner<R> {
    input: R,
    codec: Codec,
    /// The bytes that were read.
    position: usize,
    /// The end of the current record.
    end: usize,
}

impl<R: BufRead> Scanner<R> {
    fn new(input: R, codec: Codec) -> Self {
        Self { input, codec, position: 0, end: 0 }
    }

    fn all(
        mut self,
        fields: &Fields,
        max_bytes: usize,
        mut visit: impl FnMut(Scanned),
    ) -> Result<usize, BadBatch> {
        let mut largest = 0;
        for _ in 0..fields.count {
            let length = self.length()?.ok_or(BadBatch::Record)?;
            largest = largest.max(length);
            self.end = self.position.saturating_add(length);
            if self.end > max_bytes {
                return Err(BadBatch::TooLarge(max_bytes));
            }
            visit(self.record(fields)?);
        }
        if self.buffer()?.is_empty() { Ok(largest) } else { Err(BadBatch::Record) }
    }

    fn record(&mut self, fields: &Fields) -> Result<Scanned, BadBatch> {
        let _attributes = self.byte()?;
        let timestamp = fields.timestamp(self.varint()?);
        let offset_delta = i32::try_from(self.varint()?).map_err(|_| BadBatch::Record)?;
        let (has_key, _value) = (self.skip_nullable()?.is_some(), self.skip_nullable()?);
        let headers = self.length()?.filter(|&n| n <= MAX_HEADERS).ok_or(BadBatch::Record)?;
        for _ in 0..headers {
            let _key = self.skip_nullable()?.ok_or(BadBatch::Record)?;
            let _value = self.skip_nullable()?;
        }
        let is_whole = self.position == self.end;
        is_whole.then_some(Scanned { offset_delta, timestamp, has_key }).ok_or(BadBatch::Record)
    }

    /// Returns the length of the field.
    fn skip_nullable(&mut self) -> Result<Option<usize>, BadBatch> {
        let length = self.length()?;
        let end = self.position.saturating_add(length.unwrap_or(0));
        if end > self.end {
            return Err(BadBatch::Record);
        }
        while self.position < end {
            match self.buffer()?.len().min(end - self.position) {
                0 => return Err(BadBatch::Record),
                step => self.advance(step),
            }
        }
        Ok(length)
    }

    fn length(&mut self) -> Result<Option<usize>, BadBatch> {
        Ok(usize::try_from(self.varint()?).ok())
    }

    fn varint(&mut self) -> Result<i64, BadBatch> {
        varint(|| self.byte())
    }

    fn byte(&mut self) -> Result<u8, BadBatch> {
        let byte = *self.buffer()?.first().ok_or(BadBatch::Record)?;
        self.advance(1);
        Ok(byte)
    }

    fn buffer(&mut self) -> Result<&[u8], BadBatch> {
        let codec = self.codec;
        self.input.fill_buf().map_err(|_| BadBatch::Compression(codec))
    }

    fn advance(&mut self, bytes: usize) {
        self.input.consume(bytes);
        self.position += bytes;
    }
}
