//! The names and the content of points.

use super::Store;
use super::chunks::Folder;
use super::runs::{Run, Table};
use crate::manifest_text::Labels;
use crate::{BackupError, Manifest};
use bytes::Bytes;
use jiff::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::SnapshotState;
use synod_partitions::TopicId;

/// What a listing of the store tells of a point. It is shown as its time, such as `2026-12-31T11-34-21.123Z`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct PointName {
    /// The cluster that it is of.
    pub cluster: u64,
    /// Orders the points of a cluster, whatever its clocks showed.
    pub sequence: u64,
    /// The sequence of the point before it; 0 for the first.
    pub(super) parent: u64,
    /// It has nothing that was written after this time, in milliseconds since 1970.
    pub time_ms: u64,
}

impl fmt::Display for PointName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&utc_ms(self.time_ms).replace(':', "-"))
    }
}

pub(super) fn utc_ms(time_ms: u64) -> String {
    format!("{:.3}", Timestamp::from_millisecond(time_ms.cast_signed()).unwrap_or(Timestamp::MAX))
}

impl PointName {
    /// The term of its writer.
    pub(super) fn term(&self) -> u32 {
        (self.sequence >> 32) as u32
    }

    pub(crate) fn object(&self) -> String {
        format!("{:016x}/points/{self}_{:x}_{:x}", self.cluster, self.sequence, self.parent)
    }

    pub(crate) fn of_object(object: &str) -> Option<Self> {
        let number = |digits| u64::from_str_radix(digits, 16).ok();
        let [cluster, _, date, time, sequence, parent] =
            object.split(['/', 'T', '_']).collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let time: Timestamp = format!("{date}T{}", time.replace('-', ":")).parse().ok()?;
        let name = Self {
            cluster: number(cluster)?,
            sequence: number(sequence)?,
            parent: number(parent)?,
            time_ms: time.as_millisecond().try_into().ok()?,
        };
        (name.object() == object).then_some(name)
    }
}

/// The points of one cluster, each list with the oldest first.
pub(super) struct Listing {
    pub(super) valid: Vec<PointName>,
    pub(super) passed_over: Vec<PointName>,
}

impl Store {
    /// The points of all clusters. Those of one cluster are in their order, and the cluster with the newest one comes last.
    ///
    /// # Errors
    /// The store cannot be listed.
    pub fn points(&self) -> Result<Vec<PointName>, BackupError> {
        let folders = self.folders()?.into_iter().filter(|it| it.len() == 16);
        let clusters = folders.filter_map(|it| u64::from_str_radix(&it, 16).ok());
        let mut points = clusters
            .map(|it| Ok(self.points_of(it)?.valid))
            .collect::<Result<Vec<_>, BackupError>>()?;
        points.sort_by_key(|points| points.last().map(|it| it.time_ms));
        Ok(points.concat())
    }

    /// The ascending points of a cluster, at least those from a time on.
    pub(super) fn points_since(
        &self,
        cluster: u64,
        time_ms: Option<u64>,
    ) -> Result<Vec<PointName>, BackupError> {
        let after = time_ms.map(|time_ms| utc_ms(time_ms).replace(':', "-")).unwrap_or_default();
        let mut all = self.list(&format!("{cluster:016x}/points"), &after, |name, _| {
            PointName::of_object(name)
        })?;
        all.sort_unstable();
        Ok(all)
    }

    pub(super) fn points_of(&self, cluster: u64) -> Result<Listing, BackupError> {
        let all = self.points_since(cluster, None)?;
        let (mut valid, mut passed_over) = (Vec::<PointName>::new(), Vec::new());
        for point in all.into_iter().rev() {
            let counts = valid.last().is_none_or(|later| point.sequence <= later.parent);
            if counts { valid.push(point) } else { passed_over.push(point) }
        }
        valid.reverse();
        passed_over.reverse();
        Ok(Listing { valid, passed_over })
    }
}

/// What a table of a group has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Kind {
    History = 1,
    Records = 2,
    Batches = 3,
    /// Users and roles. For group 0, the cluster's own keys and settings.
    Accounts = 4,
    Files = 5,
}

/// Stands for the group of files, whose id a restore does not keep.
pub(super) const FILES: (u64, Kind) = (0, Kind::Files);

