//! Merges the scan of a memtable with the scan of everything older.

use super::super::Direction;
use super::memtable::Entries;
use bytes::Bytes;
use std::cmp::Ordering;

/// Returns the keys and values of both scans, which have the given direction; `None` is a tombstone. An entry of `newer` hides
/// the same key in `older`.
pub(super) fn overlay<E>(
    newer: Entries<'_>,
    older: impl Iterator<Item = Result<(Bytes, Option<Bytes>), E>>,
    direction: Direction,
) -> impl Iterator<Item = Result<(Bytes, Option<Bytes>), E>> {
    let (mut newer, mut older) = (newer.peekable(), older.peekable());
    std::iter::from_fn(move || {
        let order = match (newer.peek(), older.peek()) {
            (None, _) | (_, Some(Err(_))) => return older.next(),
            (Some(_), None) => Ordering::Less,
            (Some(entry), Some(Ok((key, _)))) => match direction {
                Direction::Ascending => entry.key.cmp(key),
                Direction::Descending => key.cmp(&entry.key),
            },
        };
        match order {
            Ordering::Greater => return older.next(),
            Ordering::Equal => drop(older.next()),
            Ordering::Less => {}
        }
        newer.next().map(|entry| Ok((entry.key, entry.value)))
    })
}
