//! The on-disk engine: one `lsm-tree` per node, without a write-ahead log.
//!
//! Every batch has a sequence number, and a view sees the batches below its own. A batch is written
//! and the memtable rotated under the same lock, so a flush always ends between two batches.
//! `large_batch.rs` has the same guarantees for batches that would hold this lock for long.
//!
//! Coalesced puts ([`WriteBatch::put_coalesced`]) are held back until a view is taken or the
//! memtable is rotated. A reader always finds the last value, and no reader could have seen the
//! ones before it.
//!
//! The tree syncs four times for each change of its files, under a lock that its own writes need;
//! on a busy disk, writes waited for 100 ms and more. The engine therefore has its own
//! memtable, and gives the tree only finished tables. Each view holds the tables that it reads. So the tree
//! keeps nothing for views, however old, and is told that superseded data has no readers.
//!
//! # Invariants
//!
//! - `visible` is greater than the number of every complete batch, and at most the number of the
//!   one being written.
//! - A table on disk holds nothing newer than any view that reads it.
//! - After an error every later write and flush fails.

mod blobs;
mod compaction;
mod damage;
mod extents;
mod flush;
mod large_batch;
mod memtable;
mod merge;
mod merge_filter;
mod notes;
mod overlay;
mod pacing;
mod relocation;
mod rewrite;
mod scrub;
mod tables;
mod verify;
mod view;
mod write_behind;

use super::{Engine, EngineError, KeyBounds, Rewritten, View, WriteBatch, check_batch};
use crate::private::create_directory;
use crate::{Disk, RealDisk, Space};
pub use blobs::BLOB_BYTES_MIN;
use bytes::Bytes;
use compaction::Compactor;
use damage::Diagnosis;
pub use damage::OpenEngineError;
use extents::{Discards, Pin, Sealer, Segments};
use large_batch::LARGE_BATCH_CHANGES;
use lsm_tree::config::{CompressionPolicy, PartitioningPolicy};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, SeqNo,
    SequenceNumberCounter,
};
use memtable::Memtable;
use merge_filter::{MergeControl, MergeFilters};
use pacing::Pacing;
use parking_lot::{Mutex, MutexGuard};
use scrub::Scrub;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use synod_consensus::GroupId;
use synod_pacer::Pacer;
use tables::Tables;
use view::LsmView;

/// Size limit of the block cache, in bytes.
pub const CACHE_BYTES_DEFAULT: u64 = 64 << 20;

/// The maximum number of files that the engine keeps open for reads. It opens others again for every
/// read.
pub const OPEN_FILES_DEFAULT: usize = 256;

/// How the blocks of new tables are compressed. An engine reads all kinds.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Compression {
    /// Not at all.
    #[default]
    None,
    /// With LZ4. Releases before cluster version 3 cannot read such tables.
    Lz4,
}

/// Options of the on-disk engine. Engines that are opened with clones share the caches of blocks and files.
#[derive(Clone)]
pub struct LsmOptions {
    blocks: Arc<Cache>,
    files: Arc<DescriptorTable>,
    pacer: Pacer,
    group: GroupId,
    wants_blobs: bool,
    blob_bytes_min: u32,
    compression: Compression,
    may_seal: Arc<AtomicBool>,
    /// For tests: where the extents are, and an injected fault.
    extents: (Option<Arc<dyn Disk>>, Option<extents::Fault>),
    /// Measures the disk. Tests replace it.
    space: fn(&Path) -> std::io::Result<Space>,
}

impl LsmOptions {
    /// See [`CACHE_BYTES_DEFAULT`] and [`OPEN_FILES_DEFAULT`].
    #[must_use]
    pub fn new(cache_bytes: u64, open_files: usize) -> Self {
        let blocks = Arc::new(Cache::with_capacity_bytes(cache_bytes));
        let files = Arc::new(DescriptorTable::new(open_files));
        let (pacer, compression) = (Pacer::default(), Compression::None);
        Self {
            blocks,
            files,
            pacer,
            group: GroupId::DEFAULT,
            wants_blobs: false,
            blob_bytes_min: BLOB_BYTES_MIN,
            compression,
            may_seal: Arc::default(),
            extents: (None, None),
            space: Space::of,
        }
    }

    /// The same options for an engine that compresses the tables which it writes.
    #[must_use]
    pub fn compressed(self, compression: Compression) -> Self {
        Self { compression, ..self }
    }

