//! Reads the tree at one sequence number.

use super::super::{
    Direction, EngineError, KEY_BYTES_MAX, KeyBounds, KeyScan, Scan, ScanWithRemoved, View,
    is_empty_range, without_removed,
};
use super::Sequence;
use super::blobs::Pointer;
use super::damage::Diagnosis;
use super::extents::{self, Pin};
use super::memtable::Memtable;
use super::overlay::overlay;
use super::tables::{Between, Tables};
use bytes::Bytes;
use lsm_tree::{Error, InternalValue, ValueType};
use std::ops::Bound;
use std::sync::Arc;

/// A snapshot of the on-disk engine.
pub(super) struct LsmView {
    sequence: Sequence,
    /// The newest of the tables.
    memtable: Arc<Memtable>,
    tables: Tables,
    /// `None` if the tables refer to no extents.
    extents: Option<Pin>,
    diagnosis: Arc<Diagnosis>,
    /// Goes after the tables, whose files may be deleted with them: until then, no other engine may use the directory.
    _is_there: Arc<()>,
}

impl LsmView {
    pub(super) fn new(
        sequence: Sequence,
        memtable: Arc<Memtable>,
        (tables, extents): (Tables, Option<Pin>),
        diagnosis: Arc<Diagnosis>,
        is_there: Arc<()>,
    ) -> Self {
        Self { sequence, memtable, tables, extents, diagnosis, _is_there: is_there }
    }

    /// Reads only these files, and shows the records of extents instead of their keys.
    pub(super) fn of_files(tables: Tables, diagnosis: Arc<Diagnosis>) -> Self {
        Self::new(Sequence::MAX, Arc::default(), (tables, None), diagnosis, Arc::default())
    }

    /// See [`Pin::verify_after`].
    pub(super) fn verify_extent_after(&self, key: Bytes) -> Option<(Bytes, u64)> {
        self.extents
            .as_ref()?
            .verify_after(|bounds| self.range(bounds, Direction::Ascending, true), key)
    }

    fn extents_within(&self, bounds: &KeyBounds) -> Option<&Pin> {
        self.extents.as_ref().filter(|_| extents::may_have(bounds))
    }

    fn ascending(&self, bounds: KeyBounds, reads_values: bool) -> Scan<'_> {
        let tree = |bounds, reads_values| self.range(bounds, Direction::Ascending, reads_values);
        match self.extents_within(&bounds) {
            Some(extents) => extents.scan(tree, bounds, reads_values),
            None => tree(bounds, reads_values),
        }
    }

    fn range(&self, bounds: KeyBounds, direction: Direction, reads_blobs: bool) -> Scan<'_> {
        without_removed(self.range_with_removed(bounds, direction, reads_blobs))
    }

    /// Tombstones stay in each layer. A layer that left them out would step over all that precede its first key, even if the
    /// caller only wants a key of another layer.
    fn range_with_removed(
        &self,
        bounds: KeyBounds,
        direction: Direction,
        reads_blobs: bool,
    ) -> ScanWithRemoved<'_> {
        let bounds = (storable_start(bounds.0), storable_end(bounds.1));
        if is_empty_range(&bounds) {
            return Box::new(std::iter::empty());
        }
        let between = between(bounds.clone());
        let mut files = self.tables.range(between.clone(), self.sequence);
        let files = std::iter::from_fn(move || match direction {
            Direction::Ascending => files.next(),
            Direction::Descending => files.next_back(),
        });
        let files = files.map(move |found| match found {
            Ok(found) if found.is_tombstone() => Ok((found.key.user_key.into(), None)),
            Ok(found) if reads_blobs => {
                self.key_and_value(found).map(|(key, value)| (key, Some(value)))
            }
            Ok(found) => Ok((found.key.user_key.into(), Some(Bytes::new()))),
            Err(error) => Err(self.failed(&error, &between)),
        });
        let active = self.memtable.scan(bounds.clone(), self.sequence, direction);
        match self.tables.sealed() {
            None => Box::new(overlay(active, files, direction)),
            Some(sealed) => {
                let older =
                    overlay(sealed.scan(bounds, self.sequence, direction), files, direction);
                Box::new(overlay(active, older, direction))
            }
        }
    }

    /// Reads the value from its blob file, if it is in one.
    fn key_and_value(&self, found: InternalValue) -> Result<(Bytes, Bytes), EngineError> {
        let (key, value) = (Bytes::from(found.key.user_key), Bytes::from(found.value));
        if found.key.value_type != ValueType::Indirection {
            return Ok((key, value));
        }
        let place =
            Pointer::decode(value).and_then(|it| Some((it, self.tables.blob_file(it.file)?)));
        let Some((pointer, path)) = place else {
            return Err(self.diagnosis.of_pointer());
        };
        let value = pointer.read(&path, &key);
        Ok((key, value.map_err(|error| self.diagnosis.of_blob(&error.into(), &path))?))
    }

    fn failed(&self, error: &Error, between: &Between) -> EngineError {
        self.diagnosis.of_read("reading", error, &self.tables.files_within(between))
    }
}

