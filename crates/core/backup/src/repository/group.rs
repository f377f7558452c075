//! Saves the delta of one group.
//!
//! Consecutive batches of a partition form a *span*, which is stored like an object. Its record in the index has the key of its last
//! batch, and its first offset.

use super::PointWriter;
use super::chunks::Folder;
use super::index::IndexSink;
use super::point::{Groups, Kind};
use super::runs::{Overlay, RunWriter, Table};
use super::uploads::Uploads;
use crate::boundary::ends_chunk;
use crate::files_part::Packer;
use crate::{BackupError, FileRecord, Source};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::{DeltaPiece, DeltaRequest, Inventory, RecordChange, SavedBatches, Section};
use synod_partitions::PartitionId;

/// A span ends at this size. It stays in the backups until retention has deleted its last batch.
const SPAN_BYTES_MAX: usize = 4 << 20;

const NO_BATCH: DecodeError = DecodeError::Invalid("the record of a batch");

/// The offsets whose batches each partition needs.
pub(super) struct Needed(pub(super) BTreeMap<PartitionId, Range<i64>>);

impl Needed {
    pub(super) fn of(
        folder: &Arc<Folder>,
        groups: &Groups,
        group: u64,
    ) -> Result<Self, BackupError> {
        let mut records = Overlay::of(folder, groups.runs((group, Kind::Records)))?;
        records.seek(SavedBatches::PARTITIONS)?;
        let partitions = records.map_while(|it| {
            it.map(|(key, value)| SavedBatches::needed_by(&key, value)).transpose()
        });
        partitions.collect::<Result<_, _>>().map(Self)
    }

    /// Whether the batch or span with this key is needed.
    pub(super) fn has(&self, key: &[u8]) -> bool {
        SavedBatches::offsets_in(key)
            .is_some_and(|(id, offsets)| self.0.get(&id).is_some_and(|it| offsets.end > it.start))
    }
}

pub(super) fn add_span(saved: &mut SavedBatches, span: &FileRecord) -> Result<(), DecodeError> {
    let (id, last) = SavedBatches::offsets_in(&span.key).ok_or(NO_BATCH)?;
    saved.add(id, Reader::new(span.metadata.clone()).signed()?..last.end);
    Ok(())
}

/// Collects batches into spans.
#[derive(Default)]
struct Spans {
    packer: Packer,
    saved: SavedBatches,
    /// The partition, the offsets and the last key of `content`.
    open: Option<(PartitionId, Range<i64>, Bytes)>,
    content: Writer,
    /// Whether the keys of batches decide where chunks end. Points that read all batches then share the chunks that are equal.
    cuts_by_keys: bool,
}

impl Spans {
    fn add(
        &mut self,
        sink: &mut IndexSink<'_>,
        (key, value): RecordChange,
    ) -> Result<(), BackupError> {
        let ((id, mut offsets), value) =
            SavedBatches::offsets_in(&key).zip(value).ok_or(NO_BATCH)?;
        match &self.open {
            Some((open, before, _))
                if (*open, before.end) == (id, offsets.start)
                    && self.content.len() < SPAN_BYTES_MAX =>
            {
                offsets.start = before.start
            }
            _ => self.end(sink)?,
        }
        self.content.bytes(&key).bytes(&value);
        let batch_bytes = (key.len() + value.len()) as u64;
        let is_boundary = self.cuts_by_keys && ends_chunk(&key, batch_bytes, 0);
        self.open = Some((id, offsets, key));
        if is_boundary {
            self.end(sink)?;
            self.packer.flush(sink)?;
        }
        Ok(())
    }

    fn end(&mut self, sink: &mut IndexSink<'_>) -> Result<(), BackupError> {
        let Some((id, offsets, key)) = self.open.take() else { return Ok(()) };
        let mut first = Writer::new();
        first.signed(offsets.start);
        self.saved.add(id, offsets);
        self.packer.write(sink, take(&mut self.content).as_slice())?;
        // A copy, since the key would keep its whole piece in memory while it waits.
        self.packer.end_object(sink, (Bytes::copy_from_slice(&key), first.into_bytes()), [0; 16])
    }
}

/// The tables of a group, while its delta arrives.
struct Receiver {
    tables: BTreeMap<Kind, Table>,
    /// What `run` belongs to, and whether it replaces that table.
    section: (Kind, bool),
    run: RunWriter,
    spans: Spans,
    time_ms: u64,
}

impl Receiver {
    fn add(&mut self, uploads: &mut Uploads, change: RecordChange) -> Result<(), BackupError> {
        match self.section.0 {
            Kind::Batches => self.spans.add(&mut IndexSink(&mut self.run, uploads), change),
            _ => self.run.add(uploads, change.0, change.1.as_deref()),
        }
    }

    fn end_section(&mut self, uploads: &mut Uploads) -> Result<(), BackupError> {
        let mut sink = IndexSink(&mut self.run, uploads);
        self.spans.end(&mut sink)?;
        self.spans.packer.flush(&mut sink)?;
        let (run, (kind, is_whole)) = (take(&mut self.run).finish(uploads)?, self.section);
        if is_whole {
            self.tables.insert(kind, Table::of(run, self.time_ms));
            return Ok(());
        }
        self.tables.get_mut(&kind).ok_or(BackupError::OutOfOrder)?.add(run, uploads)
    }
}

