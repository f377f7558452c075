//! Reads the tree at one sequence number.

use super::super::{EngineError, KEY_BYTES_MAX, KeyBounds, KeyScan, Scan, View, is_empty_range};
use super::Sequence;
use super::blobs::Pointer;
use super::damage::Diagnosis;
use super::memtable::{Direction, Memtable};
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
    diagnosis: Arc<Diagnosis>,
    /// Goes after the tables, whose files may be deleted with them: until then, no other engine may use the directory.
    _is_there: Arc<()>,
}

impl LsmView {
    pub(super) fn new(
        sequence: Sequence,
        memtable: Arc<Memtable>,
        tables: Tables,
        diagnosis: Arc<Diagnosis>,
        is_there: Arc<()>,
    ) -> Self {
        Self { sequence, memtable, tables, diagnosis, _is_there: is_there }
    }

    fn range(&self, bounds: KeyBounds, direction: Direction, reads_blobs: bool) -> Scan<'_> {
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
            Ok(found) if reads_blobs => self.key_and_value(found),
            Ok(found) => Ok((found.key.user_key.into(), Bytes::new())),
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

    fn scan(&self, bounds: KeyBounds) -> Scan<'_> {
        self.range(bounds, Direction::Ascending, true)
    }

    fn scan_back(&self, bounds: KeyBounds) -> Scan<'_> {
        self.range(bounds, Direction::Descending, true)
    }

    fn scan_keys(&self, bounds: KeyBounds) -> KeyScan<'_> {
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
