//! Exports what a backup lacks of a state. Any replica can continue what another one has exported.
//!
//! # Invariants
//! - The saved records, overlaid with a delta, are the state without what [`SnapshotState::leaves_out`]. They may have more
//!   garbage, which a restored replica collects.
//! - Unless a section is sent whole, its cost grows with its changes.

mod codec;

use super::journal::is_journaled;
use super::{CHUNK_BYTES_MAX, Inventory, SnapshotState};
use crate::layout::{EventRecord, Kind, Layout, PREFIX_BYTES};
use crate::partitions::SavedBatches;
use crate::{Fatal, Reader, Revision};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::ops::Bound;
use synod_consensus::LogIndex;
use synod_partitions::TopicId;
use synod_storage::KeyBounds;

/// The memory for sorting the keys of new versions. More of them are sent in several ascending runs.
const SORTED_BYTES_MAX: usize = 8 << 20;

/// A key without the generation's prefix, and its value; `None` if the record is gone.
pub type RecordChange = (Bytes, Option<Bytes>);

/// What a backup has of a group. The default has nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeltaRequest {
    /// The revision up to which it has [`Section::History`].
    pub revision: Option<Revision>,
    /// The entry as of which it has [`Section::Records`].
    pub applied: Option<LogIndex>,
    /// What it has of [`Section::Batches`].
    pub batches: SavedBatches,
    /// Whether it wants the inventory of the whole state, too.
    pub takes_inventory: bool,
    /// The topics whose messages it leaves out, also from the inventory. If they change, it must ask for all records.
    pub skipped_topics: BTreeSet<TopicId>,
}

/// A part of a state whose changes are found in one way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Section {
    /// Versions and events.
    History = 1,
    /// Leases, znodes, partitions, and whatever else has no history.
    Records = 2,
    /// The appended batches of partitions. It is never sent whole.
    Batches = 3,
}

/// A message of a delta.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeltaPiece {
    /// The following changes are of this section, and ascend. A section can begin several times.
    Begin {
        /// The section.
        section: Section,
        /// Whether they replace all that the backup has of it.
        is_whole: bool,
    },
    /// The next changes.
    Changes(Vec<RecordChange>),
    /// A part of the state's inventory.
    Inventory(Inventory),
    /// The delta is complete.
    End(SnapshotState),
}

/// Collects changes into pieces.
struct Sender<'a, E> {
    state: &'a Reader,
    skipped_topics: &'a BTreeSet<TopicId>,
    send: &'a mut dyn FnMut(DeltaPiece) -> Result<(), E>,
    changes: Vec<RecordChange>,
    bytes: usize,
}

impl Reader {
    /// Passes on what a backup of an earlier state of this group lacks. Stops at the first error of `send`.
    ///
    /// # Panics
    /// If the reader shows only some keys.
    pub fn export_delta<E: From<Fatal>>(
        &self,
        request: &DeltaRequest,
        send: &mut dyn FnMut(DeltaPiece) -> Result<(), E>,
    ) -> Result<(), E> {
        assert!(self.check_all_shown().is_ok(), "only who may read everything may export it");
        let skipped_topics = &request.skipped_topics;
        let mut sender =
            Sender { state: self, skipped_topics, send, changes: Vec::new(), bytes: 0 };
        sender.records(request.applied.filter(|it| *it <= self.applied()))?;
        match request.revision.filter(|it| self.has_history_after(*it)) {
            Some(revision) => sender.history_after(revision)?,
            None => {
                sender.begin(Section::History, true)?;
                sender.scan(self.layout().all_of(Kind::Version))?;
                sender.scan(self.layout().all_of(Kind::Event))?;
            }
        }
        sender.begin(Section::Batches, false)?;
        for batches in request.batches.lacking(self.view(), self.layout(), skipped_topics)? {
            sender.scan(batches)?;
        }
        sender.flush()?;
        if request.takes_inventory {
            self.take_inventory(skipped_topics, &mut |part| {
                (sender.send)(DeltaPiece::Inventory(part))
            })?;
        }
        (sender.send)(DeltaPiece::End(SnapshotState::of(*self.state())))
    }