impl Kind {
    const ALL: [Self; 5] =
        [Self::History, Self::Records, Self::Batches, Self::Accounts, Self::Files];

    /// Whether its records refer to other chunks.
    pub(super) fn is_index(self) -> bool {
        matches!(self, Self::Batches | Self::Files)
    }
}

/// What a point has of its groups.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    pub(super) tables: BTreeMap<(u64, Kind), Table>,
    pub(super) states: BTreeMap<u64, SnapshotState>,
    /// The groups that could not be read, each with the time of the older state that the point has instead.
    pub(super) stale: BTreeMap<u64, u64>,
    /// The groups whose records lack the messages of some topics, each with those.
    pub(super) skipped_topics: BTreeMap<u64, BTreeSet<TopicId>>,
}

impl Groups {
    pub(super) fn runs(&self, table: (u64, Kind)) -> &[Run] {
        self.tables.get(&table).map_or(&[], |it| &it.runs)
    }

    /// Each run, and whether it is of an index.
    pub(super) fn all_runs(&self) -> impl Iterator<Item = (Run, bool)> {
        self.tables
            .iter()
            .flat_map(|((_, kind), table)| table.runs.iter().map(|run| (*run, kind.is_index())))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) name: PointName,
    /// It names no chunks.
    pub(super) manifest: Manifest,
    pub(super) groups: Groups,
}

impl Point {
    /// Whether it has only some of the files, because their first copy was still under way.
    pub(super) fn is_provisional(&self) -> bool {
        self.manifest.leaves_out_files
            && self.groups.tables.contains_key(&FILES)
            && !self.groups.stale.contains_key(&FILES.0)
    }

    pub(super) fn load(folder: &Folder, name: PointName) -> Result<Self, BackupError> {
        let object = name.object();
        let sealed = folder.place.get(&object).wait()?;
        let path = folder.place.path(&object);
        let sealed = sealed.ok_or_else(|| match folder.place.store() {
            Some(_) => BackupError::NotFound { path },
            None => BackupError::Damaged { path, how: "it is missing".to_owned() },
        })?;
        Ok(Self::decode(name, folder.open(&object, sealed)?)?)
    }

    pub(super) fn encode(&self) -> Bytes {
        let (mut out, Groups { tables, states, stale, skipped_topics }) =
            (Writer::new(), &self.groups);
        out.string(&self.manifest.encode(Labels::Uniform)).varint(tables.len() as u64);
        tables
            .iter()
            .for_each(|((group, kind), table)| table.write(out.varint(*group).u8(*kind as u8)));
        out.varint(states.len() as u64);
        states.iter().for_each(|(group, state)| state.write(out.varint(*group)));
        out.varint(stale.len() as u64);
        stale.iter().for_each(|(group, time_ms)| _ = out.varint(*group).varint(*time_ms));
        for (group, topics) in skipped_topics {
            topics.iter().for_each(|topic| _ = out.varint(*group).raw(&topic.0));
        }
        out.into_bytes()
    }

    fn decode(name: PointName, content: Bytes) -> Result<Self, DecodeError> {
        let (mut input, mut groups) = (Reader::new(content), Groups::default());
        let manifest =
            Manifest::decode(&input.string()?).map_err(|_| DecodeError::Invalid("a manifest"))?;
        for _ in 0..input.count("tables")? {
            let (group, tag) = (input.varint()?, input.u8()?);
            let kind = Kind::ALL.into_iter().find(|it| *it as u8 == tag);
            let kind = kind.ok_or(DecodeError::UnknownTag("kind of a table", tag.into()))?;
            groups.tables.insert((group, kind), Table::read(&mut input)?);
        }
        for _ in 0..input.count("states")? {
            groups.states.insert(input.varint()?, SnapshotState::read(&mut input)?);
        }
        for _ in 0..input.count("stale groups")? {
            groups.stale.insert(input.varint()?, input.varint()?);
        }
        while input.remaining() > 0 {
            let group = input.varint()?;
            let topic = input.take(16)?.as_ref().try_into().expect("16 bytes were taken");
            groups.skipped_topics.entry(group).or_default().insert(TopicId(topic));
        }
        Ok(Self { name, manifest, groups })
    }
}
