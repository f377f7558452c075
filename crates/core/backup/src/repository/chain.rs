//! Writes the points of a cluster, each on top of the one before.

use super::chunks::{Folder, unless_store_fails};
use super::point::{FILES, Groups, Kind, Point, utc_ms};
use super::references::References;
use super::runs::{Overlay, RunWriter, Table};
use super::uploads::Uploads;
use super::{Lineage, Maintained, Maintenance, PointId, PointName, RecoveryKey, Store};
use crate::{BackupError, ChunkName, FilesPart, Manifest, Record, Source};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_mvcc::{Inventory, SavedBatches};
use synod_partitions::TopicId;

/// Once a point has renewed old bases of this size, the others wait for later points. So none is late by much.
const RENEWED_BYTES_MAX: u64 = 64 << 20;

/// How far the clock of another copy of the cluster may be behind, for its points to be noticed at once. Each maintenance
/// notices all of them.
const FOREIGN_CLOCK_LAG_MS_MAX: u64 = 3_600_000;

/// The points of one cluster, for the member that writes them now.
pub struct Chain {
    pub(super) uploads: Uploads,
    /// The sequence of the newest point, even if that cannot be read. A provisional one does not count: the next passes over it.
    parent: u64,
    /// The newest point, if the next one can build on it.
    last: Option<(PointName, Option<FilesPart>)>,
    /// Its groups, without the tables that were found damaged.
    pub(super) earlier: Groups,
    /// What their indexes have, as far as they were read.
    pub(super) batches: BTreeMap<u64, SavedBatches>,
    /// The newest point when the chain was opened, if that was not the cluster's own.
    foreign: Option<PointName>,
    /// The time of the point before the newest one, if this chain knows it.
    previous_ms: Option<u64>,
    /// What the last maintenance has read, unless it found damage.
    references: Arc<Mutex<Option<References>>>,
}

/// Writes one point. If it is dropped before [`PointWriter::finish`], there is none.
pub struct PointWriter<'a> {
    pub(super) chain: &'a mut Chain,
    pub(super) time_ms: u64,
    pub(super) groups: Groups,
    pub(super) batches: BTreeMap<u64, SavedBatches>,
    /// The point refers to none of these chunks.
    pub(super) damaged: BTreeSet<ChunkName>,
    pub(super) renewed_bytes: u64,
    /// The groups of which it uses nothing from the point before.
    pub(super) reread: BTreeSet<u64>,
    /// What it has read from the cluster.
    pub read_bytes: u64,
    /// The inventory of each group that it has saved, if this is set before.
    pub inventories: Option<BTreeMap<u64, Inventory>>,
}

impl Chain {
    /// Continues the points of a cluster. No earlier writer may have had this `term` or a higher one.
    ///
    /// # Errors
    /// The store fails, has a point of a later writer, or is claimed by another copy of the cluster.
    pub fn open(
        store: &Store,
        key: &RecoveryKey,
        cluster: u64,
        term: u32,
        lineage: Lineage,
    ) -> Result<Self, BackupError> {
        let folder = Folder::new(store, key, cluster);
        // The term is the high half, so all points of a later runner sort after those of an earlier one.
        let sequence = u64::from(term) << 32;
        let recorded = lineage.recorded.sequence;
        let newest = store.points_of(cluster)?.valid.pop().filter(|it| it.sequence >= recorded);
        let parent = newest.map_or(recorded, |it| it.sequence);
        let foreign = newest.filter(|point| !lineage.has(*point));
        if foreign.is_some() {
            store.check_claim(cluster, lineage.claim)?;
        }
        if parent >= sequence {
            return Err(store.later_writer(cluster, (parent >> 32) as u32));
        }

        let point =
            newest.map(|name| unless_store_fails(Point::load(&folder, name))).transpose()?;
        let mut chain = Self::new(Uploads::open(folder, sequence, parent)?, parent);
        chain.foreign = foreign;
        match point {
            Some(Ok(point)) if foreign.is_some() => chain.share_chunks_with(&point)?,
            Some(Ok(point)) => {
                if point.is_provisional() {
                    chain.parent = point.name.parent;
                }
                chain.last = Some((point.name, point.manifest.files));
                chain.earlier = point.groups;
            }
            Some(Err(_)) | None => {}
        }
        Ok(chain)
    }