    /// The same options for an engine that keeps large values in blob files, unless it exists without them. Releases before
    /// cluster version 3 cannot open such an engine.
    #[must_use]
    pub fn with_blobs(self) -> Self {
        Self { wants_blobs: true, ..self }
    }

    /// The same options for an engine whose values are read once or twice, in order. Smaller ones go to its blob files, too.
    #[must_use]
    pub fn with_small_blobs(self) -> Self {
        Self { blob_bytes_min: blobs::SMALL_BLOB_BYTES_MIN, ..self }
    }

    /// Lets all engines with these options or their clones write [extents](Engine::discard) from now on, and convert the keys
    /// that they have. Releases before cluster version 4 cannot read such an engine.
    pub fn allow_extents(&self) {
        self.may_seal.store(true, Ordering::Relaxed);
    }

    /// The same options for an engine whose flushes and merges are the bulk work of a group.
    #[must_use]
    pub fn paced(&self, pacer: &Pacer, group: GroupId) -> Self {
        Self { pacer: pacer.clone(), group, ..self.clone() }
    }
}

impl fmt::Debug for LsmOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LsmOptions({} bytes of blocks)", self.blocks.capacity())
    }
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self::new(CACHE_BYTES_DEFAULT, OPEN_FILES_DEFAULT)
    }
}

/// The on-disk engine.
pub struct LsmEngine {
    shared: Arc<Shared>,
    compactor: Compactor,
}

/// State shared by writers, readers and the compactor.
struct Shared {
    tree: AnyTree,
    diagnosis: Arc<Diagnosis>,
    scrub: Mutex<Scrub>,
    segments: Arc<Segments>,
    may_seal: Arc<AtomicBool>,
    /// Locked during a flush.
    sealer: Mutex<Sealer>,
    discards: Mutex<Discards>,
    /// Whether the long tails that the tree had at the start are all in extents.
    is_converted: AtomicBool,
    /// The number of the next batch. The tree also takes one for each version of its files.
    next: SequenceNumberCounter,
    /// Locked while a batch is written, the memtable is rotated, or a view is taken.
    writer: Mutex<Writer>,
    /// Locked while a large batch is written or the memtable is rotated.
    large_batch: Mutex<()>,
    /// Locked from reading the tree's files until the writer has them, so that older files never replace newer ones.
    replacing: Mutex<()>,
    /// Tables that the writer has replaced. The last owner of a table frees its memory and deletes its files, which takes
    /// milliseconds: that must be a thread that flushes or merges, not one that answers clients.
    replaced: Mutex<Vec<Tables>>,
    /// The size of the writer's tables. The tree knows it only under a lock that is held while its files are synced.
    tree_bytes: AtomicU64,
    /// The part of that which is not in blob files.
    table_bytes: AtomicU64,
    pacing: Pacing,
    /// The first error, which ended the engine.
    stopped: Mutex<Option<EngineError>>,
    merges: Arc<MergeControl>,
    /// Whether to delete the directory when the engine closes.
    is_deleted: AtomicBool,
    /// Goes after everything else, with what is on the disk.
    is_there: Arc<()>,
}

/// The destination of new batches.
struct Writer {
    /// The sequence number of a new view, which sees every batch below it.
    visible: Sequence,
    /// The active memtable. Only [`Shared::rotate_memtable`] replaces it.
    memtable: Arc<Memtable>,
    /// The active memtable and all earlier tables, which a new view reads.
    tables: Tables,
    /// Values from [`WriteBatch::put_coalesced`] that are not in the memtable yet.
    coalesced: BTreeMap<Bytes, Bytes>,
    /// The number of the large batch in progress, if any.
    large_sequence: Option<Sequence>,
    /// For new views, once the engine has extents.
    extents: Option<Pin>,
}

impl LsmEngine {
    /// Opens the engine in `directory`, which is created if it does not exist. The engine holds
    /// what the last complete flush made durable.
    pub fn open(directory: &Path, options: &LsmOptions) -> Result<Self, EngineError> {
        Self::open_or_diagnose(directory, options).map_err(|failure| failure.error)
    }

    /// Like [`LsmEngine::open`], with an error that says whether the files are damaged.
    pub fn open_or_diagnose(
        directory: &Path,
        options: &LsmOptions,
    ) -> Result<Self, OpenEngineError> {
        let diagnosis = Arc::new(Diagnosis::new(directory));
        let failed = |error| OpenEngineError { error, is_damage: diagnosis.damage().is_some() };
        let shared = Shared::open(directory, options, Arc::clone(&diagnosis)).map_err(failed)?;
        let shared = Arc::new(shared);
        let compactor = Compactor::start(shared.clone()).map_err(failed)?;
        Ok(Self { shared, compactor })
    }

