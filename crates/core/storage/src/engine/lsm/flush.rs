//! Flushes: the memtable becomes extents and tables, and the tree takes them in one change of its files.

use super::super::{Direction, EngineError, KeyBounds};
use super::extents::{Change, Discards, Freed, Pin, Sealer};
use super::memtable::{Entry, Memtable};
use super::rewrite::RECLAIMED_BYTES_MIN;
use super::tables::Tables;
use super::view::LsmView;
use super::{SUPERSEDED, Sequence, Shared, blobs};
use bytes::Bytes;
use lsm_tree::{AbstractTree, InternalValue, ValueType};
use parking_lot::MutexGuard;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The conversion frees the old copies after this many bytes, or after a quarter of the tree. That rewrites its tables.
const CONVERTED_BYTES_PER_REWRITE: u64 = 256 << 20;

/// It pauses unless the disk has this much to spare beyond that: more than the reserves at which a node refuses data.
const CONVERSION_SPACE_BYTES: u64 = 4 << 30;

/// A waiting discard counts as so many unflushed bytes, so that the host asks for a flush.
const DISCARD_BYTES: u64 = 128;

/// What a rotation hands to its flush.
pub(super) struct Rotated {
    /// `None` if it was empty.
    pub(super) memtable: Option<Arc<Memtable>>,
    /// The size of all that is not flushed.
    covered_bytes: u64,
    /// Two numbers between those of the sealed memtable and of the next one, for the changes that extents bring.
    sequences: [Sequence; 2],
}

fn entries(memtable: Option<&Memtable>) -> impl Iterator<Item = Entry> {
    memtable.into_iter().flat_map(|it| {
        it.scan((Bound::Unbounded, Bound::Unbounded), Sequence::MAX, Direction::Ascending)
    })
}

impl Shared {
    pub(super) fn flush(&self) -> Result<(), EngineError> {
        self.flush_and_convert(false).map(|_| ())
    }

    /// Returns the size of the extents that the conversion has written.
    fn flush_and_convert(&self, converts: bool) -> Result<u64, EngineError> {
        let _flushing = self.tree.get_flush_lock();
        // After a flush that has failed, this one would make later batches durable without those before them.
        self.check_running()?;
        // Before the rotation: the writes that have made them garbage must become durable with them.
        let discards = self.discards().take();
        let Rotated { memtable, covered_bytes, sequences } = self.rotate_memtable();
        let (memtable, mut sealer, mut pace) =
            (memtable.as_deref(), self.sealer(), self.pacing.of_flush());
        let flushed = (|| {
            let files = self.view_of_files();
            let mut sealing =
                sealer.begin((&self.segments, &files), self.merges.space_bytes(), &mut pace);
            for left in sealing.discard(discards)? {
                self.discard((Bound::Included(left.start), Bound::Excluded(left.end)));
            }
            if self.may_seal.load(Ordering::Relaxed) {
                sealing.seal(entries(memtable).map(|it| (it.key, it.value)))?;
            }
            let changes = sealing.finish()?;
            self.write_tables(memtable, changes, sequences[0], &mut pace)?;
            self.pacing.unflushed_bytes.fetch_sub(covered_bytes, Ordering::Relaxed);
            if !converts {
                return Ok(0);
            }
            let files = self.view_of_files();
            let mut sealing =
                sealer.begin((&self.segments, &files), self.merges.space_bytes(), &mut pace);
            sealing.convert()?;
            let (bytes, changes) = (sealing.written_bytes, sealing.finish()?);
            self.write_tables(None, changes, sequences[1], &mut pace).map(|()| bytes)
        })();
        let converted_bytes = self.stop_on_error(flushed)?;
        // A merge can take minutes, and each flush leaves a memtable.
        self.drop_replaced();
        self.segments.free_unused();
        Ok(converted_bytes)
    }

    /// Adds tables with the newest change of each key of a sealed memtable and with `changes` to the tree, and lets new views read them.
    fn write_tables(
        &self,
        memtable: Option<&Memtable>,
        (changes, freed): (BTreeMap<Bytes, Change>, Option<Freed>),
        sequence: Sequence,
        pace: &mut dyn FnMut(usize),
    ) -> Result<(), EngineError> {
        let pin = || Pin { segments: Arc::clone(&self.segments), token: Arc::default() };
        if self.segments.are_used() {
            // A merge may show the new tables to views at any time.
            self.lock_writer_at_once().extents.get_or_insert_with(pin);
        }
        if memtable.is_some() || !changes.is_empty() {
            let (mut written, mut changes) =
                (entries(memtable).peekable(), changes.into_iter().peekable());
            let merged = std::iter::from_fn(|| {
                let Some((key, change)) =
                    changes.next_if(|(key, _)| written.peek().is_none_or(|it| *key <= it.key))
                else {
                    return written.next().map(Some);
                };
                written.next_if(|it| it.key == key);
                Some(match change {
                    Change::Skip => None,
                    Change::Remove => Some(Entry { key, value: None, sequence }),
                    Change::Put(value) => Some(Entry { key, value: Some(value), sequence }),
                })
            });
            let registered = self.register(merged.flatten(), pace);
            registered.map_err(|error| self.diagnosis.describe("flushing", &error, None))?;
            self.count_unmerged_runs();
        }
        let mut writer = self.replace_tables(|_| None);
        if let Some(freed) = freed {
            let earlier = writer.extents.replace(pin());
            self.segments
                .free_after(earlier.map(|it| Arc::downgrade(&it.token)).unwrap_or_default(), freed);
        }
        Ok(())
    }

