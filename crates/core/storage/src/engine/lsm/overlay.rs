//! Merges the scan of a memtable with the scan of everything older.

use super::memtable::{Direction, Entries};
use bytes::Bytes;
use std::cmp::Ordering;

/// Returns the keys and values of both scans, which have the given direction. An entry of `newer` hides the same key in
/// `older`, and a tombstone is left out itself.
pub(super) fn overlay<E>(
    newer: Entries<'_>,
    older: impl Iterator<Item = Result<(Bytes, Bytes), E>>,
    direction: Direction,
) -> impl Iterator<Item = Result<(Bytes, Bytes), E>> {
    let (mut newer, mut older) = (newer.peekable(), older.peekable());
    std::iter::from_fn(move || {
        loop {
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
            let entry = newer.next()?;
            if let Some(value) = entry.value {
                return Some(Ok((entry.key, value)));
            }
        }
    })
}
