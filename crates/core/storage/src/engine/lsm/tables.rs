//! The tables of a tree at one moment, in memory and on disk.

use super::Sequence;
use super::memtable::Memtable;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as Filter;
use lsm_tree::{AbstractTree, AnyTree, Checksum, InternalValue, Slice, Table};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The entries found, in key order.
pub(super) type Entries =
    Box<dyn DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// A range of keys.
pub(super) type Between = (Bound<Slice>, Bound<Slice>);

/// The tables that a view reads. Clones are cheap, and files stay while a clone refers to them.
#[derive(Clone)]
pub(super) struct Tables(Arc<Inner>);

/// The types of the tree's versions are private, so closures hold them.
struct Inner {
    range: Box<dyn Fn(Between, Sequence) -> Entries + Send + Sync>,
    /// The memtable that is being flushed, if any.
    sealed: Option<Arc<Memtable>>,
    find_on_disk: Box<FindOnDisk>,
    blob_file: Box<dyn Fn(u64) -> Option<PathBuf> + Send + Sync>,
    files: Box<dyn Fn() -> Vec<Table> + Send + Sync>,
    blob_checksums: Box<dyn Fn() -> Vec<(PathBuf, Checksum)> + Send + Sync>,
}

type FindOnDisk = dyn Fn(&[u8], Sequence) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync;

impl Tables {
    /// Returns the current files. Waits for a change of them in progress.
    pub(super) fn of(tree: &AnyTree) -> Self {
        let files = tree.current_version();
        let (listed, scanned) = (files.clone(), files.clone());
        let blobs = Arc::clone(&files.blob_files);
        let summed = Arc::clone(&blobs);
        Self(Arc::new(Inner {
            blob_checksums: Box::new(move || {
                summed.iter().map(|file| (file.path().to_owned(), file.checksum())).collect()
            }),
            files: Box::new(move || listed.iter_tables().cloned().collect()),
            // Not the tree's own scan, which leaves out tombstones.
            range: Box::new(move |between, sequence| {
                let runs = scanned.iter_levels().flat_map(|level| level.iter());
                let scans = runs.filter_map(|run| {
                    let (first, last) = run.range_overlap_indexes(&between)?;
                    let run = Arc::clone(run);
                    let tables = (first..=last).map(move |at| run[at].clone());
                    Some(scan_run(tables, between.clone(), sequence))
                });
                Box::new(MvccStream::new(Merger::new(scans.collect())))
            }),
            blob_file: Box::new(move |number| Some(blobs.get(number)?.path().to_owned())),
            sealed: None,
            find_on_disk: Box::new(move |key, sequence| {
                let hash = Filter::get_hash(key);
                let runs = files.iter_levels().flat_map(|level| level.iter());
                for table in runs.filter_map(|run| run.get_for_key(key)) {
                    // The newest tables come first.
                    if let Some(found) = table.get(key, sequence, hash)? {
                        return Ok(Some(found));
                    }
                }
                Ok(None)
            }),
        }))
    }

    /// Adds the memtable that is not certainly on disk yet, if any.
    pub(super) fn with_sealed(mut self, sealed: Option<Arc<Memtable>>) -> Self {
        Arc::get_mut(&mut self.0).expect("no view has these tables yet").sealed = sealed;
        self
    }

    /// The files that may have keys within the bounds.
    pub(super) fn files_within(&self, (start, end): &Between) -> Vec<Table> {
        let bounds = (start.as_ref().map(|key| &**key), end.as_ref().map(|key| &**key));
        let mut files = (self.0.files)();
        files.retain(|table| table.metadata.key_range.overlaps_with_bounds(&bounds));
        files
    }

    /// The paths of all tables.
    pub(super) fn table_paths(&self) -> impl Iterator<Item = PathBuf> {
        (self.0.files)().into_iter().map(|table| table.path.to_path_buf())
    }

    /// The paths of all tables and blob files, and the checksums with which they were written.
    pub(super) fn checksums(&self) -> impl Iterator<Item = (PathBuf, Checksum)> {
        let tables = (self.0.files)().into_iter().map(|it| (it.path.to_path_buf(), it.checksum()));
        tables.chain((self.0.blob_checksums)())
    }

    /// The path of a blob file that these tables refer to.
    pub(super) fn blob_file(&self, number: u64) -> Option<PathBuf> {
        (self.0.blob_file)(number)
    }

    /// Whether anyone else reads them.
    pub(super) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// The memtable that is being flushed, if any.
    pub(super) fn sealed(&self) -> Option<&Arc<Memtable>> {
        self.0.sealed.as_ref()
    }

    /// Returns the newest entries below `sequence` in the files, tombstones included. The bounds must not be reversed.
    pub(super) fn range(&self, between: Between, sequence: Sequence) -> Entries {
        (self.0.range)(between, sequence)
    }

    /// Returns the newest entry of `key` below `sequence` in the files, which may be a tombstone.
    /// The filters of the files save most searches in them.
    pub(super) fn find(
        &self,
        key: &[u8],
        sequence: Sequence,
    ) -> lsm_tree::Result<Option<InternalValue>> {
        (self.0.find_on_disk)(key, sequence)
    }
}

/// Returns the entries below `sequence` of consecutive tables. A table is opened only when the scan reaches it.
fn scan_run(
    tables: impl DoubleEndedIterator<Item = Table> + Send + 'static,
    between: Between,
    sequence: Sequence,
) -> Entries {
    let entries = tables.flat_map(move |table| scan_table(&table, between.clone()));
    Box::new(entries.filter(move |found| found.as_ref().map_or(true, |it| it.key.seqno < sequence)))
}

fn scan_table(table: &Table, between: Between) -> Entries {
    Box::new(table.range(between))
}

/// The number of a table or a blob file.
pub(super) fn number_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.parse().ok()
}
