//! Chooses a point, and reads it like a backup in a directory.

use super::chunks::Folder;
use super::group::{Needed, add_span};
use super::point::{FILES, Groups, Kind, Point, utc_ms};
use super::runs::{Overlay, decode_all};
use super::{PointName, RecoveryKey, Store};
use crate::files_part::Extent;
use crate::read::{Wanted, or_error};
use crate::{Backup, BackupError, ChunkName, FileRecord, Record};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use synod_codec::DecodeError;
use synod_mvcc::SavedBatches;

/// Which point is wanted.
#[derive(Clone, Copy, Debug)]
pub enum Choice<'a> {
    /// The one with this name.
    Named(&'a str),
    /// The last one that is not after this time, in milliseconds since 1970.
    At(u64),
    /// The same among those of one cluster.
    OfCluster {
        /// Its id, or that of one of its key spaces, which has the same lower half.
        cluster: u64,
        /// The time.
        at_ms: u64,
    },
}

impl Store {
    /// Opens a point. A time alone does not choose between clusters unless one continues the other.
    ///
    /// # Errors
    /// There is no such point, it needs another key, or it cannot be read.
    pub fn choose(&self, key: &RecoveryKey, choice: Choice<'_>) -> Result<Backup, BackupError> {
        let mut points = self.points()?;
        let oldest = points.iter().min_by_key(|it| it.time_ms).map(PointName::to_string);
        points.retain(|point| match choice {
            Choice::Named(name) => point.to_string() == name,
            Choice::At(time_ms) => point.time_ms <= time_ms,
            Choice::OfCluster { cluster, at_ms } => {
                point.cluster as u32 == cluster as u32 && point.time_ms <= at_ms
            }
        });
        let mut chosen = Err(BackupError::NoPoint { path: self.location().into(), oldest });
        for of_cluster in points.chunk_by(|a, b| a.cluster == b.cluster) {
            let (first, name) = (of_cluster[0], of_cluster[of_cluster.len() - 1]);
            let point = Point::load(&Folder::new(self, key, name.cluster), name);
            // Another key is no reason to take an older cluster: a changed byte looks the same.
            if let (Ok(Point { name: older, .. }), Ok(point)) = (&chosen, &point)
                && (point.manifest.cluster.predecessor != Some(older.cluster)
                    || first.time_ms < older.time_ms)
            {
                let origins =
                    [*older, name].map(|it| format!("cluster {:016x} ({it})", it.cluster));
                return Err(BackupError::SeveralOrigins { path: self.location().into(), origins });
            }
            chosen = super::chunks::unless_store_fails(point)?;
        }
        let Point { name, manifest, groups } = chosen?;
        let folder = Folder::new(self, key, name.cluster);
        folder.begin_caching();
        let point = Some(Arc::new(OpenPoint { folder, groups }));
        Ok(Backup { directory: self.location().into(), name: name.to_string(), manifest, point })
    }
}

impl Backup {
    /// The cluster's own keys and settings. Only an encrypted backup has any.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn secrets(&self) -> Result<Vec<Record>, BackupError> {
        self.point.as_ref().map_or(Ok(Vec::new()), |point| point.accounts(0))
    }

    /// The same from the cluster's newest backup, which may have replaced a CA.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn newest_secrets(&self) -> Result<Vec<Record>, BackupError> {
        let Some(point) = &self.point else { return Ok(Vec::new()) };
        let Folder { store, key, cluster, .. } = &*point.folder;
        store.choose(key, Choice::OfCluster { cluster: *cluster, at_ms: u64::MAX })?.secrets()
    }

    /// What could not be read for this backup, each with the time of the older state that it has instead.
    #[must_use]
    pub fn stale_parts(&self) -> Vec<(String, String)> {
        let describe = |(group, time_ms): (&u64, &u64)| {
            let part = self.manifest.all_parts().find(|(part, _)| part.source.group == *group);
            (part.map_or_else(|| "files".to_owned(), |(_, what)| what), utc_ms(*time_ms))
        };
        self.point.iter().flat_map(|point| &point.groups.stale).map(describe).collect()
    }
}

