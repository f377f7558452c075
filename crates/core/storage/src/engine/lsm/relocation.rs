//! Relocates the live values of blob files that are small or have much garbage, so that those files can be deleted.
//!
//! A merge of all tables copies these values one at a time, through the bounded cache of file descriptors.
//!
//! # Invariants
//! The number of blob files, and the garbage in them, stay in proportion to the size of the engine, whatever its age.

use super::super::EngineError;
use super::blobs::Pointer;
use super::merge::Merged;
use super::rewrite::RECLAIMED_BYTES_MIN;
use super::tables::Tables;
use super::{Sequence, Shared};
use lsm_tree::{AbstractTree, ValueType};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// A blob file is relocated once one of this many bytes in it is garbage.
const BYTES_PER_GARBAGE_BYTE: u64 = 4;

/// Files below this size are joined. A flush that is due by size writes more.
const SMALL_FILE_BYTES: u64 = 8 << 20;

/// So many small files may stay, and one more for each [`SMALL_FILE_BYTES`] of tables, since joining rewrites all tables.
const SMALL_FILES_MAX: u64 = 16;

/// One merge copies at most this many bytes, or as many as the tables have. The old files are freed only after it.
const COPIED_BYTES_MAX: u64 = 1 << 30;

/// The blob files that a merge empties.
pub(super) struct Relocation {
    files: BTreeSet<u64>,
    /// The tables before the merge. The tree does not tell a filter which file has a value.
    tables: Tables,
}

impl Relocation {
    /// The file with the value of `key`, if it is one to empty. If the key was flushed again since, the merge copies the new
    /// value needlessly.
    pub(super) fn source_of(&self, key: &[u8]) -> lsm_tree::Result<Option<PathBuf>> {
        let found = self.tables.find(key, Sequence::MAX)?;
        let found = found.filter(|found| found.key.value_type == ValueType::Indirection);
        let pointer = found.and_then(|found| Pointer::decode(found.value.into()));
        let pointer = pointer.filter(|pointer| self.files.contains(&pointer.file));
        Ok(pointer.and_then(|pointer| self.tables.blob_file(pointer.file)))
    }
}

/// When garbage is worth a merge of all tables.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Urgency {
    /// When it is large beside the tables.
    Background,
    /// Always: the space was asked for.
    Requested,
}

/// How much of a blob file the tables refer to.
#[derive(Clone, Copy, Debug)]
struct Usage {
    file: u64,
    live_bytes: u64,
    garbage_bytes: u64,
}

impl Usage {
    fn bytes(self) -> u64 {
        self.live_bytes + self.garbage_bytes
    }

    fn is_stale(self) -> bool {
        self.garbage_bytes * BYTES_PER_GARBAGE_BYTE >= self.bytes()
    }

    fn is_small(self) -> bool {
        self.bytes() < SMALL_FILE_BYTES
    }
}

/// The files to empty in one merge that may write `space_bytes`, those with most garbage first.
fn choose(
    mut files: Vec<Usage>,
    table_bytes: u64,
    space_bytes: u64,
    urgency: Urgency,
) -> BTreeSet<u64> {
    let small = files.iter().filter(|it| it.is_small()).count() as u64;
    let joins = small > SMALL_FILES_MAX + table_bytes / SMALL_FILE_BYTES;
    files.retain(|it| it.is_stale() || joins && it.is_small());
    files.sort_by_key(|it| it.live_bytes * 100 / it.bytes());
    let mut left = space_bytes.saturating_sub(table_bytes).min(COPIED_BYTES_MAX.max(table_bytes));
    files.retain(|it| left.checked_sub(it.live_bytes).map(|rest| left = rest).is_some());
    let garbage_bytes: u64 = files.iter().map(|it| it.garbage_bytes).sum();
    let garbage_bytes_min = match urgency {
        Urgency::Background => RECLAIMED_BYTES_MIN.max(table_bytes / BYTES_PER_GARBAGE_BYTE),
        Urgency::Requested => 1,
    };
    let is_worthwhile =
        garbage_bytes >= garbage_bytes_min || joins && files.len() as u64 > SMALL_FILES_MAX;
    files.iter().filter(|_| is_worthwhile).map(|it| it.file).collect()
}

impl Shared {
    /// Deletes unused blob files, and empties others by one merge if that is worthwhile. Returns whether it did the latter, so
    /// that more may be left.
    pub(super) fn collect_blob_files(&self, urgency: Urgency) -> Result<bool, EngineError> {
        let (dead, live): (Vec<_>, Vec<_>) =
            self.blob_usage()?.into_iter().partition(|it| it.live_bytes == 0);
        if !dead.is_empty() {
            self.drop_dead_blob_files()?;
        }
        let files = choose(live, self.table_bytes(), self.merges.space_bytes(), urgency);
        if files.is_empty() {
            return Ok(false);
        }
        let tables = Tables::of(&self.tree);
        *self.merges.relocation() = Some(Relocation { files, tables });
        let is_done = self.merge_all()? == Merged::Done;
        self.drop_dead_blob_files()?;
        Ok(is_done)
    }

    fn blob_usage(&self) -> Result<Vec<Usage>, EngineError> {
        let version = self.tree.current_version();
        let mut live = BTreeMap::<u64, (u64, u64)>::new();
        for table in version.iter_tables() {
            let links = table.list_blob_file_references();
            for link in
                links.map_err(|error| self.merge_failed("compacting", &error))?.iter().flatten()
            {
                let (values, bytes) = live.entry(link.blob_file_id).or_default();
                (*values, *bytes) = (*values + link.len as u64, *bytes + link.bytes);
            }
        }
        let usages = version.blob_files.iter().map(|file| {
            let size = file.path().metadata().map(|it| it.len());
            let size = size.map_err(|error| self.diagnosis.of_blob(&error.into(), file.path()))?;
            let (values, value_bytes) = live.get(&file.id()).copied().unwrap_or_default();
            // Keys and headers are no garbage, or a file with long keys would be relocated again and again.
            let live_bytes = if values < file.len() { value_bytes } else { size };
            Ok(Usage {
                file: file.id(),
                live_bytes,
                garbage_bytes: size.saturating_sub(live_bytes),
            })
        });
        usages.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Urgency::{Background, Requested};

    const MIB: u64 = 1 << 20;

    fn files(count: u64, live_bytes: u64, garbage_bytes: u64) -> Vec<Usage> {
        (0..count).map(|file| Usage { file, live_bytes, garbage_bytes }).collect()
    }

    #[test]
    fn small_files_are_joined_once_they_are_many_beside_the_tables() {
        let chosen = |count, table_bytes| {
            choose(files(count, MIB, 0), table_bytes, u64::MAX, Background).len()
        };
        assert_eq!([chosen(16, 0), chosen(17, 0), chosen(17, 8 * MIB)], [0, 17, 0]);
        assert!(choose(files(100, 8 * MIB, 0), 0, u64::MAX, Requested).is_empty());
    }

    #[test]
    fn a_merge_copies_only_what_fits_beside_the_new_tables() {
        let chosen = |space_bytes| {
            choose(files(1000, 16 * MIB, 16 * MIB), 10 * MIB, space_bytes, Background).len()
        };
        assert_eq!([chosen(25 * MIB), chosen(42 * MIB), chosen(u64::MAX)], [0, 2, 64]);
    }

    #[test]
    fn little_garbage_beside_large_tables_waits_for_a_request() {
        let chosen =
            |urgency| choose(files(1, 16 * MIB, 16 * MIB), 100 * MIB, u64::MAX, urgency).len();
        assert_eq!([chosen(Background), chosen(Requested)], [0, 1]);
    }
}
