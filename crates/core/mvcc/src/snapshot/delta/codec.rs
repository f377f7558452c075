//! The messages of a delta between nodes. `docs/format/peer-services.md` has the bytes.

use super::{DeltaPiece, DeltaRequest, RecordChange, Section};
use crate::codec::read_all;
use crate::partitions::SavedBatches;
use crate::{Inventory, Revision, SnapshotState};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer, checksum};
use synod_consensus::LogIndex;
use synod_partitions::TopicId;

const CHANGES: u8 = 4;
const END: u8 = 5;
const INVENTORY: u8 = 6;

impl DeltaRequest {
    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.signed(self.revision.map_or(0, |it| it.0)).varint(self.applied.map_or(0, |it| it.0));
        self.batches.write(&mut out);
        if self.takes_inventory || !self.skipped_topics.is_empty() {
            out.bool(self.takes_inventory);
        }
        for topic in &self.skipped_topics {
            out.raw(&topic.0);
        }
        out.into_bytes()
    }

    /// Decodes what [`DeltaRequest::encode`] returns.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut input = Reader::new(bytes);
        Ok(Self {
            revision: Some(Revision(input.signed()?)).filter(|it| it.0 > 0),
            applied: Some(LogIndex(input.varint()?)).filter(|it| it.0 > 0),
            batches: SavedBatches::read(&mut input)?,
            takes_inventory: input.remaining() > 0 && input.bool()?,
            skipped_topics: match input.rest().as_chunks() {
                (ids, []) => ids.iter().copied().map(TopicId).collect(),
                _ => return Err(DecodeError::Truncated),
            },
        })
    }
}

impl DeltaPiece {
    /// Its bytes, with a checksum.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Self::Begin { section, is_whole } => _ = out.u8(*section as u8).bool(*is_whole),
            Self::Changes(changes) => {
                out.u8(CHANGES).varint(changes.len() as u64);
                changes
                    .iter()
                    .for_each(|(key, value)| Self::write_change(&mut out, key, value.as_deref()));
            }
            Self::Inventory(part) => _ = out.u8(INVENTORY).varint(part.records).u64(part.digest),
            Self::End(state) => state.write(out.u8(END)),
        }
        let sum = checksum(out.as_slice());
        out.u32(sum);
        out.into_bytes()
    }

    /// Decodes what [`DeltaPiece::encode`] returns.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let (body, sum) = bytes.split_last_chunk().ok_or(DecodeError::Truncated)?;
        if u32::from_le_bytes(*sum) != checksum(body) {
            return Err(DecodeError::Invalid("the checksum does not match"));
        }
        let mut input = Reader::new(bytes.slice(..body.len()));
        match input.u8()? {
            CHANGES => read_all(&mut input, "changes", Self::read_change).map(Self::Changes),
            INVENTORY => {
                Ok(Self::Inventory(Inventory { records: input.varint()?, digest: input.u64()? }))
            }
            END => SnapshotState::read(&mut input).map(Self::End),
            tag => {
                let section = [Section::History, Section::Records, Section::Batches]
                    .into_iter()
                    .find(|it| *it as u8 == tag);
                let section =
                    section.ok_or(DecodeError::UnknownTag("piece of a delta", tag.into()))?;
                Ok(Self::Begin { section, is_whole: input.bool()? })
            }
        }
    }

    /// Writes one change. Backups store it in the same form.
    pub fn write_change(out: &mut Writer, key: &[u8], value: Option<&[u8]>) {
        out.bytes(key).bool(value.is_some());
        if let Some(value) = value {
            out.bytes(value);
        }
    }

    /// Reads what [`DeltaPiece::write_change`] has written.
    pub fn read_change(input: &mut Reader) -> Result<RecordChange, DecodeError> {
        Ok((input.bytes()?, input.bool()?.then(|| input.bytes()).transpose()?))
    }
}