    /// Returns the number of runs that are not compacted yet. Reads slow down as it grows.
    #[must_use]
    pub fn unmerged_runs(&self) -> usize {
        self.shared.tree.l0_run_count()
    }
}

impl Shared {
    fn open(
        directory: &Path,
        options: &LsmOptions,
        diagnosis: Arc<Diagnosis>,
    ) -> Result<Self, EngineError> {
        verify::verify_files(directory)
            .map_err(|(file, error)| diagnosis.of_verifying(error, &file))?;
        let created = create_directory(directory)
            .and_then(|()| blobs::options(directory, options.wants_blobs, options.blob_bytes_min));
        let blobs = created.map_err(|error| diagnosis.describe("creating", &error.into(), None))?;
        let next = SequenceNumberCounter::default();
        // The tree advances its own visible sequence number when its files change, even during a
        // batch. The one in `Writer` advances between batches only.
        let unused = SequenceNumberCounter::default();
        let pacing = Pacing::new(options.pacer.clone(), options.group, directory);
        let merges = Arc::new(MergeControl::new(directory, options.space, &pacing));
        let with_blobs = blobs.is_some().then(|| directory.to_owned());
        let filters = MergeFilters {
            control: Arc::clone(&merges),
            diagnosis: Arc::clone(&diagnosis),
            pacing: pacing.clone(),
            with_blobs,
        };
        let compression = CompressionPolicy::all(match options.compression {
            Compression::None => CompressionType::None,
            Compression::Lz4 => CompressionType::Lz4,
        });
        let tree = Config::new(directory, next.clone(), unused)
            .data_block_compression_policy(compression)
            // Only the first level's filters are pinned. A whole filter can exceed a shard of the cache, and each get would read it.
            .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
            .with_compaction_filter_factory(Some(Arc::new(filters)))
            .with_kv_separation(blobs)
            .use_cache(Arc::clone(&options.blocks))
            .use_descriptor_table(Some(Arc::clone(&options.files)))
            .open()
            .map_err(|error| diagnosis.of_opening(&error, options))?;
        // The tree uses zero for entries that every view sees.
        let first = tree.get_highest_persisted_seqno().map_or(1, |highest| highest + 1);
        next.fetch_max(first);
        let disk = match options.extents.0.clone() {
            Some(disk) => disk,
            None => Arc::new(
                RealDisk::open(directory)
                    .map_err(|error| diagnosis.describe("opening", &error.into(), None))?,
            ),
        };
        let files = LsmView::of_files(Tables::of(&tree), Arc::clone(&diagnosis));
        let segments = Arc::new(Segments::open(
            (disk, directory),
            &files,
            Arc::clone(&diagnosis),
            options.extents.1,
        )?);
        let writer = Writer {
            extents: segments
                .are_used()
                .then(|| Pin { segments: Arc::clone(&segments), token: Arc::default() }),
            visible: first,
            memtable: Arc::default(),
            tables: Tables::of(&tree),
            coalesced: BTreeMap::new(),
            large_sequence: None,
        };
        Ok(Self {
            segments,
            may_seal: Arc::clone(&options.may_seal),
            sealer: Mutex::default(),
            discards: Mutex::default(),
            is_converted: AtomicBool::new(false),
            tree_bytes: AtomicU64::new(tree.disk_space()),
            table_bytes: AtomicU64::new(table_bytes(&tree)),
            tree,
            diagnosis,
            scrub: Mutex::new(Scrub::resume(directory)),
            next,
            writer: Mutex::new(writer),
            large_batch: Mutex::new(()),
            replacing: Mutex::default(),
            replaced: Mutex::new(Vec::new()),
            pacing,
            stopped: Mutex::new(None),
            merges,
            is_deleted: AtomicBool::new(false),
            is_there: Arc::default(),
        })
    }

    fn write(&self, WriteBatch { changes, coalesced }: WriteBatch) {
        if changes.len() >= LARGE_BATCH_CHANGES {
            return self.write_large(&changes, coalesced);
        }
        let mut writer = self.lock_writer();
        let sequence = self.next.next();
        for (key, value) in changes {
            writer.coalesced.remove(&key);
            self.change(&writer.memtable, &key, value.as_ref(), sequence);
        }
        writer.coalesced.extend(coalesced);
        writer.visible = sequence + 1;
    }