    /// A chain whose next point builds on nothing.
    pub(super) fn new(uploads: Uploads, parent: u64) -> Self {
        Self {
            uploads,
            parent,
            last: None,
            earlier: Groups::default(),
            batches: BTreeMap::new(),
            foreign: None,
            previous_ms: None,
            references: Arc::default(),
        }
    }

    /// Lets the next point share the chunks of its foreign parent. Their names follow from their content, so that is safe.
    fn share_chunks_with(&mut self, foreign: &Point) -> Result<(), BackupError> {
        for (run, is_index) in foreign.groups.all_runs() {
            let chunks = unless_store_fails(run.chunks(&self.uploads.folder, is_index))?;
            self.uploads
                .known
                .extend(chunks.into_iter().flatten().map(|chunk| (chunk.digest(), chunk)));
        }
        Ok(())
    }

    /// The point of another history that was the newest when the chain was opened.
    #[must_use]
    pub fn foreign_point(&self) -> Option<PointName> {
        self.foreign
    }

    /// Checks that a restore would choose the point that was just written.
    ///
    /// # Errors
    /// [`BackupError::LaterWriter`] if a point of a later term hides it. [`BackupError::ForeignPoint`] if another copy has
    /// written this far in the same term: the point is then deleted, and the chain is of no further use. The store does not list it, or fails.
    pub fn confirm_newest(&self, own: PointName) -> Result<(), BackupError> {
        let store = self.uploads.folder.store();
        let since_ms = self.previous_ms.map(|time_ms| time_ms.min(own.time_ms));
        let since_ms = since_ms.map(|time_ms| time_ms.saturating_sub(FOREIGN_CLOCK_LAG_MS_MAX));
        let mut points = store.points_since(own.cluster, since_ms)?;
        // A clone of a running machine has the same term.
        let was_first = |other: &PointName| {
            *other != own && other.term() == own.term() && other.sequence >= own.sequence
        };
        if points.iter().any(was_first) {
            store.delete(vec![own.object()])?;
            return Err(store.foreign_point(own.cluster));
        }
        match points.pop() {
            Some(newest) if newest == own => Ok(()),
            Some(newest) if newest > own => Err(store.later_writer(own.cluster, newest.term())),
            _ => Err(BackupError::Store {
                operation: "find",
                path: store.path(&own.object()),
                cause: "the store does not list what was just written".to_owned(),
            }),
        }
    }