    fn register(
        &self,
        entries: impl Iterator<Item = Entry>,
        pace: &mut dyn FnMut(usize),
    ) -> lsm_tree::Result<()> {
        let values = entries.map(|Entry { key, value, sequence }| {
            pace(key.len() + value.as_ref().map_or(0, Bytes::len));
            Ok(match value {
                Some(value) => {
                    InternalValue::from_components(key, value, sequence, ValueType::Value)
                }
                None => InternalValue::new_tombstone(key, sequence),
            })
        });
        let (tables, blob_files) = self.tree.flush_to_tables(values)?.unwrap_or_default();
        if blob_files.as_ref().is_some_and(|files| !files.is_empty()) {
            blobs::sync_names(&self.tree.tree_config().path)?;
        }
        self.tree.register_tables(&tables, blob_files.as_deref(), None, &[], SUPERSEDED)
    }

    pub(super) fn rotate_memtable(&self) -> Rotated {
        let _no_large_batch = self.wait_for_large_batch();
        let mut sequences = [0; 2];
        let writer = self.replace_tables(|writer| {
            self.write_coalesced(writer);
            sequences = [self.next.next(), self.next.next()];
            writer.visible = sequences[1] + 1;
            (!writer.memtable.is_empty()).then(|| std::mem::take(&mut writer.memtable))
        });
        Rotated {
            memtable: writer.tables.sealed().cloned(),
            covered_bytes: self.pacing.unflushed_bytes.load(Ordering::Relaxed),
            sequences,
        }
    }

    /// The tree's files alone, with the records of extents as ordinary keys.
    fn view_of_files(&self) -> LsmView {
        LsmView::of_files(Tables::of(&self.tree), Arc::clone(&self.diagnosis))
    }

    pub(super) fn sealer(&self) -> MutexGuard<'_, Sealer> {
        self.sealer.lock()
    }

    fn discards(&self) -> MutexGuard<'_, Discards> {
        self.discards.lock()
    }

    /// See [`crate::Engine::discard`]. A flush under way may be writing the first extents.
    pub(super) fn discard(&self, bounds: KeyBounds) {
        if (self.may_seal.load(Ordering::Relaxed) || self.segments.are_used())
            && self.discards().add(bounds)
        {
            self.pacing.unflushed_bytes.fetch_add(DISCARD_BYTES, Ordering::Relaxed);
        }
    }

    /// Flushes until no discard waits.
    pub(super) fn flush_discards(&self) -> Result<(), EngineError> {
        self.flush()?;
        while !self.discards().is_empty() && !self.merges.is_interrupted() {
            self.flush()?;
        }
        Ok(())
    }

    /// See [`crate::Engine::discard_end`].
    pub(super) fn discard_end(&self, bounds: KeyBounds) -> Result<(), EngineError> {
        self.flush_discards()?;
        // No flush may discard the extent before it has the keys that stay, and none may see those without the discard.
        let no_flush = self.tree.get_flush_lock();
        self.write(self.segments.unseal_below(&self.view_of_files(), &bounds)?);
        self.discard(bounds);
        drop(no_flush);
        self.flush_discards()
    }

    /// Whether the conversion of long tails to extents may have work, and can do it.
    pub(super) fn may_convert(&self) -> bool {
        self.may_seal.load(Ordering::Relaxed)
            && !self.is_converted.load(Ordering::Relaxed)
            && self.merges.space_bytes() >= CONVERSION_SPACE_BYTES + self.bytes_per_rewrite()
    }

    fn bytes_per_rewrite(&self) -> u64 {
        CONVERTED_BYTES_PER_REWRITE.max(self.tree_bytes.load(Ordering::Relaxed) / 4)
    }

    /// Takes a step of the conversion. `copied_bytes` are in extents, and perhaps still in the tree's files.
    pub(super) fn convert(&self, copied_bytes: &mut u64) -> Result<(), EngineError> {
        let has_more = self.sealer().has_unconverted(&self.view_of_files())?;
        if has_more {
            *copied_bytes += self.flush_and_convert(true)?;
        }
        if *copied_bytes >= if has_more { self.bytes_per_rewrite() } else { RECLAIMED_BYTES_MIN } {
            *copied_bytes = 0;
            self.reclaim(u64::MAX)?;
        }
        self.is_converted.store(!has_more, Ordering::Relaxed);
        Ok(())
    }
}