    fn change(&self, memtable: &Memtable, key: &[u8], value: Option<&Bytes>, sequence: Sequence) {
        let added = memtable.insert(key, value, sequence);
        self.pacing.unflushed_bytes.fetch_add(added, Ordering::Relaxed);
    }

    /// Writes the coalesced puts that were held back. They are dropped only once all of them are in
    /// the memtable: a panic in between must not lose values that belong to complete batches.
    fn write_coalesced(&self, writer: &mut Writer) {
        if writer.coalesced.is_empty() {
            return;
        }
        let sequence = self.next.next();
        for (key, value) in &writer.coalesced {
            self.change(&writer.memtable, key, Some(value), sequence);
        }
        writer.coalesced.clear();
        writer.visible = sequence + 1;
    }

    /// Takes a view of everything that was written.
    fn open_view(&self) -> LsmView {
        let mut writer = self.lock_writer();
        self.write_coalesced(&mut writer);
        LsmView::new(
            writer.visible,
            Arc::clone(&writer.memtable),
            (writer.tables.clone(), writer.extents.clone()),
            Arc::clone(&self.diagnosis),
            Arc::clone(&self.is_there),
        )
    }

    /// Returns the number of runs that are not compacted yet, and tells it to the merge in progress.
    fn count_unmerged_runs(&self) -> usize {
        let runs = self.tree.l0_run_count();
        self.pacing.unmerged_runs.store(runs, Ordering::Relaxed);
        runs
    }

    /// Describes the failure of a merge, which may have read any table.
    fn merge_failed(&self, operation: &str, error: &lsm_tree::Error) -> EngineError {
        if self.merges.is_interrupted() {
            return self.diagnosis.describe(operation, error, None);
        }
        let tables: Vec<_> = self.tree.current_version().iter_tables().cloned().collect();
        self.diagnosis.of_read(operation, error, &tables)
    }

    /// Lets new views read the current files, and the memtable that `sealed` returns. Returns the writer, still locked.
    fn replace_tables(
        &self,
        sealed: impl FnOnce(&mut Writer) -> Option<Arc<Memtable>>,
    ) -> MutexGuard<'_, Writer> {
        let _replacing = self.replacing.lock();
        // The tree answers only between changes of its files. The writer is not locked yet, so writes need not wait with us.
        let files = Tables::of(&self.tree);
        self.tree_bytes.store(self.tree.disk_space(), Ordering::Relaxed);
        self.table_bytes.store(table_bytes(&self.tree), Ordering::Relaxed);
        let mut writer = self.lock_writer_at_once();
        let tables = files.with_sealed(sealed(&mut writer));
        self.replaced().push(std::mem::replace(&mut writer.tables, tables));
        writer
    }

    /// Lets go of the replaced tables that no view reads. Returns whether others are left.
    fn drop_replaced(&self) -> bool {
        let mut replaced = self.replaced();
        let (read, unused) =
            std::mem::take(&mut *replaced).into_iter().partition(Tables::is_shared);
        *replaced = read;
        let are_left = !replaced.is_empty();
        drop(replaced);
        drop::<Vec<_>>(unused);
        are_left
    }

    fn replaced(&self) -> MutexGuard<'_, Vec<Tables>> {
        self.replaced.lock()
    }

    /// Lets new views read the current files after a merge.
    fn refresh_tables(&self) {
        drop(self.replace_tables(|writer| writer.tables.sealed().cloned()));
    }

    /// Locks the writer, with sequence numbers for a batch.
    fn lock_writer(&self) -> MutexGuard<'_, Writer> {
        let writer = self.lock_writer_at_once();
        if !self.lacks_numbers(&writer) {
            return writer;
        }
        drop(writer);
        let _no_large_batch = self.wait_for_large_batch();
        self.lock_writer_at_once()
    }

    fn lock_writer_at_once(&self) -> MutexGuard<'_, Writer> {
        // A panic during a batch leaves `visible` below it, so the state is still consistent.
        self.writer.lock()
    }

    fn check_running(&self) -> Result<(), EngineError> {
        self.stopped().clone().map_or(Ok(()), Err)
    }

    fn stop_on_error<T>(&self, result: Result<T, EngineError>) -> Result<T, EngineError> {
        if let Err(error) = &result {
            self.stopped().get_or_insert_with(|| error.clone());
        }
        result
    }

    fn stopped(&self) -> MutexGuard<'_, Option<EngineError>> {
        self.stopped.lock()
    }
}

