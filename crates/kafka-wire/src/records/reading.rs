//! Reads batches and their records from untrusted bytes.

use bytes::{Buf, Bytes};

use super::{
    ATTRIBUTES_AT, BadBatch, CHECKSUM_AT, COUNT_AT, Codec, FIRST_TIMESTAMP_AT, HEADER_BYTES,
    Header, LAST_DELTA_AT, LEADER_EPOCH_AT, LENGTH_AT, MAGIC, MAGIC_AT, MAX_HEADERS,
    MAX_TIMESTAMP_AT, Record,
};

// Bits of the attributes' low byte.
const CODEC_BITS: u8 = 0b111;
const LOG_APPEND_TIME: u8 = 1 << 3;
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

/// Verifies one whole batch and decompresses its records, to at most `max_bytes`. Records that are
/// not compressed share the batch's memory, and have no limit.
///
/// # Errors
/// If the header, the checksum or the compression is invalid. The iterator reports invalid records.
pub fn read(batch: &Bytes, max_bytes: usize) -> Result<Records, BadBatch> {
    let next_offset = next_offset(batch)?;
    let at = |position: usize| &batch[position..];
    if at(CHECKSUM_AT).get_u32() != crc32c::crc32c(at(ATTRIBUTES_AT)) {
        return Err(BadBatch::Checksum);
    }
    let attributes = batch[ATTRIBUTES_AT + 1];
    let number = attributes & CODEC_BITS;
    let codec = *Codec::ALL.get(usize::from(number)).ok_or(BadBatch::UnknownCodec(number))?;
    Ok(Records {
        base_offset: at(0).get_i64(),
        next_offset,
        is_control: attributes & CONTROL != 0,
        first_timestamp: at(FIRST_TIMESTAMP_AT).get_i64(),
        append_time: (attributes & LOG_APPEND_TIME != 0).then(|| at(MAX_TIMESTAMP_AT).get_i64()),
        left: at(COUNT_AT).get_u32(),
        rest: codec.decompress(batch.slice(HEADER_BYTES..), max_bytes)?,
    })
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
    first_timestamp: i64,
    /// The broker's time, which replaces the timestamps of all records.
    append_time: Option<i64>,
    left: u32,
    rest: Bytes,
}

impl Records {
    fn record(&mut self) -> Option<Record> {
        self.left = self.left.checked_sub(1)?;
        let mut body = nullable(&mut self.rest).ok()??;
        let _attributes = body.try_get_u8().ok()?;
        let created = self.first_timestamp.wrapping_add(varint(&mut body)?);
        let offset_delta = i32::try_from(varint(&mut body)?).ok()?;
        let (key, value) = (nullable(&mut body).ok()?, nullable(&mut body).ok()?);
        let count = usize::try_from(varint(&mut body)?).ok().filter(|&n| n <= MAX_HEADERS)?;
        let mut headers = Vec::new();
        for _ in 0..count {
            let key = nullable(&mut body).ok()??;
            headers.push(Header { key, value: nullable(&mut body).ok()? });
        }
        let timestamp = self.append_time.unwrap_or(created);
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
fn varint(bytes: &mut Bytes) -> Option<i64> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = bytes.try_get_u8().ok()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
        }
    }
    None
}

fn nullable(bytes: &mut Bytes) -> Result<Option<Bytes>, BadBatch> {
    match usize::try_from(varint(bytes).ok_or(BadBatch::Record)?) {
        Err(_) => Ok(None),
        Ok(length) if length <= bytes.len() => Ok(Some(bytes.split_to(length))),
        Ok(_) => Err(BadBatch::Record),
    }
}
