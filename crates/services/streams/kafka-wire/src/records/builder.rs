//! Writes batches.

use bytes::{BufMut, Bytes};

use super::{
    ATTRIBUTES_AT, CHECKSUM_AT, COUNT_AT, Codec, HEADER_BYTES, LEADER_EPOCH_AT, LENGTH_AT, MAGIC,
    PRODUCER_AT, Record,
};

/// A batch's place among the batches of an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sequence {
    /// The id from `InitProducerId`.
    pub producer_id: i64,
    /// The epoch from `InitProducerId`.
    pub epoch: i16,
    /// The sequence number of the batch's first record.
    pub first: i32,
}

impl Sequence {
    /// For a producer that is not idempotent.
    pub const NONE: Self = Self { producer_id: -1, epoch: -1, first: -1 };
}

/// Collects records for one batch.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    /// Room for the header, then the records.
    bytes: Vec<u8>,
    count: i32,
    /// The offset of the next record, relative to the first one.
    next_delta: i32,
    first_timestamp: i64,
    max_timestamp: i64,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        Self {
            bytes: vec![0; HEADER_BYTES],
            count: 0,
            next_delta: 0,
            first_timestamp: -1,
            max_timestamp: -1,
        }
    }
}

impl BatchBuilder {
    /// The number of records so far.
    #[must_use]
    pub fn count(&self) -> i32 {
        self.count
    }

    /// The length of the batch without compression.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// What [`Self::bytes`] would be with one more record.
    #[must_use]
    pub fn bytes_with(&self, record: &Record) -> usize {
        self.bytes.len() + nullable_bytes(Some(self.body_bytes(record)))
    }

    /// Adds a record at the next offset.
    pub fn push(&mut self, record: &Record) {
        self.push_at(self.next_delta, record);
    }

    /// Adds a record after a gap. The first one has the delta 0, and later ones ascend.
    pub fn push_at(&mut self, offset_delta: i32, record: &Record) {
        self.next_delta = offset_delta;
        if self.count == 0 {
            (self.first_timestamp, self.max_timestamp) = (record.timestamp, record.timestamp);
        }
        self.max_timestamp = self.max_timestamp.max(record.timestamp);
        let (length, time) = (self.body_bytes(record), self.timestamp_delta(record));
        let out = &mut self.bytes;
        put_varint(out, signed(length));
        out.put_u8(0);
        put_varint(out, time);
        put_varint(out, offset_delta.into());
        put_nullable(out, record.key.as_ref());
        put_nullable(out, record.value.as_ref());
        put_varint(out, signed(record.headers.len()));
        for header in &record.headers {
            put_nullable(out, Some(&header.key));
            put_nullable(out, header.value.as_ref());
        }
        (self.count, self.next_delta) = (self.count + 1, offset_delta + 1);
    }

    fn timestamp_delta(&self, record: &Record) -> i64 {
        if self.count == 0 { 0 } else { record.timestamp.wrapping_sub(self.first_timestamp) }
    }

    fn body_bytes(&self, record: &Record) -> usize {
        let field = |bytes: Option<&Bytes>| nullable_bytes(bytes.map(Bytes::len));
        let headers = record.headers.iter().map(|h| field(Some(&h.key)) + field(h.value.as_ref()));
        1 + varint_bytes(self.timestamp_delta(record))
            + varint_bytes(self.next_delta.into())
            + field(record.key.as_ref())
            + field(record.value.as_ref())
            + varint_bytes(signed(record.headers.len()))
            + headers.sum::<usize>()
    }

    /// Returns the batch, with base offset 0.
    ///
    /// # Panics
    /// If the batch has 2 GiB or more.
    #[must_use]
    pub fn finish(self, codec: Codec, sequence: Sequence) -> Bytes {
        let mut batch = self.bytes;
        if codec != Codec::None {
            let mut packed = vec![0; HEADER_BYTES];
            codec.compress(&batch[HEADER_BYTES..], &mut packed).expect("a vector takes all bytes");
            batch = packed;
        }
        let length = i32::try_from(batch.len() - LEADER_EPOCH_AT).expect("a batch is below 2 GiB");
        let mut header = &mut batch[LENGTH_AT..];
        header.put_i32(length);
        header.put_i32(-1);
        header.put_u8(MAGIC);
        header.put_u32(0);
        header.put_i16(codec as i16);
        header.put_i32(self.next_delta - 1);
        header.put_i64(self.first_timestamp);
        header.put_i64(self.max_timestamp);
        (&mut batch[COUNT_AT..]).put_i32(self.count);
        set_sequence(&mut batch, sequence);
        batch.into()
    }
}

/// Writes a producer's sequence into a batch, and the checksum that covers it.
///
/// # Panics
/// If `batch` is shorter than a header.
pub fn set_sequence(batch: &mut [u8], sequence: Sequence) {
    let mut fields = &mut batch[PRODUCER_AT..];
    fields.put_i64(sequence.producer_id);
    fields.put_i16(sequence.epoch);
    fields.put_i32(sequence.first);
    let checksum = crc32c::crc32c(&batch[ATTRIBUTES_AT..]);
    (&mut batch[CHECKSUM_AT..]).put_u32(checksum);
}

fn signed(length: usize) -> i64 {
    (length as u64).cast_signed()
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

fn varint_bytes(value: i64) -> usize {
    (zigzag(value) | 1).ilog2() as usize / 7 + 1
}

fn nullable_bytes(length: Option<usize>) -> usize {
    length.map_or(1, |length| varint_bytes(signed(length)) + length)
}

fn put_varint(out: &mut Vec<u8>, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.push(rest.to_le_bytes()[0]);
}

fn put_nullable(out: &mut Vec<u8>, bytes: Option<&Bytes>) {
    put_varint(out, bytes.map_or(-1, |bytes| signed(bytes.len())));
    out.extend_from_slice(bytes.map_or(&[], |bytes| bytes));
}