    /// Refuses a key with which the points that a cluster has in a store cannot be read.
    ///
    /// # Errors
    /// That, or the store fails.
    pub fn check_key(store: &Store, key: &RecoveryKey, cluster: u64) -> Result<(), BackupError> {
        let newest = store.points_of(cluster)?.valid.pop();
        match newest.map(|name| Point::load(&Folder::new(store, key, cluster), name)) {
            Some(Err(error @ (BackupError::OtherKey { .. } | BackupError::Store { .. }))) => {
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Begins a point with states that were pinned before `time_ms`.
    ///
    /// # Errors
    /// The store fails, or has lost the last point. The next one then builds on nothing.
    pub fn begin(&mut self, time_ms: u64) -> Result<PointWriter<'_>, BackupError> {
        self.uploads.begin_attempt();
        if let Some(last) = self.last.as_ref().map(|it| it.0.object())
            && self.uploads.folder.place.get(&last).wait()?.is_none()
        {
            self.forget_all();
            let how = "it was deleted, so the next backup stores everything again".to_owned();
            return Err(BackupError::Damaged { path: self.uploads.folder.place.path(&last), how });
        }
        if !self.uploads.folder.damaged().is_empty() {
            self.forget_damaged_tables()?;
        }
        let damaged = self.uploads.folder.damaged().clone();
        self.uploads.known.retain(|_, chunk| !damaged.contains(chunk));
        Ok(PointWriter {
            chain: self,
            time_ms,
            groups: Groups::default(),
            batches: BTreeMap::new(),
            damaged,
            renewed_bytes: 0,
            reread: BTreeSet::new(),
            read_bytes: 0,
            inventories: None,
        })
    }

    fn forget_damaged_tables(&mut self) -> Result<(), BackupError> {
        let folder = &self.uploads.folder;
        for (id, table) in self.earlier.tables.clone() {
            for run in table.runs {
                if !unless_store_fails(run.chunks(folder, false))?
                    .is_ok_and(|it| it.is_disjoint(&folder.damaged()))
                {
                    self.earlier.tables.remove(&id);
                }
            }
        }
        self.batches.clear();
        Ok(())
    }

    /// What the store has taken in the last attempt, whether or not that has led to a point.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.uploads.written_bytes
    }

    /// Prunes and verifies up to the newest point; `None` if there is none. Every later writer must know of that point.
    #[must_use]
    pub fn maintenance(&self) -> Option<Maintenance> {
        let folder = &self.uploads.folder;
        Some(Maintenance {
            folder: Folder::new(folder.store(), &folder.key, folder.cluster),
            newest: self.last.as_ref()?.0,
            references: Arc::clone(&self.references),
        })
    }

    /// Has the next point store again what was found damaged.
    pub fn repair(&mut self, found: &Maintained) {
        self.uploads.folder.damaged().extend(&found.damaged_in_newest);
        if found.lacks_newest {
            self.forget_all();
        }
    }

    fn forget_all(&mut self) {
        (self.last, self.earlier, self.batches) = Default::default();
        self.uploads.known.clear();
        self.uploads.found.clear();
    }
}

impl PointWriter<'_> {
    /// How the cluster must announce it before [`PointWriter::finish`].
    #[must_use]
    pub fn id(&self) -> PointId {
        PointId { sequence: self.chain.uploads.sequence, time_ms: self.time_ms }
    }

    /// Whether there is a point before it.
    #[must_use]
    pub fn has_predecessor(&self) -> bool {
        self.chain.last.is_some()
    }

    /// The time for its manifest.
    #[must_use]
    pub fn time(&self) -> String {
        utc_ms(self.time_ms)
    }

    /// Saves the users and roles of a group, or with group 0 the cluster's own keys and settings.
    ///
    /// # Errors
    /// The store fails.
    pub fn accounts(&mut self, group: u64, mut records: Vec<Record>) -> Result<(), BackupError> {
        self.allow_reuse((group, Kind::Accounts))?;
        records.sort_unstable();
        let (uploads, mut run) = (&mut self.chain.uploads, RunWriter::default());
        for (key, value) in records {
            self.read_bytes += (key.len() + value.len()) as u64;
            run.add(uploads, key, Some(&value))?;
        }
        self.groups.tables.insert((group, Kind::Accounts), Table::of(run.finish(uploads)?, 0));
        Ok(())
    }

