//! The keys of a table group. `docs/format/tables.md` has the bytes.

use crate::Hashes;
use bytes::Bytes;
use std::ops::Range;

pub(crate) const BACKFILL: u8 = b'b';
pub(crate) const ITEM: u8 = b'i';
pub(crate) const TOKEN: u8 = b'k';
pub(crate) const PROGRESS: u8 = b'm';
pub(crate) const OWNERSHIP: u8 = b'o';
/// The kind of one key in each group, with the table id 0. An entry that deletes expired items of a followed table writes it.
pub(crate) const EXPIRY_MARK: u8 = b't';
pub(crate) const INDEX_ENTRY: u8 = b'x';

/// The length of a [`key`].
pub(crate) const PREFIX_BYTES: usize = 9;

/// The key of a table's record of this kind, or the beginning of all of them.
pub(crate) fn key(kind: u8, table: u64) -> Bytes {
    [&[kind][..], &table.to_be_bytes()].concat().into()
}

pub(crate) fn index_prefix(table: u64, index: u64) -> Bytes {
    [&key(INDEX_ENTRY, table)[..], &index.to_be_bytes()].concat().into()
}

fn number_at(key: &[u8], at: usize) -> u64 {
    key.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |it| u64::from_be_bytes(*it))
}

pub(crate) fn table_of(key: &[u8]) -> u64 {
    number_at(key, 1)
}

/// The hash in the key of an item, or the index in that of an entry.
pub(crate) fn hash_of(key: &[u8]) -> u64 {
    number_at(key, PREFIX_BYTES)
}

/// An entry ends with the key of its item, and the length of that.
pub(crate) fn item_of_entry(entry: &[u8]) -> Bytes {
    let (rest, length) = entry.split_last_chunk().unwrap_or((&[], &[0; 2]));
    let item = &rest[rest.len().saturating_sub(u16::from_be_bytes(*length).into())..];
    [&key(ITEM, table_of(entry)), item].concat().into()
}

/// The first key behind this one.
pub(crate) fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// All keys that begin with `prefix`.
pub(crate) fn with_prefix(prefix: &[u8]) -> Range<Bytes> {
    let last = prefix.iter().rposition(|it| *it < u8::MAX).expect("every key begins with a letter");
    Bytes::copy_from_slice(prefix)..[&prefix[..last], &[prefix[last] + 1]].concat().into()
}

/// The keys in which one of these hashes follows `prefix`.
pub(crate) fn with_hashes(prefix: &[u8], hashes: Hashes) -> Range<Bytes> {
    let at = |hash: u64| with_prefix(&[prefix, &hash.to_be_bytes()].concat());
    at(hashes.first).start..at(hashes.last).end
}

/// The keys of a table's items with these hashes.
#[must_use]
pub fn items(table: u64, hashes: Hashes) -> Range<Bytes> {
    with_hashes(&key(ITEM, table), hashes)
}

/// The keys of all ownership records, or of that of one table.
pub(crate) fn ownerships(only: Option<u64>) -> Range<Bytes> {
    with_prefix(&only.map_or(Bytes::from_static(&[OWNERSHIP]), |id| key(OWNERSHIP, id)))
}
