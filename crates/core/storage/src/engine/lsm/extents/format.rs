//! The bytes of extents, and of the records that the tree has about them.

use bytes::Bytes;
use std::io::{self, ErrorKind};
use synod_codec::{DecodeError, Reader, Writer, checksum};

/// The directory of the segments, within that of the engine.
pub(in super::super) const FOLDER: &str = "extents";

/// The keys of a series share so many bytes.
pub(super) const SERIES_BYTES: usize = 37;

/// Extents begin at multiples of this, so that each can be freed alone.
pub(super) const BLOCK_BYTES: u64 = 4096;

/// The keys of the engine's own records begin with this, and then have their kind.
pub(super) const OWN: [u8; 8] = [0xff; 8];
pub(super) const EXTENT: u8 = 1;
pub(super) const SEGMENT: u8 = 2;
pub(super) const HOLE: u8 = 3;

/// The series of a key, if it is in one.
pub(in super::super) fn series_of(key: &[u8]) -> Option<&[u8]> {
    key.get(..SERIES_BYTES).filter(|it| it[8..16] == OWN && it[..8] != OWN)
}

/// The first key behind those that begin with `prefix`, which is not all `ff`.
pub(super) fn behind(prefix: &[u8]) -> Bytes {
    let last = prefix.iter().rposition(|byte| *byte != 0xff).expect("a byte can be raised");
    [&prefix[..last], &[prefix[last] + 1]].concat().into()
}

pub(super) fn own_key(kind: u8, rest: &[u8]) -> Bytes {
    [&OWN[..], &[kind], rest].concat().into()
}

/// A key of a segment or a hole.
pub(super) fn numbered_key(kind: u8, numbers: &[u64]) -> Bytes {
    own_key(kind, &Vec::from_iter(numbers.iter().flat_map(|it| it.to_be_bytes())))
}

/// The numbers in such a key.
pub(super) fn numbers_in<const N: usize>(key: &[u8]) -> io::Result<[u64; N]> {
    let (numbers, _) = key.get(OWN.len() + 1..).unwrap_or_default().as_chunks();
    Ok(<[[u8; 8]; N]>::try_from(numbers)
        .map_err(|_| invalid("a record has a wrong key"))?
        .map(u64::from_be_bytes))
}

pub(super) fn encode_numbers(numbers: &[u64]) -> Bytes {
    let mut out = Writer::new();
    numbers.iter().for_each(|it| _ = out.varint(*it));
    out.into_bytes()
}

pub(super) fn decode_numbers<const N: usize>(input: &mut Reader) -> io::Result<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = input.varint().map_err(undecodable)?;
    }
    Ok(numbers)
}

pub(super) fn path_of(segment: u64) -> String {
    format!("{FOLDER}/{segment}")
}

pub(super) fn invalid(why: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

fn undecodable(_: DecodeError) -> io::Error {
    invalid("a record of an extent cannot be read")
}

/// What the tree knows of an extent.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    pub(super) first: Bytes,
    pub(super) last: Bytes,
    pub(super) segment: u64,
    pub(super) offset: u64,
    /// Its size with the padding.
    pub(super) bytes: u64,
    pub(super) index_bytes: usize,
    index_checksum: u32,
}

/// A key in an extent's index.
pub(super) struct Item {
    pub(super) key: Bytes,
    /// Where its value is in the segment.
    pub(super) offset: u64,
    pub(super) length: usize,
    pub(super) checksum: u32,
}

impl Extent {
    /// The extent with these keys and values, of which there is at least one, and its bytes.
    pub(super) fn pack(items: &[(&Bytes, &Bytes)], segment: u64, offset: u64) -> (Self, Vec<u8>) {
        let size = items.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        let mut out = Writer::with_capacity(size + BLOCK_BYTES as usize);
        for (key, value) in items {
            out.bytes(&key[SERIES_BYTES..]).varint(value.len() as u64).u32(checksum(value));
        }
        let (index_bytes, index_checksum) = (out.len(), checksum(out.as_slice()));
        items.iter().for_each(|(_, value)| _ = out.raw(value));
        let mut out = out.into_vec();
        out.resize(out.len().next_multiple_of(BLOCK_BYTES as usize), 0);
        let (first, last) = (items[0].0.clone(), items[items.len() - 1].0.clone());
        (
            Self {
                first,
                last,
                segment,
                offset,
                bytes: out.len() as u64,
                index_bytes,
                index_checksum,
            },
            out,
        )
    }

    /// Its key and value in the tree.
    pub(super) fn entry(&self) -> (Bytes, Bytes) {
        let mut out = Writer::new();
        out.raw(&encode_numbers(&[self.segment, self.offset, self.bytes, self.index_bytes as u64]));
        out.u32(self.index_checksum).raw(&self.first[SERIES_BYTES..]);
        (own_key(EXTENT, &self.last), out.into_bytes())
    }

    pub(super) fn of_entry(key: &Bytes, value: Bytes) -> io::Result<Self> {
        let (last, mut input) = (key.slice(OWN.len() + 1..), Reader::new(value));
        let [segment, offset, bytes, index_bytes] = decode_numbers(&mut input)?;
        let index_checksum = input.u32().map_err(undecodable)?;
        let first =
            [series_of(&last).ok_or_else(|| invalid("an extent has no series"))?, &input.rest()]
                .concat()
                .into();
        Ok(Self {
            first,
            last,
            segment,
            offset,
            bytes,
            index_bytes: index_bytes as usize,
            index_checksum,
        })
    }

    /// Verifies and decodes its index.
    pub(super) fn items(&self, index: Bytes) -> io::Result<Vec<Item>> {
        if checksum(&index) != self.index_checksum {
            return Err(invalid("a checksum does not match"));
        }
        let (mut input, mut items, mut offset) =
            (Reader::new(index), Vec::new(), self.offset + self.index_bytes as u64);
        while input.remaining() > 0 {
            let key =
                [&self.last[..SERIES_BYTES], &input.bytes().map_err(undecodable)?].concat().into();
            let [length] = decode_numbers(&mut input)?;
            items.push(Item {
                key,
                offset,
                length: length as usize,
                checksum: input.u32().map_err(undecodable)?,
            });
            offset += length;
        }
        Ok(items)
    }
}
