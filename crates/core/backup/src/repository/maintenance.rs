//! Prunes old points, and finds damage.

use super::chunks::{Folder, unless_store_fails};
use super::point::{Listing, Point};
use super::runs::DAY_MS;
use super::{PointName, RecoveryKey, Store};
use crate::chunk::bytes_of;
use crate::{BackupError, ChunkName};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// Which points stay. Ages count from the newest point, so backups that have stopped never expire.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// The confirmed time. Ages count from here instead if the newest point claims a later one.
    pub now_ms: u64,
    /// Every point up to this age.
    pub all_ms: u64,
    /// The first point of each day in UTC, up to this age.
    pub daily_ms: u64,
}

impl Retention {
    /// Nothing expires.
    pub const FOREVER: Self = Self { now_ms: 0, all_ms: 0, daily_ms: 0 };

    /// Splits ascending points into those that stay and those that go. The last one before each limit stays, too: it is the
    /// one to restore for that time, and after a long outage the only older one.
    fn split(self, points: &[PointName], now_ms: u64) -> (Vec<PointName>, Vec<PointName>) {
        let daily: Vec<_> = points
            .chunk_by(|a, b| a.time_ms / DAY_MS == b.time_ms / DAY_MS)
            .map(|day| day[0])
            .collect();
        let within = |points: &[PointName], age_ms: u64| {
            let older =
                points.iter().take_while(|it| it.time_ms < now_ms.saturating_sub(age_ms)).count();
            points[older.saturating_sub(1)..].to_vec()
        };
        let mut kept = BTreeSet::from_iter(within(points, self.all_ms));
        if self.daily_ms > self.all_ms {
            kept.extend(within(&daily, self.daily_ms));
        }
        points.iter().partition(|it| kept.contains(it))
    }
}

/// Work on the points up to one, and on their chunks. It takes about 150 bytes of memory for each chunk.
#[derive(Debug)]
pub struct Maintenance {
    pub(super) folder: Arc<Folder>,
    pub(super) newest: PointName,
}

/// What a store has after its maintenance.
#[derive(Debug, Default)]
pub struct Maintained {
    /// The number of points.
    pub points: u64,
    /// The size of the chunks.
    pub stored_bytes: u64,
    /// The number of points and chunks that were found damaged or missing.
    pub damaged_objects: u64,
    pub(super) damaged_in_newest: BTreeSet<ChunkName>,
    /// Whether it is unknown what the newest point refers to.
    pub(super) lacks_newest: bool,
}

/// The chunks that points refer to.
#[derive(Default)]
struct References {
    /// Each with its length, and whether the newest point does.
    chunks: BTreeMap<[u8; 32], (u64, bool)>,
    /// The roots of the runs that were read.
    runs: BTreeSet<(ChunkName, bool)>,
    /// Chunks up to this sequence may belong to something that cannot be read.
    unknown_through: u64,
}

fn sequence_in(id: &[u8; 32]) -> u64 {
    u64::from_be_bytes(*id.first_chunk().expect("a name has 32 bytes"))
}

impl Maintenance {
    /// Deletes the points that have expired, and the chunks that no other one needs. Checks that the other chunks exist. Each has a
    /// fixed moment in every `period_ms`, and is read if that lies within `elapsed_ms`.
    ///
    /// # Errors
    /// The store fails. Every point that is still listed is whole.
    pub fn run(
        &self,
        retention: Retention,
        elapsed_ms: Range<u64>,
        period_ms: u64,
    ) -> Result<Maintained, BackupError> {
        let (Self { folder, newest }, mut found) = (self, Maintained::default());
        let Listing { mut valid, mut passed_over } = folder.store.points_of(folder.cluster)?;
        valid.retain(|it| it <= newest);
        passed_over.retain(|it| it < newest);
        if valid.last() != Some(newest) {
            return Ok(Maintained { damaged_objects: 1, lacks_newest: true, ..found });
        }
        let (kept, expired) = retention.split(&valid, newest.time_ms.min(retention.now_ms));
        let references = self.references(&kept, &mut found)?;
        let stored = folder.store.list(&folder.chunks_folder(), |name, size| {
            Some((bytes_of(name.rsplit('/').next()?)?, size))
        })?;
        let mut stored = BTreeMap::from_iter(stored);
        let is_due = |id: &[u8; 32]| {
            let (moment, period_ms) = (
                u64::from_be_bytes(*id.last_chunk().expect("a name has 32 bytes")) >> 1,
                period_ms.max(1),
            );
            (elapsed_ms.start + moment) / period_ms != (elapsed_ms.end + moment) / period_ms
        };
        let doubtful =
            references.chunks.iter().filter(|(id, _)| is_due(id) || !stored.contains_key(*id));
        folder.check(&mut doubtful.map(|(id, (length, _))| {
            ChunkName::new(crate::chunk::FILE_DATA_DIRECTORY, *id, *length)
        }))?;
        let mut damaged = folder.damaged().clone();
        found.damaged_objects += damaged.len() as u64;
        damaged.retain(|chunk| {
            references.chunks.get(chunk.sha256()).is_some_and(|(_, in_newest)| *in_newest)
        });
        found.points = valid.len() as u64;
        // An older point may be the last one that restores.
        if !found.lacks_newest && damaged.is_empty() {
            // In this order: a point counts again once the one that passed over it is gone.
            for points in [passed_over, expired] {
                folder.store.delete(points.iter().map(PointName::object).collect())?;
            }
            let judged = references.unknown_through + 1..=newest.sequence;
            let garbage = stored.extract_if(.., |id, _| {
                judged.contains(&sequence_in(id)) && !references.chunks.contains_key(id)
            });
            folder.store.delete(garbage.map(|(id, _)| folder.object_of(&id)).collect())?;
            found.points = kept.len() as u64;
        }
        Ok(Maintained { stored_bytes: stored.values().sum(), damaged_in_newest: damaged, ..found })
    }

