//! The entries of a memtable, one after another in a few large allocations.
//!
//! An entry is a header, the key, and the value unless that is large. The header has the sequence number (8 bytes), the
//! place of the key's older entry (8), the length or number of the value (4), its [`Form`] (1) and the length of the key (2).

use super::Sequence;
use bytes::Bytes;

const OLDER_AT: usize = 8;
const VALUE_AT: usize = 16;
const FORM_AT: usize = 20;
const KEY_LENGTH_AT: usize = 21;
const HEADER_BYTES: usize = 23;

/// The size of the first chunk, which is all that an idle group needs. Each further one has twice the size.
const CHUNK_BYTES_MIN: usize = 4 << 10;

/// The size of later chunks: 64 times the largest value in them, so that little stays unused at their ends.
const CHUNK_BYTES_MAX: usize = 64 * LARGE_VALUE_BYTES;

/// A value of this size is shared with its writer and its readers. A smaller one is copied, which costs less than an
/// allocation that lasts.
const LARGE_VALUE_BYTES: usize = 4 << 10;

/// Where the value of an entry is.
#[derive(Clone, Copy)]
enum Form {
    Tombstone,
    AfterKey,
    Large,
}

/// The address of an entry: the number of its chunk in the upper half, its offset in the lower one.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Place(u64);

/// In the header of a key's first entry.
const NO_OLDER: Place = Place(u64::MAX);

#[derive(Default)]
pub(super) struct Arena {
    chunks: Vec<Vec<u8>>,
    large_values: Vec<Bytes>,
}

impl Arena {
    /// Appends an entry that supersedes `older`.
    pub(super) fn push(
        &mut self,
        key: &[u8],
        value: Option<&Bytes>,
        sequence: Sequence,
        older: Option<Place>,
    ) -> Place {
        let (form, number, after_key) = match value {
            None => (Form::Tombstone, 0, &[][..]),
            Some(value) if value.len() < LARGE_VALUE_BYTES => {
                (Form::AfterKey, value.len(), &value[..])
            }
            Some(value) => {
                self.large_values.push(value.clone());
                (Form::Large, self.large_values.len() - 1, &[][..])
            }
        };
        let number = u32::try_from(number).expect("no memory holds 2^32 large values");
        let key_length = u16::try_from(key.len()).expect("the batch was checked");
        let last = self.make_space(HEADER_BYTES + key.len() + after_key.len());
        let chunk = &mut self.chunks[last];
        let place = Place((last as u64) << 32 | chunk.len() as u64);
        chunk.extend_from_slice(&sequence.to_ne_bytes());
        chunk.extend_from_slice(&older.unwrap_or(NO_OLDER).0.to_ne_bytes());
        chunk.extend_from_slice(&number.to_ne_bytes());
        chunk.push(form as u8);
        chunk.extend_from_slice(&key_length.to_ne_bytes());
        chunk.extend_from_slice(key);
        chunk.extend_from_slice(after_key);
        place
    }

    /// Returns the number of the last chunk, which then has room for `bytes`.
    fn make_space(&mut self, bytes: usize) -> usize {
        let (used, size) = self.chunks.last().map_or((0, 0), |last| (last.len(), last.capacity()));
        if size - used < bytes {
            let size = (2 * size).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX);
            self.chunks.push(Vec::with_capacity(size.max(bytes)));
        }
        self.chunks.len() - 1
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(super) fn key(&self, place: Place) -> &[u8] {
        self.key_and_rest(place).0
    }

    pub(super) fn sequence(&self, place: Place) -> Sequence {
        Sequence::from_ne_bytes(self.field(place, 0))
    }

    /// `None` for a tombstone.
    pub(super) fn value(&self, place: Place) -> Option<Bytes> {
        let number = u32::from_ne_bytes(self.field(place, VALUE_AT)) as usize;
        match self.field(place, FORM_AT) {
            [form] if form == Form::Tombstone as u8 => None,
            [form] if form == Form::Large as u8 => Some(self.large_values[number].clone()),
            _ => Some(Bytes::copy_from_slice(&self.key_and_rest(place).1[..number])),
        }
    }

    /// Goes back from an entry to the first one of its key that is below `sequence`.
    pub(super) fn newest_below(&self, mut place: Place, sequence: Sequence) -> Option<Place> {
        while self.sequence(place) >= sequence {
            place = Place(u64::from_ne_bytes(self.field(place, OLDER_AT)));
            if place == NO_OLDER {
                return None;
            }
        }
        Some(place)
    }

    fn key_and_rest(&self, place: Place) -> (&[u8], &[u8]) {
        let length = u16::from_ne_bytes(self.field(place, KEY_LENGTH_AT));
        self.bytes_from(place)[HEADER_BYTES..].split_at(length.into())
    }

    fn field<const BYTES: usize>(&self, place: Place, at: usize) -> [u8; BYTES] {
        *self.bytes_from(place)[at..].first_chunk().expect("every entry has a header")
    }

    fn bytes_from(&self, Place(place): Place) -> &[u8] {
        &self.chunks[(place >> 32) as usize][(place & u64::from(u32::MAX)) as usize..]
    }
}