    /// The key of each event after a revision; `None` if that revision cannot be read.
    ///
    /// # Panics
    /// If the reader shows only some keys.
    #[must_use]
    pub fn keys_changed_after(
        &self,
        revision: Revision,
    ) -> Option<impl Iterator<Item = Result<Bytes, Fatal>>> {
        assert!(self.check_all_shown().is_ok(), "only who may read everything may export it");
        let events = self
            .has_history_after(revision)
            .then(|| self.view().scan(self.events_after(revision)))?;
        Some(events.map(|found| Ok(EventRecord::decode(found?.1)?.key)))
    }

    fn has_history_after(&self, revision: Revision) -> bool {
        (self.compact_revision()..=self.revision()).contains(&revision)
    }

    fn events_after(&self, revision: Revision) -> KeyBounds {
        let [start, end] = [revision, self.revision()].map(|it| self.layout().event(it.next(), 0));
        (Bound::Included(start), Bound::Excluded(end))
    }
}

impl<E: From<Fatal>> Sender<'_, E> {
    fn records(&mut self, applied: Option<LogIndex>) -> Result<(), E> {
        let (view, layout) = (self.state.view(), self.state.layout());
        let changed = self.state.remembered().journal.changed_after(applied);
        self.begin(Section::Records, changed.is_none())?;
        let Some(changed) = changed else {
            for kind in (0..Kind::Batch as u8).filter(|kind| is_journaled(*kind)) {
                let start = layout.with_prefix(&[kind]);
                let end = [&start[..PREFIX_BYTES], &[kind + 1]].concat();
                self.scan((Bound::Included(start), Bound::Excluded(end.into())))?;
            }
            return Ok(());
        };
        changed.iter().try_for_each(|key| self.add(key, view.get(key).map_err(Fatal::from)?))
    }

    fn history_after(&mut self, revision: Revision) -> Result<(), E> {
        let mut rest = self.state.events_after(revision);
        while let Some((versions, last)) = self.next_versions(rest.clone())? {
            self.begin(Section::History, false)?;
            for key in versions {
                let value = self.state.view().get(&key).map_err(Fatal::from)?;
                self.add(
                    &key,
                    Some(value.ok_or_else(|| Fatal::corrupt("an event has no version"))?),
                )?;
            }
            self.scan((rest.0, Bound::Included(last.clone())))?;
            rest.0 = Bound::Excluded(last);
        }
        Ok(())
    }

    /// The sorted keys of the versions that the first of these events have written, and the key of the last such event.
    fn next_versions(&self, events: KeyBounds) -> Result<Option<(Vec<Bytes>, Bytes)>, Fatal> {
        let (mut versions, mut bytes, mut last) = (Vec::new(), 0, None);
        for found in self.state.view().scan(events) {
            let (key, value) = found?;
            let version = self
                .state
                .layout()
                .version(&EventRecord::decode(value)?.key, Layout::split_event(&key)?.0);
            bytes += size_of_val(&version) + version.len();
            versions.push(version);
            last = Some(key);
            if bytes >= SORTED_BYTES_MAX {
                break;
            }
        }
        versions.sort_unstable();
        Ok(last.map(|last| (versions, last)))
    }

    fn begin(&mut self, section: Section, is_whole: bool) -> Result<(), E> {
        self.flush()?;
        (self.send)(DeltaPiece::Begin { section, is_whole })
    }

    fn scan(&mut self, bounds: KeyBounds) -> Result<(), E> {
        for found in self.state.view().scan(bounds) {
            let (key, value) = found.map_err(Fatal::from)?;
            self.add(&key, Some(value))?;
        }
        Ok(())
    }

    fn add(&mut self, key: &Bytes, value: Option<Bytes>) -> Result<(), E> {
        // Skipped records count, too, so that the receiver sees progress.
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        let change = (key.slice(PREFIX_BYTES..), value);
        self.changes.extend(SavedBatches::without_messages(change, self.skipped_topics)?);
        if self.bytes >= CHUNK_BYTES_MAX { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), E> {
        if std::mem::take(&mut self.bytes) == 0 {
            return Ok(());
        }
        (self.send)(DeltaPiece::Changes(std::mem::take(&mut self.changes)))
    }
}
