//! Reads the tree at one sequence number.

use super::super::{EngineError, KEY_BYTES_MAX, KeyBounds, Scan, View, is_empty_range};
use super::Sequence;
use super::damage::Diagnosis;
use super::tables::{Between, Tables};
use bytes::Bytes;
use lsm_tree::{InternalValue, Memtable};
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

    fn range(&self, bounds: KeyBounds) -> impl DoubleEndedIterator<Item = Item> + '_ {
        let bounds = (storable_start(bounds.0), storable_end(bounds.1));
        let between = (!is_empty_range(&bounds)).then(|| between(bounds));
        let items = between.map(|between| {
            self.tables.range(between.clone(), self.sequence).map(move |found| match found {
                Ok(InternalValue { key, value }) => Ok((key.user_key.into(), value.into())),
                Err(error) => Err(self.failed(&error, &between)),
            })
        });
        items.into_iter().flatten()
    }

    fn failed(&self, error: &lsm_tree::Error, between: &Between) -> EngineError {
        self.diagnosis.of_read("reading", error, &self.tables.files_within(between))
    }
}

impl View for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        // A range passes all values that the key has had since the last flush. This finds the newest one at once.
        let found = match self.memtable.get(key, self.sequence) {
            Some(found) => Some(found),
            None => {
                let found = self.tables.find(key, self.sequence);
                let only = || Bound::Included(key.into());
                found.map_err(|error| self.failed(&error, &(only(), only())))?
            }
        };
        let found = found.filter(|found| !found.is_tombstone());
        Ok(found.map(|found| Bytes::from(found.value)))
    }

    fn scan(&self, bounds: KeyBounds) -> Scan<'_> {
        Box::new(self.range(bounds))
    }

    fn scan_back(&self, bounds: KeyBounds) -> Scan<'_> {
        Box::new(self.range(bounds).rev())
    }
}

/// The next result of a scan.
type Item = Result<(Bytes, Bytes), EngineError>;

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
