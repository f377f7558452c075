//! The binary encoding of one chunk of a snapshot. `docs/internals/mvcc.md` has the byte table.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer, checksum};
use synod_consensus::{GroupId, LogIndex};

/// The approximate size of a chunk, in bytes, unless a single record is larger. A transport can
/// send a frame of this size without delaying heartbeats.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;

const CHUNK_FORM: u8 = 1;
const CHECKSUM_BYTES: usize = 4;

/// A chunk of a snapshot, decoded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotChunk {
    /// The group whose state it is of.
    pub group: GroupId,
    /// The last entry applied to the exported state.
    pub applied: LogIndex,
    /// The last key of the previous chunk; empty for the first one.
    pub after: Bytes,
    /// Whether this is the last chunk.
    pub last: bool,
    /// Keys without the generation's prefix, ascending, with their values.
    pub records: Vec<(Bytes, Bytes)>,
}

impl SnapshotChunk {
    /// The bytes that [`crate::Importer::add_chunk`] takes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_capacity(CHUNK_BYTES_MAX + 1024);
        writer.u8(CHUNK_FORM).u64(self.group.0).varint(self.applied.0).bytes(&self.after);
        writer.bool(self.last).varint(self.records.len() as u64);
        for (key, value) in &self.records {
            writer.bytes(key).bytes(value);
        }
        let checksum = checksum(writer.as_slice());
        writer.u32(checksum);
        writer.into_bytes()
    }

    /// Decodes what [`SnapshotChunk::encode`] returns.
    ///
    /// # Errors
    /// The bytes are damaged, or of a later format.
    pub fn decode(raw: Bytes) -> Result<Self, DecodeError> {
        let body = raw.len().checked_sub(CHECKSUM_BYTES).ok_or(DecodeError::Truncated)?;
        if Reader::new(raw.slice(body..)).u32()? != checksum(&raw[..body]) {
            return Err(DecodeError::Invalid("the checksum does not match"));
        }
        let mut reader = Reader::new(raw.slice(..body));
        match reader.u8()? {
            CHUNK_FORM => {}
            other => return Err(DecodeError::UnknownTag("chunk", other.into())),
        }
        let group = GroupId(reader.u64()?);
        let applied = LogIndex(reader.varint()?);
        let (after, last) = (reader.bytes()?, reader.bool()?);
        let mut records = Vec::new();
        for _ in 0..reader.count("records")? {
            records.push((reader.bytes()?, reader.bytes()?));
        }
        reader.finish()?;
        Ok(Self { group, applied, after, last, records })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn chunk() -> SnapshotChunk {
        let record = (Bytes::from_static(b"key"), Bytes::from_static(b"value"));
        let after = Bytes::from_static(b"before");
        let (group, applied) = (GroupId(1), LogIndex(300));
        SnapshotChunk { group, applied, after, last: true, records: vec![record] }
    }

    #[test]
    fn a_chunk_survives_a_round_trip_and_no_flipped_bit() {
        let encoded = chunk().encode();
        assert_eq!(SnapshotChunk::decode(encoded.clone()), Ok(chunk()));
        for bit in 0..encoded.len() * 8 {
            let mut damaged = encoded.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(
                SnapshotChunk::decode(damaged.into()).is_err(),
                "bit {bit} was flipped unnoticed"
            );
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = SnapshotChunk::decode(raw.clone().into());
            let sum = checksum(&raw).to_le_bytes();
            let _ = SnapshotChunk::decode([raw, sum.to_vec()].concat().into());
        }
    }
}
