//! Sees every item of a merge. It paces the merge, relocates large values, and ends the merge early when the engine closes or
//! the disk is nearly full.

use super::blobs::sync_names;
use super::damage::Diagnosis;
use super::merge::TABLE_BYTES;
use super::pacing::Pacing;
use super::relocation::Relocation;
use crate::Space;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// A merge measures the disk again after it has written this many bytes: far less than [`Space::floor_bytes`].
const BYTES_PER_SPACE_CHECK: usize = 256 << 10;

/// The size of the tree's data blocks, in bytes. A table's index has one key for each.
const BLOCK_BYTES: usize = 4 << 10;

/// What the engine shares with the filter of its merge. An engine runs one merge at a time.
pub(super) struct MergeControl {
    directory: PathBuf,
    space: fn(&Path) -> io::Result<Space>,
    unflushed_bytes: Arc<AtomicU64>,
    is_interrupted: AtomicBool,
    /// Whether the filter has ended the merge for lack of room.
    pub(super) ran_out_of_space: AtomicBool,
    relocation: Mutex<Option<Relocation>>,
}

impl MergeControl {
    pub(super) fn new(
        directory: &Path,
        space: fn(&Path) -> io::Result<Space>,
        pacing: &Pacing,
    ) -> Self {
        let (is_interrupted, ran_out_of_space, relocation) = Default::default();
        let (directory, unflushed_bytes) =
            (directory.to_owned(), Arc::clone(&pacing.unflushed_bytes));
        Self { directory, space, unflushed_bytes, is_interrupted, ran_out_of_space, relocation }
    }

    /// Lets the merge in progress and all later ones fail. The tree deletes their files when it is opened again.
    pub(super) fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    /// How many bytes a merge may write. Not every file system tells its free space.
    pub(super) fn space_bytes(&self) -> u64 {
        let spare = (self.space)(&self.directory).map_or(u64::MAX, Space::spare_bytes);
        spare.saturating_sub(self.unflushed_bytes.load(Ordering::Relaxed))
    }

    /// What the next merge relocates.
    pub(super) fn relocation(&self) -> MutexGuard<'_, Option<Relocation>> {
        self.relocation.lock()
    }
}

/// Gives each merge its filter.
pub(super) struct MergeFilters {
    pub(super) control: Arc<MergeControl>,
    pub(super) diagnosis: Arc<Diagnosis>,
    pub(super) pacing: Pacing,
    /// The engine's directory, if it has blob files.
    pub(super) with_blobs: Option<PathBuf>,
}

/// The tree asks for this. A merge that panics stops the engine, so nothing uses what it has left.
impl RefUnwindSafe for MergeFilters {}

impl Factory for MergeFilters {
    fn name(&self) -> &'static str {
        "pace, relocate and interrupt"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(MergeFilter {
            control: Arc::clone(&self.control),
            diagnosis: Arc::clone(&self.diagnosis),
            pace: self.pacing.of_merge(),
            with_blobs: self.with_blobs.clone(),
            relocation: self.control.relocation().take(),
            unchecked_bytes: 0,
            index: IndexSize::default(),
        })
    }
}

struct MergeFilter<P> {
    control: Arc<MergeControl>,
    diagnosis: Arc<Diagnosis>,
    pace: P,
    with_blobs: Option<PathBuf>,
    relocation: Option<Relocation>,
    /// What was written since the disk was measured.
    unchecked_bytes: usize,
    index: IndexSize,
}

/// Estimates the index of the table that a merge is writing. The tree writes it at once when the table ends, and with long keys it is
/// as large as the data.
#[derive(Default)]
struct IndexSize {
    data_bytes: u64,
    index_bytes: u64,
}

impl IndexSize {
    fn add(&mut self, key_bytes: usize, item_bytes: usize) {
        self.data_bytes += item_bytes as u64;
        self.index_bytes += (key_bytes * item_bytes.min(BLOCK_BYTES)).div_ceil(BLOCK_BYTES) as u64;
    }

    fn of_one_table(&self) -> u64 {
        self.index_bytes / (self.data_bytes / TABLE_BYTES).max(1)
    }
}

impl<P> MergeFilter<P> {
    /// The verdict on an item, and the length of the value that the merge writes for it.
    fn judge(&self, item: &ItemAccessor<'_>) -> lsm_tree::Result<(Verdict, usize)> {
        if !item.is_indirection() {
            return Ok((Verdict::Keep, item.value()?.len()));
        }
        let source = self.relocation.as_ref().map(|it| it.source_of(item.key())).transpose()?;
        let Some(path) = source.flatten() else { return Ok((Verdict::Keep, 0)) };
        let value = item.value().inspect_err(|error| drop(self.diagnosis.of_blob(error, &path)))?;
        let bytes = value.len();
        Ok((Verdict::ReplaceValue(value), bytes))
    }

    fn has_space_for(&mut self, bytes: usize) -> bool {
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes < BYTES_PER_SPACE_CHECK {
            return true;
        }
        let needed_bytes =
            std::mem::take(&mut self.unchecked_bytes) as u64 + self.index.of_one_table();
        self.control.space_bytes() >= needed_bytes
    }
}

impl<P: FnMut(usize) + Send> CompactionFilter for MergeFilter<P> {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if self.control.is_interrupted() {
            return Err(lsm_tree::Error::Unrecoverable);
        }
        let (verdict, value_bytes) = self.judge(&item)?;
        let bytes = item.key().len() + value_bytes;
        self.index.add(item.key().len(), bytes);
        if !self.has_space_for(bytes) {
            self.control.ran_out_of_space.store(true, Ordering::Relaxed);
            return Err(lsm_tree::Error::Unrecoverable);
        }
        (self.pace)(bytes);
        Ok(verdict)
    }

    /// The tree calls this after the last item, before it refers to the new files. Only a panic keeps it from doing so.
    fn finish(self: Box<Self>) {
        if let Some(Err(error)) = self.with_blobs.as_deref().map(sync_names) {
            panic!("cannot sync the directory of blob files: {error}");
        }
    }
}
