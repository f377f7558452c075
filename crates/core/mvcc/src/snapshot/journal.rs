//! Remembers which records without history have changed, so that a backup need not read the others.
//!
//! It costs nothing until a backup asks, and ends when it grows too large. It is not stored: after a restart, the first backup
//! that is older reads all these records.

use crate::layout::{Kind, PREFIX_BYTES};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_consensus::LogIndex;
use synod_storage::WriteBatch;

/// The memory of one journal: about 100,000 znodes or leases that change between two backups.
const JOURNAL_BYTES_MAX: usize = 16 << 20;

/// What an entry of the map takes besides its key, roughly.
const ENTRY_BYTES: usize = 96;

/// Whether the records of this kind are in the journal. Events say which versions are new, and offsets which batches are.
pub(super) fn is_journaled(kind: u8) -> bool {
    ![Kind::Version, Kind::Event, Kind::Undo, Kind::Batch, Kind::State]
        .map(|it| it as u8)
        .contains(&kind)
        && !super::SnapshotState::leaves_out(&[kind])
}

/// See the module's documentation.
pub(crate) struct Journal(Mutex<Content>);

struct Content {
    /// Every change after this entry is in `changed`.
    floor: LogIndex,
    /// The last entry that changed each record; `None` while no backup needs them.
    changed: Option<BTreeMap<Bytes, LogIndex>>,
    bytes: usize,
}

impl Journal {
    pub(crate) fn after(applied: LogIndex) -> Self {
        Self(Mutex::new(Content { floor: applied, changed: None, bytes: 0 }))
    }

    /// Notes the changes of an entry, before any reader can see them.
    pub(crate) fn note(&self, index: LogIndex, batch: &WriteBatch) {
        let keys =
            batch.changes.iter().map(|it| &it.0).chain(batch.coalesced.iter().map(|it| &it.0));
        let mut keys = keys.filter(|key| is_journaled(key[PREFIX_BYTES])).peekable();
        if keys.peek().is_none() {
            return;
        }
        let Content { floor, changed, bytes } = &mut *self.lock();
        if let Some(changed) = changed {
            let added = keys.filter(|key| changed.insert((*key).clone(), index).is_none());
            *bytes += added.map(|key| key.len() + ENTRY_BYTES).sum::<usize>();
        }
        if changed.is_none() || *bytes > JOURNAL_BYTES_MAX {
            (*floor, *changed, *bytes) = (index, None, 0);
        }
    }

    /// The keys of the records that have changed after an entry, ascending; `None` if that is not known. Forgets older changes.
    pub(super) fn changed_after(&self, applied: Option<LogIndex>) -> Option<Vec<Bytes>> {
        let Content { floor, changed, bytes } = &mut *self.lock();
        let changed = changed.get_or_insert_default();
        *floor = applied.filter(|applied| applied >= floor)?;
        changed.retain(|_, index| index > floor);
        *bytes = changed.keys().map(|key| key.len() + ENTRY_BYTES).sum();
        Some(changed.keys().cloned().collect())
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock()
    }
}
