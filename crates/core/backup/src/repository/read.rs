//! Chooses a point, and reads it as a [`Backup`].

use super::cache::Cache;
use super::chunks::Folder;
use super::group::{Needed, add_span};
use super::link::Link;
use super::place::Place;
use super::point::{FILES, Groups, Kind, Point, utc_ms};
use super::prefetch::{Prefetcher, Repeats};
use super::runs::{Overlay, decode_all};
use super::{PointName, RecoveryKey, RestoreProgress, Store};
use crate::read::{Wanted, or_error};
use crate::{
    Backup, BackupDirectory, BackupError, ChunkName, FileRecord, Manifest, Record, RepeatedBlobs,
};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;
use synod_codec::DecodeError;
use synod_mvcc::SavedBatches;
use synod_partitions::TopicId;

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
        folder.set_cache(Cache::temporary());
        let point = Some(Arc::new(OpenPoint { folder, groups }));
        Ok(Backup { directory: self.location().into(), name: name.to_string(), manifest, point })
    }
}

/// An estimate of what a restore writes, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RestoreSize {
    /// Everything but the contents of files.
    pub groups_bytes: u64,
    /// The largest group, without messages.
    pub largest_group_bytes: u64,
    /// The contents of files.
    pub files_bytes: u64,
}

impl Backup {
    /// Whether it is in a store, not in a directory.
    #[must_use]
    pub fn is_in_store(&self) -> bool {
        self.folder_in_store().is_some()
    }

    fn folder_in_store(&self) -> Option<&Folder> {
        let folder = &*self.point.as_ref()?.folder;
        folder.place.store().map(|_| folder)
    }

    /// Lets reads wait for minutes while its store fails.
    pub fn be_patient(&self) {
        self.folder_in_store().into_iter().for_each(|folder| folder.store().be_patient());
    }

    /// Keeps what it downloads in an existing directory instead of a temporary one, and uses what is there. It leaves
    /// `reserve_bytes` of that disk free.
    pub fn cache_in(&self, directory: &Path, reserve_bytes: u64) {
        if let Some(folder) = self.folder_in_store() {
            folder.set_cache(Some(Cache::open(directory, reserve_bytes)));
        }
    }

    /// Reads the indexes of a backup in a store; `None` for one in a directory.
    ///
    /// # Errors
    /// The store fails. Damage is left for the restore to report.
    pub fn restore_size(&self) -> Result<Option<RestoreSize>, BackupError> {
        let point = self.point.as_ref().filter(|_| self.is_in_store());
        point.map(|point| point.restore_size()).transpose()
    }