    /// The cluster's own keys and settings in the point before.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn earlier_secrets(&self) -> Result<Vec<Record>, BackupError> {
        Overlay::of(&self.chain.uploads.folder, self.chain.earlier.runs((0, Kind::Accounts)))?
            .collect()
    }

    /// Has a group saved whole, because it may have lost a part of what the point before has.
    pub fn reread(&mut self, group: u64) {
        self.reread.insert(group);
    }

    /// Has a group saved without the messages of a topic.
    pub fn skip_topic(&mut self, group: u64, topic: TopicId) {
        self.groups.skipped_topics.entry(group).or_default().insert(topic);
    }

    /// Whether the point before could not read a group.
    #[must_use]
    pub fn was_stale(&self, group: u64) -> bool {
        self.chain.earlier.stale.contains_key(&group)
    }

    /// Takes the state of a group from the point before, if that has it.
    pub fn keep_stale_group(&mut self, group: u64) -> Option<Source> {
        let state = *self.chain.earlier.states.get(&group)?;
        self.keep_stale(group, &[Kind::History, Kind::Records, Kind::Batches])?;
        self.groups.states.insert(group, state);
        match self.chain.earlier.skipped_topics.get(&group) {
            Some(topics) => self.groups.skipped_topics.insert(group, topics.clone()),
            None => self.groups.skipped_topics.remove(&group),
        };
        Some(Source { group, applied: state.applied().0, revision: state.revision().0 })
    }

    /// Takes the files from the point before, if that has them.
    pub fn keep_stale_files(&mut self) -> Option<FilesPart> {
        self.keep_stale(FILES.0, &[FILES.1]).and(self.earlier_files_part())
    }

    /// What the point before says of its files, if this one can build on them.
    #[must_use]
    pub fn earlier_files_part(&self) -> Option<FilesPart> {
        self.chain.earlier.tables.get(&FILES).and(self.chain.last.as_ref()?.1.clone())
    }

    fn keep_stale(&mut self, group: u64, kinds: &[Kind]) -> Option<()> {
        let (earlier, time_ms) = (&self.chain.earlier, self.chain.last.as_ref()?.0.time_ms);
        let tables = kinds
            .iter()
            .map(|kind| Some(((group, *kind), earlier.tables.get(&(group, *kind))?.clone())));
        self.groups.tables.extend(tables.collect::<Option<Vec<_>>>()?);
        self.groups.stale.insert(group, earlier.stale.get(&group).copied().unwrap_or(time_ms));
        Some(())
    }

    /// Whether this point renews the base of a table for its age.
    pub(super) fn renews(&mut self, table: &Table) -> bool {
        let renews = table.is_old(self.time_ms) && self.renewed_bytes < RENEWED_BYTES_MAX;
        self.renewed_bytes += if renews { table.bytes() } else { 0 };
        renews
    }

    /// Lets a new base share the chunks that have not changed since the last one.
    pub(super) fn allow_reuse(&mut self, table: (u64, Kind)) -> Result<(), BackupError> {
        let Chain { uploads, earlier, .. } = &mut *self.chain;
        if let Some(base) = earlier.runs(table).first() {
            let chunks = base.chunks(&uploads.folder, false)?;
            uploads.known.extend(chunks.into_iter().map(|chunk| (chunk.digest(), chunk)));
        }
        Ok(())
    }

    /// Waits until the store has all chunks.
    ///
    /// # Errors
    /// The store fails.
    pub fn await_chunks(&mut self) -> Result<(), BackupError> {
        self.chain.uploads.finish()
    }

    /// Writes the point's object, so that a restore can find it. Announce the point before, and call [`Chain::confirm_newest`] after.
    ///
    /// # Errors
    /// The store fails. The point may be listed until the next one passes over it.
    pub fn finish(mut self, manifest: Manifest) -> Result<PointName, BackupError> {
        self.await_chunks()?;
        let Self { chain, time_ms, groups, batches, damaged, .. } = self;
        let Uploads { folder, sequence, written_bytes, known, found, .. } = &mut chain.uploads;
        let name = PointName {
            cluster: folder.cluster,
            sequence: *sequence,
            parent: chain.parent,
            time_ms,
        };
        let point = Point { name, manifest, groups };
        let sealed = folder.key.seal(&name.object(), &point.encode());
        let bytes = sealed.len() as u64;
        folder.place.put(&name.object(), sealed).wait()?;
        *written_bytes += bytes;
        // Those that this point does not refer to may be pruned from now on.
        known.clear();
        found.clear();
        if point.groups.stale.is_empty() {
            folder.damaged().retain(|chunk| !damaged.contains(chunk));
        }
        if !point.is_provisional() {
            chain.parent = name.sequence;
        }
        let previous = chain.last.replace((name, point.manifest.files));
        chain.previous_ms = previous.map(|(previous, _)| previous.time_ms);
        (chain.earlier, chain.batches) = (point.groups, batches);
        Ok(name)
    }
}
