//! A record of the index of files.

use super::BlobId;
use crate::Record;
use crate::chunk::{ChunkName, FILE_DATA_DIRECTORY};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

const BUCKET: u8 = 1;
const OBJECT: u8 = 2;
const LOST: u8 = 3;
const DEFINITION: u8 = 4;

/// A bucket, an object or a definition in a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileRecord {
    /// The key that the cluster has given it.
    pub key: Bytes,
    /// What the cluster has said of it.
    pub metadata: Bytes,
    pub(crate) content: Content,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    Bucket,
    Object(BlobId, Vec<Extent>),
    /// An object that the cluster could not read.
    Lost,
    /// A table or view.
    Definition,
}

/// Bytes of an object within a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Extent {
    pub(crate) chunk: ChunkName,
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

/// The extents of the first `size` bytes of these.
pub(crate) fn first_bytes(extents: &[Extent], size: u64) -> Vec<Extent> {
    let mut first = Vec::new();
    let mut rest = size;
    for extent in extents {
        if rest == 0 {
            break;
        }
        let length = extent.length.min(u32::try_from(rest).unwrap_or(u32::MAX));
        first.push(Extent { length, ..*extent });
        rest -= u64::from(length);
    }
    first
}

impl FileRecord {
    /// Whether it is an object whose bytes the cluster had lost.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.content == Content::Lost
    }

    pub(crate) fn extents(&self) -> &[Extent] {
        match &self.content {
            Content::Object(_, extents) => extents,
            Content::Bucket | Content::Lost | Content::Definition => &[],
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.bytes(&self.metadata);
        match &self.content {
            Content::Bucket => out.u8(BUCKET),
            Content::Lost => out.u8(LOST),
            Content::Definition => out.u8(DEFINITION),
            Content::Object(blob, extents) => out.u8(OBJECT).raw(blob).varint(extents.len() as u64),
        };
        for Extent { chunk, offset, length } in self.extents() {
            out.raw(chunk.sha256()).varint(chunk.length()).u32(*offset).u32(*length);
        }
        out.into_bytes()
    }

    pub(crate) fn decode((key, value): Record) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(value);
        let metadata = fields.bytes()?;
        let content = match fields.u8()? {
            BUCKET => Content::Bucket,
            LOST => Content::Lost,
            DEFINITION => Content::Definition,
            OBJECT => {
                let (blob, count) = (array(&mut fields)?, fields.count("number of extents")?);
                let extents = (0..count).map(|_| extent(&mut fields));
                Content::Object(blob, extents.collect::<Result<_, _>>()?)
            }
            other => return Err(DecodeError::UnknownTag("kind of a file's record", other.into())),
        };
        fields.finish().map(|()| Self { key, metadata, content })
    }
}

fn extent(fields: &mut Reader) -> Result<Extent, DecodeError> {
    let chunk = ChunkName::new(FILE_DATA_DIRECTORY, array(fields)?, fields.varint()?);
    let (offset, length) = (fields.u32()?, fields.u32()?);
    if u64::from(offset) + u64::from(length) > chunk.length() {
        return Err(DecodeError::Invalid("an extent beyond its chunk"));
    }
    Ok(Extent { chunk, offset, length })
}

fn array<const N: usize>(fields: &mut Reader) -> Result<[u8; N], DecodeError> {
    fields.take(N)?.as_ref().try_into().map_err(|_| DecodeError::Truncated)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_changed_record_never_panics_or_leaves_its_chunk(at: prop::sample::Index, byte: u8) {
            let chunk = ChunkName::of(FILE_DATA_DIRECTORY, b"content");
            let content = Content::Object([7; 16], vec![Extent { chunk, offset: 2, length: 5 }]);
            let record = FileRecord { key: "key".into(), metadata: "metadata".into(), content };
            let mut value = record.encode().to_vec();
            prop_assert_eq!(FileRecord::decode((record.key.clone(), record.encode())), Ok(record));
            let at = at.index(value.len());
            value[at] = byte;
            if let Ok(changed) = FileRecord::decode((Bytes::new(), value.into())) {
                let fits = |it: &Extent| u64::from(it.offset + it.length) <= it.chunk.length();
                prop_assert!(changed.extents().iter().all(fits));
            }
        }
    }
}
