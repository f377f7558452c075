//! Prunes old points, and finds damage.

use super::chunks::{Folder, unless_store_fails};
use super::point::{Listing, Point};
use super::references::{References, sequence_in};
use super::runs::DAY_MS;
use super::{PointName, RecoveryKey, Store};
use crate::chunk::bytes_of;
use crate::{BackupError, ChunkName};
use parking_lot::Mutex;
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
    pub(super) references: Arc<Mutex<Option<References>>>,
}

/// What a store has after its maintenance.
#[derive(Debug, Default)]
pub struct Maintained {
    /// The number of points.
    pub points: u64,
    /// The time of the oldest one.
    pub oldest_ms: u64,
    /// Whether nothing was done, because the point that it began with was passed over.
    pub is_outdated: bool,
    /// Whether the newest point is of a later term.
    pub has_later_writer: bool,
    /// The size of the chunks.
    pub stored_bytes: u64,
    /// The number of points and chunks that were found damaged or missing.
    pub damaged_objects: u64,
    pub(super) damaged_in_newest: BTreeSet<ChunkName>,
    /// Whether it is unknown what the newest point refers to.
    pub(super) lacks_newest: bool,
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
        let Self { folder, newest, .. } = self;
        let Listing { mut valid, mut passed_over } = folder.store().points_of(folder.cluster)?;
        let has_later_writer = valid.last().is_some_and(|point| point.term() > newest.term());
        let is_replaced = passed_over.contains(newest);
        valid.retain(|it| it <= newest);
        passed_over.retain(|it| it < newest);
        if is_replaced {
            return Ok(Maintained { is_outdated: true, has_later_writer, ..Maintained::default() });
        }
        if valid.last() != Some(newest) {
            return Ok(Maintained {
                damaged_objects: 1,
                lacks_newest: true,
                ..Maintained::default()
            });
        }

        let (kept, expired) = retention.split(&valid, newest.time_ms.min(retention.now_ms));
        let is_due = |moment: u64| {
            let period_ms = period_ms.max(1);
            let moment = moment >> 1;
            (elapsed_ms.start + moment) / period_ms != (elapsed_ms.end + moment) / period_ms
        };
        let references = self.read_references(&kept, &is_due)?;
        let stored = folder.store().list(&folder.chunks_folder(), "", |name, size| {
            Some((bytes_of(name.rsplit('/').next()?)?, size))
        })?;
        let mut stored = BTreeMap::from_iter(stored);
        let mut found = self.find_damage(&references, &stored, &is_due)?;

        // An older point may be the last one that restores.
        let may_prune = !found.lacks_newest && found.damaged_in_newest.is_empty();
        if may_prune {
            // In this order: a point counts again once the one that passed over it is gone.
            for points in [passed_over, expired] {
                folder.store().delete(points.iter().map(PointName::object).collect())?;
            }
            let judged = references.unknown_through + 1..=newest.sequence;
            let garbage = stored.extract_if(.., |id, _| {
                judged.contains(&sequence_in(id)) && !references.chunks.contains_key(id)
            });
            folder.store().delete(garbage.map(|(id, _)| folder.object_of(&id)).collect())?;
        }
        let remaining = if may_prune { kept } else { valid };
        found.has_later_writer = has_later_writer;
        found.points = remaining.len() as u64;
        found.oldest_ms = remaining.first().map_or(0, |point| point.time_ms);
        found.stored_bytes = stored.values().sum();
        if found.damaged_objects == 0 {
            *self.references.lock() = Some(references);
        }
        Ok(found)
    }

    /// Reads the points that the last maintenance has not seen, and those whose moment has come.
    fn read_references(
        &self,
        kept: &[PointName],
        is_due: &dyn Fn(u64) -> bool,
    ) -> Result<References, BackupError> {
        let known = self.references.lock().take();
        let known = known.filter(|known| known.read_through <= self.newest.sequence);
        let mut references = known.unwrap_or_default();
        let read_through = references.read_through;
        for point in kept.iter().filter(|point| point.sequence <= read_through) {
            let digest = self.folder.key.digest(point.object().as_bytes());
            if is_due(moment_of(&digest)) {
                references.load(&self.folder, *point)?;
            }
        }
        references.update(&self.folder, kept)?;
        Ok(references)
    }

    /// Reads the chunks that are not listed, and those whose moment has come.
    fn find_damage(
        &self,
        references: &References,
        stored: &BTreeMap<[u8; 32], u64>,
        is_due: &dyn Fn(u64) -> bool,
    ) -> Result<Maintained, BackupError> {
        let is_doubtful = |id: &[u8; 32]| is_due(moment_of(id)) || !stored.contains_key(id);
        let doubtful = references.chunks.iter().filter(|(id, _)| is_doubtful(id));
        self.folder.check(&mut doubtful.map(|(id, used)| {
            ChunkName::new(crate::chunk::FILE_DATA_DIRECTORY, *id, used.length)
        }))?;
        let mut damaged = self.folder.damaged().clone();
        let damaged_objects = (damaged.len() + references.unreadable.len()) as u64;
        damaged.retain(|chunk| {
            references
                .chunks
                .get(chunk.sha256())
                .is_some_and(|used| used.last == self.newest.sequence)
        });
        Ok(Maintained {
            damaged_objects,
            damaged_in_newest: damaged,
            lacks_newest: references.unreadable.contains(&self.newest.sequence),
            ..Maintained::default()
        })
    }
}

/// A number that is spread evenly, from the end of a digest.
fn moment_of(digest: &[u8]) -> u64 {
    u64::from_be_bytes(*digest.last_chunk().expect("a digest is longer"))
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
