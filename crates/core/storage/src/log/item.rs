//! The items of a batch: records of the callers, and items that the log copies forward.

use super::frame::Frame;
use crate::record::{decode_meta, encode_meta};
use crate::{Generation, Record};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{GroupId, SnapshotMeta};

/// No record has this tag.
const TAG_BASE: u8 = 6;

/// One item of a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Item {
    /// An appended record.
    Record(Record),
    /// The snapshot after which a group's log starts, copied to the head of the log before the
    /// segment with the original is removed. Unlike [`Record::Install`] it keeps the entries after
    /// the index.
    Base(GroupId, SnapshotMeta, Generation),
}

impl Item {
    pub(super) fn encode(&self, out: &mut Writer) {
        match self {
            Self::Record(record) => record.encode(out),
            Self::Base(group, meta, generation) => {
                out.u8(TAG_BASE).varint(group.0).varint(*generation);
                encode_meta(meta, out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut ahead = input.clone();
        if ahead.u8()? != TAG_BASE {
            return Ok(Self::Record(Record::decode(input)?));
        }
        *input = ahead;
        let group = GroupId(input.varint()?);
        let generation = input.varint()?;
        Ok(Self::Base(group, decode_meta(input)?, generation))
    }
}

/// Decodes all items of a valid frame. Since the checksum is right, an error means that another
/// program, or a faulty one, wrote the frame.
pub(super) fn decode_all(frame: &Frame) -> Result<Vec<Item>, DecodeError> {
    let mut input = Reader::new(frame.records.clone());
    let mut items = Vec::new();
    while input.remaining() > 0 {
        items.push(Item::decode(&mut input)?);
    }
    if items.len() as u64 == u64::from(frame.header.count) {
        Ok(items)
    } else {
        Err(DecodeError::Invalid("the record count of a batch is wrong"))
    }
}
