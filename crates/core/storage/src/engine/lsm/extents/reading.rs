//! Reads extents together with the tails of their series.

use super::Segments;
use super::format::{EXTENT, Extent, Item, OWN, behind, invalid, own_key, path_of, series_of};
use crate::{DiskFile, EngineError, KeyBounds, Scan};
use bytes::Bytes;
use std::cmp::Ordering;
use std::io;
use std::iter::once;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use synod_codec::checksum;

/// Small values are read so many bytes at a time.
const READ_BYTES: usize = 128 << 10;

/// What a view needs to read extents. Their space is not freed while it has the token.
#[derive(Clone)]
pub(in super::super) struct Pin {
    pub(in super::super) segments: Arc<Segments>,
    pub(in super::super) token: Arc<()>,
}

/// Whether keys of a series may lie within `bounds`.
pub(in super::super) fn may_have(bounds: &KeyBounds) -> bool {
    let prefix = |bound: &Bound<Bytes>| key_of(bound)?.first_chunk::<16>().copied();
    prefix(&bounds.0).is_none_or(|start| Some(start) != prefix(&bounds.1) || start[8..] == OWN)
}

fn key_of(bound: &Bound<Bytes>) -> Option<&Bytes> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
    }
}

/// The entries of the extents that end within `bounds`, or later in the series of its end.
pub(super) fn entries_from((start, end): &KeyBounds) -> KeyBounds {
    let start = match start {
        Bound::Unbounded => Bound::Included(own_key(EXTENT, &[])),
        start => start.as_ref().map(|key| own_key(EXTENT, key)),
    };
    let end = key_of(end).map_or(&[][..], |key| series_of(key).unwrap_or(key));
    (start, Bound::Excluded(behind(&own_key(EXTENT, end))))
}

impl Pin {
    /// The keys within `bounds`, ascending. `tree` scans everything but extents.
    pub(in super::super) fn scan<'a>(
        &'a self,
        tree: impl Fn(KeyBounds, bool) -> Scan<'a> + 'a,
        (start, end): KeyBounds,
        reads_values: bool,
    ) -> Scan<'a> {
        let end = match key_of(&end) {
            Some(key) if key[..] < OWN[..] => end,
            _ => Bound::Excluded(Bytes::from_static(&OWN)),
        };
        let (mut entries, mut next) =
            (tree(entries_from(&(start.clone(), end.clone())), true), Some(start));
        // The tail is read piece by piece: it has a tombstone for each key that was sealed from the tree's files.
        let pieces = std::iter::from_fn(move || -> Option<Scan<'a>> {
            let (start, is_below_end) =
                (next.take()?, |key: &Bytes| (Bound::Unbounded, end.clone()).contains(key));
            let extent = match entries.next().map(|found| self.segments.extent(found)).transpose() {
                Ok(Some(extent)) if is_below_end(&extent.first) => extent,
                Ok(_) => return Some(tree((start, end.clone()), reads_values)),
                Err(error) => return Some(Box::new(once(Err(error)))),
            };
            next = is_below_end(&extent.last).then(|| Bound::Excluded(extent.last.clone()));
            let piece = (
                start,
                if next.is_some() { Bound::Included(extent.last.clone()) } else { end.clone() },
            );
            Some(Box::new(union(
                tree(piece.clone(), reads_values),
                self.segments.read(&extent, &piece, reads_values),
            )))
        });
        Box::new(pieces.flatten())
    }

    /// Verifies the first extent that ends after `key`. Returns its last key and its size; `None` if there is none.
    pub(in super::super) fn verify_after<'a>(
        &self,
        tree: impl Fn(KeyBounds) -> Scan<'a>,
        key: Bytes,
    ) -> Option<(Bytes, u64)> {
        let extent = self
            .segments
            .extent(tree(entries_from(&(Bound::Excluded(key), Bound::Unbounded))).next()?)
            .ok()?;
        // An error is noted as damage.
        self.segments
            .read(&extent, &(Bound::Unbounded, Bound::Unbounded), true)
            .take_while(Result::is_ok)
            .for_each(drop);
        Some((extent.last, extent.bytes))
    }
}

impl Segments {
    pub(super) fn extent(
        &self,
        entry: Result<(Bytes, Bytes), EngineError>,
    ) -> Result<Extent, EngineError> {
        let (key, value) = entry?;
        Extent::of_entry(&key, value).map_err(|error| self.unreadable(error, None))
    }

    /// The keys of an extent within `bounds`. Without `reads_values`, the values are empty.
    pub(super) fn read(&self, extent: &Extent, bounds: &KeyBounds, reads_values: bool) -> Scan<'_> {
        let segment = extent.segment;
        let failed = move |error| self.unreadable(error, Some(segment));
        let opened = self.disk.open(&path_of(segment)).and_then(|file| {
            Ok((extent.items(file.read_at(extent.offset, extent.index_bytes)?)?, file))
        });
        let (mut items, file) = match opened {
            Ok(opened) => opened,
            Err(error) => return Box::new(once(Err(failed(error)))),
        };
        items.retain(|it| bounds.contains(&it.key));
        let end = items.last().map_or(0, |it| it.offset + it.length as u64);
        let mut values = Values { file, end, ahead: Bytes::new() };
        Box::new(items.into_iter().map(move |item| {
            let value =
                if reads_values { values.next(&item).map_err(failed)? } else { Bytes::new() };
            Ok((item.key, value))
        }))
    }
}

/// Reads consecutive values of one extent.
struct Values {
    file: Arc<dyn DiskFile>,
    /// Of the last value that is wanted.
    end: u64,
    /// What was read beyond the last value so far.
    ahead: Bytes,
}

impl Values {
    fn next(&mut self, item: &Item) -> io::Result<Bytes> {
        if self.ahead.len() < item.length {
            // Several values of about one size would leave a rest, which is read again.
            let wanted =
                READ_BYTES.next_multiple_of(item.length).min((self.end - item.offset) as usize);
            self.ahead = Bytes::new();
            self.ahead = self.file.read_at(item.offset, wanted)?;
        }
        let value = self.ahead.split_to(item.length);
        if checksum(&value) == item.checksum {
            Ok(value)
        } else {
            Err(invalid("a checksum does not match"))
        }
    }
}

/// Merges two ascending scans. A key that both have is returned once.
fn union<'a>(
    one: Scan<'a>,
    other: Scan<'a>,
) -> impl Iterator<Item = Result<(Bytes, Bytes), EngineError>> + 'a {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || {
        let order = match (one.peek(), other.peek()) {
            (Some(Ok((one, _))), Some(Ok((other, _)))) => one.cmp(other),
            (None, _) | (_, Some(Err(_))) => Ordering::Greater,
            _ => Ordering::Less,
        };
        if order == Ordering::Equal {
            one.next();
        }
        if order == Ordering::Less { one.next() } else { other.next() }
    })
}