/// A point that is read.
#[derive(Debug)]
pub(crate) struct OpenPoint {
    folder: Arc<Folder>,
    groups: Groups,
}

impl OpenPoint {
    /// The records of a snapshot of a group. It reads only the spans whose keys are wanted.
    pub(crate) fn records(
        self: Arc<Self>,
        group: u64,
        is_wanted: Wanted,
    ) -> Result<impl Iterator<Item = Result<Record, BackupError>>, BackupError> {
        let state = self
            .groups
            .states
            .get(&group)
            .ok_or(DecodeError::Invalid("a group without a state"))?
            .record();
        let needed = Needed::of(&self.folder, &self.groups, group)?;
        self.prepare_spans(group, &needed, &is_wanted)?;
        let runs =
            [Kind::History, Kind::Records].map(|kind| self.groups.runs((group, kind))).concat();
        let others = Overlay::of(&self.folder, &runs)?;
        let batches = self.table((group, Kind::Batches))?.index().flat_map(move |span| {
            let batches = span
                .and_then(|span| self.batches_of(&span, &|key| needed.has(key) && is_wanted(key)));
            or_error(batches.map(|it| it.into_iter().map(Ok)))
        });
        Ok(others.chain(batches).chain([Ok(state)]))
    }

    /// Checks that every offset has its batch, and fetches the small chunks side by side.
    fn prepare_spans(
        &self,
        group: u64,
        needed: &Needed,
        is_wanted: &Wanted,
    ) -> Result<(), BackupError> {
        let (mut saved, mut shared) = (SavedBatches::default(), BTreeSet::new());
        for span in self.table((group, Kind::Batches))?.index() {
            let span = span?;
            add_span(&mut saved, &span)?;
            if needed.has(&span.key) && is_wanted(&span.key) {
                shared.extend(
                    span.extents().iter().map(|it| it.chunk).filter(ChunkName::may_be_shared),
                );
            }
        }
        if needed.0.iter().any(|(id, offsets)| !saved.gaps(*id, offsets.clone()).is_empty()) {
            return Err(DecodeError::Invalid("a partition that lacks batches").into());
        }
        self.check(shared)?.pop().map_or(Ok(()), |(_, error)| Err(error))
    }

    fn batches_of(
        &self,
        span: &FileRecord,
        is_wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<VecDeque<Record>, BackupError> {
        let extents = span.extents().iter().filter(|_| is_wanted(&span.key));
        let content =
            extents.map(|it| self.read_extent(it)).collect::<Result<Vec<_>, _>>()?.concat();
        let mut batches = decode_all(content.into(), |input| Ok((input.bytes()?, input.bytes()?)))?;
        batches.retain(|(key, _)| is_wanted(key));
        Ok(batches)
    }

    pub(crate) fn accounts(&self, group: u64) -> Result<Vec<Record>, BackupError> {
        self.table((group, Kind::Accounts))?.collect()
    }

    pub(crate) fn file_records(&self) -> impl Iterator<Item = Result<FileRecord, BackupError>> {
        or_error(self.table(FILES).map(Overlay::index))
    }

    pub(crate) fn read_extent(&self, extent: &Extent) -> Result<Bytes, BackupError> {
        self.folder.read_extent(extent)
    }

    /// Reads chunks, and returns those that are damaged or missing.
    pub(crate) fn check(
        &self,
        chunks: BTreeSet<ChunkName>,
    ) -> Result<Vec<(ChunkName, BackupError)>, BackupError> {
        self.folder.check(&mut chunks.into_iter())
    }

    fn table(&self, table: (u64, Kind)) -> Result<Overlay, BackupError> {
        Overlay::of(&self.folder, self.groups.runs(table))
    }
}
