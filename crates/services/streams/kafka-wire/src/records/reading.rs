//! Reads batches and their records from untrusted bytes.

use bytes::{Buf, Bytes};

use super::{
    ATTRIBUTES_AT, BadBatch, CHECKSUM_AT, COUNT_AT, Codec, FIRST_TIMESTAMP_AT, HEADER_BYTES,
    Header, LAST_DELTA_AT, LEADER_EPOCH_AT, LENGTH_AT, MAGIC, MAGIC_AT, MAX_HEADERS,
    MAX_TIMESTAMP_AT, PRODUCER_AT, Record,
};

// Bits of the attributes' low byte.
const CODEC_BITS: u8 = 0b111;
const LOG_APPEND_TIME: u8 = 1 << 3;
const TRANSACTIONAL: u8 = 1 << 4;
const CONTROL: u8 = 1 << 5;

/// Takes the first batch from the records of a Fetch response. `None` if they hold no whole batch:
/// Kafka cuts the last one at the limit of the request.
pub fn split_batch(batches: &mut Bytes) -> Option<Bytes> {
    let length = whole_length(batches)?;
    (length <= batches.len()).then(|| batches.split_to(length))
}

fn whole_length(batch: &[u8]) -> Option<usize> {
    let length = batch.get(LENGTH_AT..LEADER_EPOCH_AT)?.get_u32();
    LEADER_EPOCH_AT.checked_add(length as usize)
}

/// Returns the offset after one whole batch, from its header alone.
///
/// # Errors
/// If the batch has another format or length.
pub fn next_offset(batch: &[u8]) -> Result<i64, BadBatch> {
    if let Some(&magic) = batch.get(MAGIC_AT).filter(|&&magic| magic != MAGIC) {
        return Err(BadBatch::Magic(magic));
    }
    if batch.len() < HEADER_BYTES || whole_length(batch) != Some(batch.len()) {
        return Err(BadBatch::Length);
    }
    let last_delta = i64::from((&batch[LAST_DELTA_AT..]).get_i32());
    Ok((&batch[..]).get_i64().saturating_add(last_delta + 1))
}

/// Returns the producer of a transactional batch, and whether the batch is the marker that ends the transaction.
#[must_use]
pub fn transaction_of(batch: &[u8]) -> Option<(i64, bool)> {
    let header = batch.get(..HEADER_BYTES)?;
    let attributes = header[ATTRIBUTES_AT + 1];
    (attributes & TRANSACTIONAL != 0)
        .then(|| ((&header[PRODUCER_AT..]).get_i64(), attributes & CONTROL != 0))
}

/// Verifies one whole batch and decompresses its records, to at most `max_bytes`. Records that are
/// not compressed share the batch's memory, and have no limit.
///
/// # Errors
/// If the header, the checksum or the compression is invalid. The iterator reports invalid records.
pub fn read(batch: &Bytes, max_bytes: usize) -> Result<Records, BadBatch> {
    let fields = Fields::verified(batch)?;
    Ok(Records {
        base_offset: (&batch[..]).get_i64(),
        next_offset: next_offset(batch)?,
        is_control: batch[ATTRIBUTES_AT + 1] & CONTROL != 0,
        fields,
        left: fields.count,
        rest: fields.codec.decompress(batch.slice(HEADER_BYTES..), max_bytes)?,
    })
}

/// What a batch's header says about its records.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fields {
    pub(super) codec: Codec,
    pub(super) count: u32,
    first_timestamp: i64,
    /// The broker's time, which replaces the timestamps of all records.
    append_time: Option<i64>,
}

impl Fields {
    /// Checks the format, the length and the checksum.
    pub(super) fn verified(batch: &[u8]) -> Result<Self, BadBatch> {
        next_offset(batch)?;
        let at = |position: usize| &batch[position..];
        if at(CHECKSUM_AT).get_u32() != crc32c::crc32c(at(ATTRIBUTES_AT)) {
            return Err(BadBatch::Checksum);
        }
        let attributes = batch[ATTRIBUTES_AT + 1];
        let number = attributes & CODEC_BITS;
        Ok(Self {
            codec: *Codec::ALL.get(usize::from(number)).ok_or(BadBatch::UnknownCodec(number))?,
            count: at(COUNT_AT).get_u32(),
            first_timestamp: at(FIRST_TIMESTAMP_AT).get_i64(),
            append_time: (attributes & LOG_APPEND_TIME != 0)
                .then(|| at(MAX_TIMESTAMP_AT).get_i64()),
        })
    }

    pub(super) fn timestamp(&self, delta: i64) -> i64 {
        self.append_time.unwrap_or(self.first_timestamp.wrapping_add(delta))
    }
}

/// The records of a batch. The iterator ends after its first error.
#[derive(Clone, Debug)]
pub struct Records {
    /// The offset that [`Record::offset_delta`] counts from.
    pub base_offset: i64,
    /// The offset after the batch. Compaction may have removed the records before it.
    pub next_offset: i64,
    /// Whether the batch ends a transaction. Applications never see such records.
    pub is_control: bool,
    fields: Fields,
    left: u32,
    rest: Bytes,
}

impl Records {
    /// How the records were compressed.
    #[must_use]
    pub fn codec(&self) -> Codec {
        self.fields.codec
    }

    fn record(&mut self) -> Option<Record> {
        self.left = self.left.checked_sub(1)?;
        let mut body = nullable(&mut self.rest).ok()??;
        let _attributes = body.try_get_u8().ok()?;
        let timestamp = self.fields.timestamp(take_varint(&mut body)?);
        let offset_delta = i32::try_from(take_varint(&mut body)?).ok()?;
        let (key, value) = (nullable(&mut body).ok()?, nullable(&mut body).ok()?);
        let count = usize::try_from(take_varint(&mut body)?).ok().filter(|&n| n <= MAX_HEADERS)?;
        let mut headers = Vec::new();
        for _ in 0..count {
            let key = nullable(&mut body).ok()??;
            headers.push(Header { key, value: nullable(&mut body).ok()? });
        }
        body.is_empty().then_some(Record { offset_delta, timestamp, key, value, headers })
    }
}

impl Iterator for Records {
    type Item = Result<Record, BadBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 && self.rest.is_empty() {
            return None;
        }
        let record = self.record();
        if record.is_none() {
            (self.left, self.rest) = (0, Bytes::new());
        }
        Some(record.ok_or(BadBatch::Record))
    }
}

/// A signed number in zigzag encoding.
pub(super) fn varint(mut next: impl FnMut() -> Result<u8, BadBatch>) -> Result<i64, BadBatch> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = next()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
        }
    }
    Err(BadBatch::Record)
}

fn take_varint(bytes: &mut Bytes) -> Option<i64> {
    varint(|| bytes.try_get_u8().map_err(|_| BadBatch::Record)).ok()
}

fn nullable(bytes: &mut Bytes) -> Result<Option<Bytes>, BadBatch> {
    match usize::try_from(take_varint(bytes).ok_or(BadBatch::Record)?) {
        Err(_) => Ok(None),
        Ok(length) if length <= bytes.len() => Ok(Some(bytes.split_to(length))),
        Ok(_) => Err(BadBatch::Record),
    }
}