    fn references(
        &self,
        points: &[PointName],
        found: &mut Maintained,
    ) -> Result<References, BackupError> {
        let mut references = References::default();
        for name in points.iter().rev() {
            let (References { chunks, runs, unknown_through }, is_newest) =
                (&mut references, *name == self.newest);
            let Ok(point) = unless_store_fails(Point::load(&self.folder, *name))? else {
                *unknown_through = name.sequence.max(*unknown_through);
                found.damaged_objects += 1;
                found.lacks_newest |= is_newest;
                continue;
            };
            for (run, is_index) in
                point.groups.all_runs().filter(|(run, is_index)| runs.insert((run.root, *is_index)))
            {
                let of_run = unless_store_fails(run.chunks(&self.folder, is_index))?
                    .unwrap_or_else(|_| {
                        *unknown_through = name.sequence.max(*unknown_through);
                        self.folder.damaged().clone()
                    });
                for chunk in of_run {
                    chunks.entry(*chunk.sha256()).or_insert((chunk.length(), is_newest));
                }
            }
        }
        Ok(references)
    }
}

impl Store {
    /// Reads every byte of these points, and a chunk that several have only once. Returns what is wrong with each one that was
    /// not pruned meanwhile.
    ///
    /// # Errors
    /// The store fails.
    pub fn verify(
        &self,
        key: &RecoveryKey,
        points: &[PointName],
    ) -> Result<Vec<(PointName, Vec<String>)>, BackupError> {
        let mut results = Vec::new();
        for points in points.chunk_by(|a, b| a.cluster == b.cluster) {
            let mut verifier = PointVerifier {
                folder: Folder::new(self, key, points[0].cluster),
                runs: BTreeMap::new(),
                intact: BTreeSet::new(),
            };
            for name in points {
                results.push((*name, verifier.problems_of(*name)?));
            }
        }
        let listed = BTreeSet::from_iter(self.points()?);
        results.retain(|(name, problems)| problems.is_empty() || listed.contains(name));
        Ok(results)
    }
}

struct PointVerifier {
    folder: Arc<Folder>,
    /// The problems of each run that was read, by its root.
    runs: BTreeMap<ChunkName, Vec<String>>,
    intact: BTreeSet<ChunkName>,
}

impl PointVerifier {
    fn problems_of(&mut self, name: PointName) -> Result<Vec<String>, BackupError> {
        let point = match unless_store_fails(Point::load(&self.folder, name))? {
            Ok(point) => point,
            Err(error) => return Ok(vec![error.to_string()]),
        };
        let mut problems = BTreeSet::new();
        for (run, is_index) in point.groups.all_runs() {
            if !self.runs.contains_key(&run.root) {
                let found = match unless_store_fails(run.chunks(&self.folder, is_index))? {
                    Ok(chunks) => self.check(chunks)?,
                    Err(error) => vec![error.to_string()],
                };
                self.runs.insert(run.root, found);
            }
            problems.extend(self.runs[&run.root].iter().cloned());
        }
        let Point { manifest, groups, .. } = point;
        let lacks_data =
            manifest.leaves_out_files || manifest.services.iter().any(|it| !it.missing.is_empty());
        if lacks_data || !manifest.missing.is_empty() || !groups.stale.is_empty() {
            problems.insert("incomplete: a part of the cluster could not be read then".to_owned());
        }
        Ok(problems.into_iter().collect())
    }

    fn check(&mut self, chunks: BTreeSet<ChunkName>) -> Result<Vec<String>, BackupError> {
        let damage = self
            .folder
            .check(&mut chunks.into_iter().filter(|chunk| self.intact.insert(*chunk)))?;
        damage.iter().for_each(|(chunk, _)| _ = self.intact.remove(chunk));
        Ok(damage.iter().map(|(_, error)| error.to_string()).collect())
    }
}