impl PointWriter<'_> {
    /// Saves a group. `export` returns the encoded pieces of the delta that it is asked for.
    ///
    /// # Errors
    /// After [`BackupError::Source`], the point can go on without this group.
    pub fn group<I: Iterator<Item = Result<Bytes, String>>>(
        &mut self,
        group: u64,
        export: impl FnOnce(DeltaRequest) -> I,
    ) -> Result<Source, BackupError> {
        let (mut receiver, request) = self.prepare(group)?;
        let mut end = None;
        let mut inventory = Inventory::default();
        for piece in export(request) {
            let piece = piece.map_err(BackupError::Source)?;
            self.read_bytes += piece.len() as u64;
            let uploads = &mut self.chain.uploads;
            match DeltaPiece::decode(&piece)
                .map_err(|error| BackupError::Source(error.to_string()))?
            {
                DeltaPiece::Changes(changes) => {
                    changes.into_iter().try_for_each(|it| receiver.add(uploads, it))?
                }
                DeltaPiece::Begin { section, is_whole } => {
                    receiver.end_section(uploads)?;
                    let kind = match section {
                        Section::History => Kind::History,
                        Section::Records => Kind::Records,
                        Section::Batches => Kind::Batches,
                    };
                    receiver.section = (kind, is_whole);
                    if is_whole {
                        self.allow_reuse((group, kind))?;
                    }
                }
                DeltaPiece::Inventory(part) => inventory.merge(part),
                DeltaPiece::End(state) => end = Some(state),
            }
        }
        let state =
            end.ok_or_else(|| BackupError::Source("its replica sent only a part".to_owned()))?;
        receiver.end_section(&mut self.chain.uploads)?;
        self.groups
            .tables
            .extend(receiver.tables.into_iter().map(|(kind, table)| ((group, kind), table)));
        self.groups.states.insert(group, state);
        if let Some(inventories) = &mut self.inventories {
            inventories.insert(group, inventory);
        }
        self.batches.insert(group, receiver.spans.saved);
        Ok(Source { group, applied: state.applied().0, revision: state.revision().0 })
    }

    /// Decides which tables of the point before are continued.
    fn prepare(&mut self, group: u64) -> Result<(Receiver, DeltaRequest), BackupError> {
        let continues = !self.reread.contains(&group);
        let (index, saved) = match continues {
            true => self.earlier_batches(group)?,
            false => (Table::of(None, self.time_ms), SavedBatches::default()),
        };
        let (state, mut tables) = (
            self.chain.earlier.states.get(&group).copied(),
            BTreeMap::from([(Kind::Batches, index)]),
        );
        for kind in [Kind::History, Kind::Records] {
            let earlier =
                self.chain.earlier.tables.get(&(group, kind)).filter(|_| continues).cloned();
            tables.extend(
                earlier.filter(|it| !it.is_outgrown() && !self.renews(it)).map(|it| (kind, it)),
            );
        }
        let skipped_topics = self.groups.skipped_topics.get(&group);
        if skipped_topics != self.chain.earlier.skipped_topics.get(&group) {
            tables.remove(&Kind::Records);
        }
        let request = DeltaRequest {
            skipped_topics: skipped_topics.cloned().unwrap_or_default(),
            revision: tables.get(&Kind::History).and(state).map(|it| it.revision()),
            applied: tables.get(&Kind::Records).and(state).map(|it| it.applied()),
            batches: saved.clone(),
            takes_inventory: self.inventories.is_some(),
        };
        let cuts_by_keys = self.chain.uploads.folder.place.store().is_none();
        let spans = Spans { saved, cuts_by_keys, ..Spans::default() };
        Ok((
            Receiver {
                tables,
                section: (Kind::Batches, false),
                run: RunWriter::default(),
                spans,
                time_ms: self.time_ms,
            },
            request,
        ))
    }

    /// The index of the spans that this point takes from the one before, and their offsets.
    fn earlier_batches(&mut self, group: u64) -> Result<(Table, SavedBatches), BackupError> {
        let (folder, mut saved) = (Arc::clone(&self.chain.uploads.folder), SavedBatches::default());
        let earlier = self.chain.earlier.tables.get(&(group, Kind::Batches));
        let Some(table) = earlier.filter(|it| !it.runs.is_empty()).cloned() else {
            return Ok((Table::of(None, self.time_ms), saved));
        };
        if self.damaged.is_empty() && !self.renews(&table) {
            match self.chain.batches.get(&group) {
                Some(known) => saved.clone_from(known),
                None => Overlay::of(&folder, &table.runs)?
                    .index()
                    .try_for_each(|span| Ok::<_, BackupError>(add_span(&mut saved, &span?)?))?,
            }
            return Ok((table, saved));
        }
        let has_partitions = self.chain.earlier.tables.contains_key(&(group, Kind::Records));
        let needed =
            has_partitions.then(|| Needed::of(&folder, &self.chain.earlier, group)).transpose()?;
        let is_expired = |span: &FileRecord| needed.as_ref().is_some_and(|it| !it.has(&span.key));
        let spans = || {
            Overlay::of(&folder, &table.runs)
                .map(|it| it.index().filter(|span| !span.as_ref().is_ok_and(is_expired)))
        };
        let (sparse, mut run) = (self.sparse_chunks(spans()?)?, RunWriter::default());
        self.allow_reuse((group, Kind::Batches))?;
        for span in spans()? {
            let span = span?;
            if !span.uses(&sparse) && !span.uses(&self.damaged) {
                add_span(&mut saved, &span)?;
                run.add(&mut self.chain.uploads, span.key.clone(), Some(&span.encode()))?;
            }
        }
        Ok((Table::of(run.finish(&mut self.chain.uploads)?, self.time_ms), saved))
    }
}