    /// How far the reading of about `total_bytes` has come; `None` for a backup in a directory.
    #[must_use]
    pub fn progress(&self, total_bytes: u64) -> Option<RestoreProgress> {
        let folder = self.folder_in_store()?;
        Some(folder.progress.of(total_bytes, folder.store().last_cause()))
    }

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
        let Folder { place, key, cluster, .. } = &*point.folder;
        let newest = match place.store() {
            Some(store) => {
                store.choose(key, Choice::OfCluster { cluster: *cluster, at_ms: u64::MAX })
            }
            None => {
                let directory = BackupDirectory::at(&self.directory).with_key(Some(key.clone()));
                directory.newest_with_secrets(*cluster)
            }
        };
        newest?.secrets()
    }

    /// Whether it leaves out the messages of a topic. A group that could not be read may do so although the manifest does not.
    #[must_use]
    pub fn skips_topic(&self, topic: TopicId) -> bool {
        let mut groups = self.point.iter().flat_map(|point| point.groups.skipped_topics.values());
        groups.any(|skipped| skipped.contains(&topic))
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
    /// Opens the point that a manifest in a directory names. Nothing protects that manifest, so it must equal the point's own.
    pub(crate) fn in_directory(
        link: Arc<dyn Link>,
        key: &RecoveryKey,
        name: PointName,
        listed: &Manifest,
    ) -> Result<Option<Self>, BackupError> {
        let folder = Folder::at(Place::Directory(link), key, name.cluster);
        let point = match Point::load(&folder, name) {
            // The manifest has named the key and the format.
            Err(BackupError::OtherKey { path, .. } | BackupError::OtherFormat { path }) => {
                return Err(BackupError::Damaged {
                    path,
                    how: "its bytes were changed".to_owned(),
                });
            }
            point => point?,
        };
        let is_equal = point.manifest == Manifest { point: None, ..listed.clone() };
        Ok(is_equal.then_some(Self { folder, groups: point.groups }))
    }

    pub(crate) fn chunk(&self, chunk: ChunkName) -> Result<Bytes, BackupError> {
        self.folder.receive(self.folder.request(chunk))
    }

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
        let mut spans = self.plan_spans(group, &needed, &is_wanted)?;
        let runs =
            [Kind::History, Kind::Records].map(|kind| self.groups.runs((group, kind))).concat();
        let folder = Arc::clone(&self.folder);
        let others = Overlay::of(&self.folder, &runs)?.inspect(move |record| {
            let bytes = record.as_ref().map_or(0, |(key, value)| key.len() + value.len());
            folder.progress.add_done(bytes as u64);
        });
        let batches = self.table((group, Kind::Batches))?.index().flat_map(move |span| {
            let batches = span.and_then(|span| {
                batches_of(&mut spans, &span, &|key| needed.has(key) && is_wanted(key))
            });
            or_error(batches.map(|it| it.into_iter().map(Ok)))
        });
        Ok(others.chain(batches).chain([Ok(state)]))
    }

    /// Checks that every offset has its batch, and returns the reader of the wanted spans.
    fn plan_spans(
        &self,
        group: u64,
        needed: &Needed,
        is_wanted: &Wanted,
    ) -> Result<Prefetcher, BackupError> {
        let mut saved = SavedBatches::default();
        let mut spans = Prefetcher::new(&self.folder, Repeats::Everything);
        for span in self.table((group, Kind::Batches))?.index() {
            let span = span?;
            add_span(&mut saved, &span)?;
            if needed.has(&span.key) && is_wanted(&span.key) {
                spans.plan(span.extents());
            } else {
                self.folder.progress.add_skipped(span.stored_bytes());
            }
        }
        if needed.0.iter().any(|(id, offsets)| !saved.gaps(*id, offsets.clone()).is_empty()) {
            return Err(DecodeError::Invalid("a partition that lacks batches").into());
        }
        Ok(spans)
    }

    /// The reader of the wanted objects, which must be read in the order of their records.
    pub(crate) fn plan_files(&self, is_wanted: &dyn Fn(&FileRecord) -> bool) -> Prefetcher {
        let mut objects = Prefetcher::new(&self.folder, Repeats::Nothing);
        let mut wanted_blobs = RepeatedBlobs::default();
        let mut all_blobs = RepeatedBlobs::default();
        // Their reader meets the same errors.
        for record in self.file_records().flatten() {
            let is_in_size = !all_blobs.is_repeated(&record);
            if is_wanted(&record) && !wanted_blobs.is_repeated(&record) {
                objects.plan(record.extents());
            } else if is_in_size {
                self.folder.progress.add_skipped(record.stored_bytes());
            }
        }
        objects
    }

    fn restore_size(&self) -> Result<RestoreSize, BackupError> {
        let mut size = RestoreSize::default();
        for (&(group, kind), table) in &self.groups.tables {
            size.groups_bytes += table.bytes();
            size.largest_group_bytes = size.largest_group_bytes.max(table.bytes());
            if !kind.is_index() {
                continue;
            }
            let records = or_error(self.table((group, kind)).map(Overlay::index));
            let mut blobs = RepeatedBlobs::default();
            let new_bytes = |record: Result<FileRecord, BackupError>| {
                let record = record?;
                let is_repeated = kind == Kind::Files && blobs.is_repeated(&record);
                Ok(if is_repeated { 0 } else { record.stored_bytes() })
            };
            let bytes = records.map(new_bytes).sum();
            let bytes: u64 = super::chunks::unless_store_fails(bytes)?.unwrap_or(0);
            if kind == Kind::Files {
                size.files_bytes += bytes;
            } else {
                size.groups_bytes += bytes;
            }
        }
        Ok(size)
    }

    pub(crate) fn accounts(&self, group: u64) -> Result<Vec<Record>, BackupError> {
        self.table((group, Kind::Accounts))?.collect()
    }

    pub(crate) fn file_records(&self) -> impl Iterator<Item = Result<FileRecord, BackupError>> {
        or_error(self.table(FILES).map(Overlay::index))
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

fn batches_of(
    spans: &mut Prefetcher,
    span: &FileRecord,
    is_wanted: &dyn Fn(&[u8]) -> bool,
) -> Result<VecDeque<Record>, BackupError> {
    let extents = span.extents().iter().filter(|_| is_wanted(&span.key));
    let content = extents.map(|extent| spans.read(extent)).collect::<Result<Vec<_>, _>>()?.concat();
    let mut batches = decode_all(content.into(), |input| Ok((input.bytes()?, input.bytes()?)))?;
    batches.retain(|(key, _)| is_wanted(key));
    Ok(batches)
}