fn table_bytes(tree: &AnyTree) -> u64 {
    tree.current_version().iter_tables().map(|table| table.metadata.file_size).sum()
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The cache is shared with other engines, and a file that stays open keeps its space.
        if let Some(open) = &self.tree.tree_config().descriptor_table {
            let (tree, files) = (self.tree.id(), self.tree.current_version());
            files.iter_tables().for_each(|it| open.remove_for_table(&(tree, it.id()).into()));
            files
                .blob_files
                .list_ids()
                .for_each(|it| open.remove_for_blob_file(&(tree, *it).into()));
        }
        if self.is_deleted.load(Ordering::Acquire) {
            // The node deletes what is left at its next start.
            let _ = std::fs::remove_dir_all(&self.tree.tree_config().path);
        }
    }
}

impl fmt::Debug for LsmEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LsmEngine({} tables)", self.shared.tree.table_count())
    }
}

impl Engine for LsmEngine {
    fn view(&self) -> Arc<dyn View> {
        Arc::new(self.shared.open_view())
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        check_batch(&batch)?;
        self.shared.check_running()?;
        self.shared.write(batch);
        Ok(())
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.shared.pacing.hurry(|| self.flush_in_background())
    }

    fn flush_in_background(&self) -> Result<(), EngineError> {
        self.shared.stop_on_error(self.shared.flush())?;
        self.compactor.wake();
        self.compactor.wait_while_behind();
        self.shared.check_running()
    }

    fn discard(&self, bounds: KeyBounds) {
        self.shared.discard(bounds);
    }

    fn discard_end(&self, bounds: KeyBounds) -> Result<(), EngineError> {
        self.shared.discard_end(bounds)
    }

    fn rewrite(&self, done: Rewritten) {
        self.compactor.rewrite(done);
    }

    fn reclaim(&self, removed_bytes: u64, live_bytes: u64) -> bool {
        if self.shared.segments.are_used() {
            // It is not known how much of that was in the tree.
            let is_worthwhile = removed_bytes >= self.shared.removed_bytes_per_search();
            if is_worthwhile {
                self.compactor.search_at_once();
            }
            return is_worthwhile;
        }
        let is_worthwhile = self.shared.is_worth_reclaiming(removed_bytes, live_bytes);
        if is_worthwhile {
            self.compactor.reclaim(live_bytes);
        }
        is_worthwhile
    }

    fn search_for_garbage(&self) {
        self.compactor.search_for_garbage();
    }

    fn rewrite_bytes(&self) -> u64 {
        self.shared.table_bytes() + self.unflushed_bytes()
    }

    fn survey_files(&self) {
        let Shared { tree, diagnosis, scrub, .. } = &*self.shared;
        let tables = self.shared.lock_writer().tables.clone();
        let mut scrub = scrub.lock();
        scrub.survey(&tree.tree_config().path, &tables, diagnosis);
        if self.shared.segments.are_used() {
            let _pinned = self.shared.open_view();
            self.shared.segments.survey();
        }
        // Extents may have been allowed, or the disk may have room again.
        if self.shared.may_convert() {
            self.compactor.work();
        }
    }

    fn scrub(&self, bytes_max: u64) -> u64 {
        let mut scrub = self.shared.scrub.lock();
        let bytes = scrub.read(bytes_max, &self.shared.diagnosis);
        if !self.shared.segments.are_used() {
            return bytes;
        }
        bytes + scrub.read_extents(bytes_max - bytes, &self.shared.open_view())
    }

    fn write_note(&self, name: &str, note: &[u8]) {
        notes::write(&self.shared.tree.tree_config().path, name, note);
    }

    fn read_note(&self, name: &str) -> Option<Bytes> {
        notes::read(&self.shared.tree.tree_config().path, name)
    }

    fn damage(&self) -> Option<EngineError> {
        self.shared.diagnosis.damage()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.shared.pacing.unflushed_bytes.load(Ordering::Relaxed)
    }

    fn disk_bytes(&self) -> u64 {
        self.shared.tree_bytes.load(Ordering::Relaxed) + self.shared.segments.bytes()
    }

    fn delete(&self) -> Weak<()> {
        self.shared.is_deleted.store(true, Ordering::Release);
        Arc::downgrade(&self.shared.is_there)
    }
}

/// The sequence number of a batch or a view.
type Sequence = SeqNo;

/// Tells the tree that it may drop all superseded data and replaced files. Readers hold the tables
/// that they need.
const SUPERSEDED: Sequence = Sequence::MAX;

#[cfg(test)]
mod tests;