impl View for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        if self.extents.is_some() && extents::series_of(key).is_some() {
            let only = Bound::Included(Bytes::copy_from_slice(key));
            return Ok(self.scan((only.clone(), only)).next().transpose()?.map(|(_, value)| value));
        }
        let mut memtables = std::iter::once(&self.memtable).chain(self.tables.sealed());
        if let Some(value) = memtables.find_map(|memtable| memtable.get(key, self.sequence)) {
            return Ok(value);
        }
        let only = || Bound::Included(key.into());
        let found = self.tables.find(key, self.sequence);
        let found = found.map_err(|error| self.failed(&error, &(only(), only())))?;
        let found = found.filter(|found| !found.is_tombstone());
        found.map(|found| Ok(self.key_and_value(found)?.1)).transpose()
    }

    fn scan_with_removed(&self, bounds: KeyBounds, direction: Direction) -> ScanWithRemoved<'_> {
        if self.extents_within(&bounds).is_none() {
            return self.range_with_removed(bounds, direction, true);
        }
        // A key with a tombstone in the tree may exist in an extent.
        let scan = match direction {
            Direction::Ascending => self.scan(bounds),
            Direction::Descending => self.scan_back(bounds),
        };
        Box::new(scan.map(|found| found.map(|(key, value)| (key, Some(value)))))
    }

    fn scan(&self, bounds: KeyBounds) -> Scan<'_> {
        self.ascending(bounds, true)
    }

    fn scan_back(&self, bounds: KeyBounds) -> Scan<'_> {
        // Series are meant to be read ascending, so this one reads all first.
        if self.extents_within(&bounds).is_some() {
            return Box::new(Vec::from_iter(self.scan(bounds)).into_iter().rev());
        }
        self.range(bounds, Direction::Descending, true)
    }

    fn scan_keys(&self, bounds: KeyBounds) -> KeyScan<'_> {
        Box::new(self.ascending(bounds, false).map(|found| Ok(found?.0)))
    }

    fn scan_removable_keys(&self, bounds: KeyBounds) -> KeyScan<'_> {
        Box::new(self.range(bounds, Direction::Ascending, false).map(|found| Ok(found?.0)))
    }
}

fn between((start, end): KeyBounds) -> Between {
    (start.map(Into::into), end.map(Into::into))
}

/// Shortens a start bound that is too long for a key, since the tree refuses it. No key lies
/// between the bound and its longest storable prefix, so the range starts after that prefix.
fn storable_start(bound: Bound<Bytes>) -> Bound<Bytes> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
            Bound::Excluded(key.slice(..KEY_BYTES_MAX))
        }
        other => other,
    }
}

/// Like [`storable_start`], for an end bound: the range ends with the longest storable prefix.
fn storable_end(bound: Bound<Bytes>) -> Bound<Bytes> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
            Bound::Included(key.slice(..KEY_BYTES_MAX))
        }
        other => other,
    }
}
