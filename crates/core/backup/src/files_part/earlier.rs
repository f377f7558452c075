//! Finds the bytes that an earlier backup has stored.

use super::BlobId;
use super::record::{Content, Extent};
use crate::{Backup, BackupDirectory, ChunkName};
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;

/// The blobs of one backup whose chunks exist. It takes about 50 bytes for each object, and 200 for each chunk.
#[derive(Debug, Default)]
pub(super) struct EarlierBlobs {
    /// Ascending by blob and size, each with its places in `extents`. Versions of different sizes can share a blob.
    blobs: Vec<((BlobId, u64), Range<usize>)>,
    /// A place in `chunks`, an offset and a length.
    extents: Vec<(usize, u32, u32)>,
    chunks: Vec<ChunkName>,
}

impl EarlierBlobs {
    /// Reads the newest backup of a cluster's files. A blob that only older ones have was deleted, and never returns.
    /// What cannot be read counts as absent, so the new backup stores it again.
    pub(super) fn of(directory: &BackupDirectory, cluster: u64) -> Self {
        let names = directory.list().unwrap_or_default();
        let mut backups = names.iter().rev().filter_map(|name| directory.open(name).ok());
        let newest =
            backups.find(|it| it.manifest.cluster.id == cluster && it.manifest.files.is_some());
        newest.as_ref().map(Self::read).unwrap_or_default()
    }

    fn read(backup: &Backup) -> Self {
        let (mut found, mut places) = (Self::default(), BTreeMap::new());
        for record in backup.file_records().flatten() {
            let Content::Object(blob, extents) = record.content else { continue };
            let locate = |Extent { chunk, offset, length }| {
                let place = places.entry(chunk).or_insert_with(|| found.add_chunk(backup, chunk));
                place.map(|place| (place, offset, length))
            };
            if let Some(extents) = extents.into_iter().map(locate).collect::<Option<Vec<_>>>() {
                let start = found.extents.len();
                let size = extents.iter().map(|(_, _, length)| u64::from(*length)).sum();
                found.extents.extend(extents);
                found.blobs.push(((blob, size), start..found.extents.len()));
            }
        }
        found.blobs.sort_unstable_by_key(|(blob, _)| *blob);
        found
    }

    /// Returns the place of a chunk, if its file has the right length. Its bytes are not read.
    fn add_chunk(&mut self, backup: &Backup, chunk: ChunkName) -> Option<usize> {
        let length = fs::metadata(backup.directory.join(chunk.path())).ok()?.len();
        (length == chunk.length()).then(|| {
            self.chunks.push(chunk);
            self.chunks.len() - 1
        })
    }

    /// Where the bytes of a blob of this size are.
    pub(super) fn find(&self, blob: BlobId, size: u64) -> Option<Vec<Extent>> {
        let at = self.blobs.binary_search_by_key(&(blob, size), |(blob, _)| *blob).ok()?;
        Some(self.extents_at(at))
    }

    /// Where the bytes of a blob's largest version are; nowhere if the backup lacks the blob.
    pub(super) fn longest(&self, blob: BlobId) -> Vec<Extent> {
        let end = self.blobs.partition_point(|((other, _), _)| *other <= blob);
        let last = end.checked_sub(1).filter(|at| self.blobs[*at].0.0 == blob);
        last.map(|at| self.extents_at(at)).unwrap_or_default()
    }

    fn extents_at(&self, at: usize) -> Vec<Extent> {
        let extent =
            |&(place, offset, length): &_| Extent { chunk: self.chunks[place], offset, length };
        self.extents[self.blobs[at].1.clone()].iter().map(extent).collect()
    }
}
