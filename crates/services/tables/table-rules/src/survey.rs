//! Measures the tables in their groups, and decides on splits and repairs.

use crate::draft::{ownerships, unchanged};
use crate::layout::{self, OWNERSHIP};
use crate::limits::{GROUP_SIZE_FACTOR, MOVES_MAX, STEP_BYTES_MAX};
use crate::{Entry, Error, Hashes, Request, Result, Session, Table};
use bytes::Bytes;
use futures::future::join_all;
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, fields};
use synod_mvcc::{Range, Reader, Revision};

/// The size of a shard is estimated from so many parts of it.
const SAMPLES: u32 = 4;

/// The items that are read of each part.
const SAMPLE_ITEMS_MAX: u64 = 32;

/// The size of a shard or a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Size {
    /// The number of items.
    pub items: u64,
    /// Their size, estimated from samples.
    pub bytes: u64,
}

fields!(Size: items, bytes);

impl std::iter::Sum for Size {
    fn sum<I: Iterator<Item = Self>>(sizes: I) -> Self {
        sizes.fold(Self::default(), |sum, it| Self {
            items: sum.items + it.items,
            bytes: sum.bytes + it.bytes,
        })
    }
}

/// What one group has of a table.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    id: u64,
    version: u64,
    /// Of the ownership record.
    revision: Revision,
    /// Empty while a replica that has just started is counting its keys.
    shards: Vec<(Hashes, Size)>,
    /// The number of entries of each index.
    entries: Vec<(u64, u64)>,
}

fields!(Measured: id, version, revision as Revision, shards, entries);

/// The cost does not depend on the number of items: the key space keeps counts of its keys.
pub(crate) async fn measure(
    session: Session<'_>,
    group: GroupId,
    only: Option<u64>,
) -> Result<Vec<Measured>> {
    let owners = session.state(group)?.intent_owners(&layout::ownerships(only).into())?;
    session.resolve_all(group, Vec::from_iter(owners)).await?;
    let state = session.state(group)?;
    session
        .offload(move || {
            ownerships(&state, only)?
                .into_iter()
                .map(|(it, revision)| measure_table(&state, group, &it.table, revision))
                .collect()
        })
        .await
}

fn measure_table(
    state: &Reader,
    group: GroupId,
    table: &Table,
    revision: Revision,
) -> Result<Measured> {
    let mut measured = Measured {
        id: table.id,
        version: table.version,
        revision,
        shards: Vec::new(),
        entries: Vec::new(),
    };
    if state.key_count().is_some() {
        for hashes in table.hashes_in(group) {
            let parts = (0..SAMPLES)
                .map(|it| sample(state, layout::items(table.id, hashes.segment(it, SAMPLES))));
            measured.shards.push((hashes, parts.sum::<Result<_>>()?));
        }
        for index in table.named_indexes() {
            measured.entries.push((
                index.id,
                count(state, layout::with_prefix(&layout::index_prefix(table.id, index.id)))?,
            ));
        }
    }
    Ok(measured)
}

fn count(state: &Reader, keys: std::ops::Range<Bytes>) -> Result<u64> {
    Ok(state.range_stale(&Range { count_only: true, ..Range::of(keys.into()) })?.count)
}

fn sample(state: &Reader, keys: std::ops::Range<Bytes>) -> Result<Size> {
    let (items, mut read) = (count(state, keys.clone())?, Size::default());
    state.walk(keys, state.revision(), false, &mut |it| {
        read = Size {
            items: read.items + 1,
            bytes: read.bytes + Item::decode(it.value.clone()).map_or(0, |it| it.size() as u64),
        };
        read.items < SAMPLE_ITEMS_MAX && read.bytes < STEP_BYTES_MAX as u64
    })?;
    Ok(Size { items, bytes: read.bytes.saturating_mul(items) / read.items.max(1) })
}

fn bytes_in<'a>(tables: impl Iterator<Item = &'a Measured>) -> u64 {
    tables.flat_map(|table| &table.shards).map(|(_, size)| size.bytes).sum()
}

/// What the groups that have responded say of their tables.
#[derive(Clone, Debug, Default)]
pub struct Survey(BTreeMap<GroupId, BTreeMap<u64, Measured>>);

impl Survey {
    /// Asks the groups of one table, or all groups about all tables.
    pub async fn take(session: Session<'_>, only: Option<&Table>) -> Result<Self> {
        let groups =
            only.map_or(session.cluster.groups()?.data.clone(), |it| Vec::from_iter(it.groups()));
        let ask = |group| async move {
            let tables: Vec<Measured> = Session::of_node(session.cluster)
                .ask(group, Request::Measure(only.map(|it| it.id)))
                .await
                .ok()?;
            Some((group, tables.into_iter().map(|it| (it.id, it)).collect()))
        };
        Ok(Self(join_all(groups.into_iter().map(ask)).await.into_iter().flatten().collect()))
    }

    /// The size of all tables in one group, if it responds and has counted its keys.
    pub(crate) async fn bytes_of(session: Session<'_>, group: GroupId) -> Option<u64> {
        let asked = Session::of_node(session.cluster).ask(group, Request::Measure(None));
        let tables: Vec<Measured> = asked.await.ok()?;
        let has_counted = tables.iter().any(|table| !table.shards.is_empty());
        has_counted.then(|| bytes_in(tables.iter()))
    }

    /// How many table groups the measured data needs, if tables are spread from `group_bytes` on.
    #[must_use]
    pub fn groups_needed(&self, group_bytes: u64) -> usize {
        let bytes = bytes_in(self.0.values().flat_map(BTreeMap::values));
        let needed = bytes.div_ceil(group_bytes.saturating_mul(GROUP_SIZE_FACTOR));
        usize::try_from(needed).unwrap_or(usize::MAX)
    }

    /// Whether every group that has responded knew the size of its shards. A replica that has just started may not.
    #[must_use]
    pub fn has_all_sizes(&self) -> bool {
        self.0.values().flat_map(BTreeMap::values).all(|measured| !measured.shards.is_empty())
    }

    /// Whether all groups have responded.
    pub fn is_complete(&self, session: Session<'_>) -> Result<bool> {
        Ok(session.cluster.groups()?.data.iter().eq(self.0.keys()))
    }

    fn of(&self, id: u64) -> impl Iterator<Item = (GroupId, &Measured)> {
        self.0.iter().filter_map(move |(group, tables)| Some((*group, tables.get(&id)?)))
    }

    /// The size of a shard, if its group has told it.
    #[must_use]
    pub fn shard(&self, table: &Table, hashes: Hashes) -> Option<Size> {
        self.of(table.id).flat_map(|it| &it.1.shards).find(|it| it.0 == hashes).map(|it| it.1)
    }

    /// The size of all shards that were measured.
    #[must_use]
    pub fn size(&self, table: &Table) -> Size {
        self.of(table.id).flat_map(|it| &it.1.shards).map(|it| it.1).sum()
    }

    /// Whether [`Survey::size`] has every shard of a table.
    #[must_use]
    pub fn has_all_shards(&self, table: &Table) -> bool {
        table.shards.iter().all(|shard| self.shard(table, shard.hashes).is_some())
    }

    /// The most bytes that one group has of a table.
    #[must_use]
    pub fn largest_part(&self, table: &Table) -> u64 {
        self.of(table.id).map(|it| it.1.shards.iter().map(|it| it.1.bytes).sum()).max().unwrap_or(0)
    }

    /// The number of entries of the index with this id. Those of a move count twice.
    #[must_use]
    pub fn entries(&self, table: &Table, index: u64) -> u64 {
        self.of(table.id)
            .flat_map(|it| &it.1.entries)
            .filter(|it| it.0 == index)
            .map(|it| it.1)
            .sum()
    }

    /// Begins the moves that spread tables, so that none has more than `group_bytes` in a group while there are other groups.
    /// Returns the tables that begin one, and whether no table needs one.
    pub async fn split(
        &self,
        session: Session<'_>,
        group_bytes: u64,
    ) -> Result<(Vec<Table>, bool)> {
        let mut pool: Vec<_> = self.0.keys().copied().collect();
        pool.sort_by_cached_key(|group| {
            self.0[group].values().flat_map(|it| &it.shards).map(|it| it.1.bytes + 1).sum::<u64>()
        });
        let (entries, mut begun) = (session.entries()?, Vec::new());
        // The moves of a group that is down must not keep the others from beginning.
        let can_move = |table: &Table| table.groups().iter().all(|it| pool.contains(it));
        let moving =
            entries.iter().filter(|it| it.table.moving.is_some() && can_move(&it.table)).count();
        let mut is_settled = true;
        for old in &entries {
            let (mut new, bytes) = (old.clone(), self.size(&old.table).bytes);
            // With powers of two, each item moves once on average.
            let needed = bytes
                .div_ceil(group_bytes)
                .next_power_of_two()
                .min(session.cluster.groups()?.data.len() as u64);
            new.table.spread = old.table.spread.max(needed as usize);
            new.table.moving = new.table.next_move(&pool, bytes);
            is_settled &= new.table.moving.is_none();
            let is_due = new.table.moving.is_some()
                && !old.table.is_busy()
                && can_move(&old.table)
                && moving + begun.len() < MOVES_MAX;
            if is_due && session.replace(Some(old), Some(new.clone()), Vec::new()).await.is_ok() {
                begun.push(new.table);
            }
        }
        Ok((begun, is_settled))
    }

    /// Gives every hash one owner again, after a recovery or a restore in which groups or their last entries were lost. The newest
    /// record of a table wins. `entries` are from before the survey. Returns the names of the tables whose records differed.
    pub async fn repair(&self, session: Session<'_>, entries: &[Entry]) -> Result<Vec<String>> {
        let mut tables: BTreeMap<_, _> =
            self.0.values().flat_map(BTreeMap::keys).map(|id| (*id, None)).collect();
        tables.extend(entries.iter().map(|it| (it.table.id, Some(it))));
        let agrees = |Entry { table, .. }: &Entry| {
            let expected = table.groups().into_iter().map(|group| (group, table.version));
            self.of(table.id).map(|(group, it)| (group, it.version)).eq(expected)
        };
        tables.retain(|_, entry| {
            entry.is_none_or(|it| !agrees(it) || session.check_repaired(&it.table).is_err())
        });
        let mut repaired = Vec::new();
        if !tables.is_empty() {
            session.cluster.confirm(GroupId::META).await?;
            session.refresh().await?;
        }
        // A group that has not responded may have the newest record.
        if !tables.is_empty() && self.is_complete(session)? {
            let now = session.entries()?;
            for (id, entry) in tables {
                // Otherwise the survey has only met an ordinary change.
                if entry == now.iter().find(|it| it.table.id == id) {
                    let name = self.repair_table(session, id, entry).await?;
                    repaired.extend((!entry.is_some_and(agrees)).then_some(name));
                }
            }
        }
        Ok(repaired)
    }

    async fn repair_table(
        &self,
        session: Session<'_>,
        id: u64,
        old: Option<&Entry>,
    ) -> Result<String> {
        let (key, newest) =
            (layout::key(OWNERSHIP, id), self.of(id).map(|(group, it)| (it.version, group)).max());
        let mut table = match newest.filter(|it| old.is_none_or(|old| it.0 > old.table.version)) {
            Some((_, group)) => {
                let (_, mut found): crate::host::Values =
                    session.ask(group, Request::Get(vec![key.clone()])).await?;
                crate::table::Ownership::decode(
                    found.pop().flatten().ok_or(Error::Conflict)?.value,
                )?
                .table
            }
            None => old.ok_or(Error::Conflict)?.table.clone(),
        };
        if old.is_none() && session.entry(&table.name).is_ok() {
            table.name = format!("{:.200}.recovered-{id:016x}", table.name);
        }
        let lives = |group: &GroupId| self.0.contains_key(group);
        let heir = table
            .groups()
            .into_iter()
            .chain(self.0.keys().copied())
            .find(lives)
            .ok_or(Error::Unavailable)?;
        let has_heir = table.shards.iter().any(|it| !lives(&it.group));
        table.shards.iter_mut().filter(|it| !lives(&it.group)).for_each(|it| it.group = heir);
        (table.moving, table.version, table.cluster) =
            (None, table.version + 1, session.cluster.id());
        // A group that has lost entries may lack those of a backfill, as may the items that a move has left with the heir.
        let is_behind = |group: &GroupId| {
            (has_heir && *group == heir)
                || self.0[group].get(&id).is_some_and(|it| it.version + 1 < table.version)
        };
        let (groups, behind): (_, Vec<_>) =
            (table.groups(), table.groups().into_iter().filter(is_behind).collect());
        for index in &mut table.indexes {
            index.backfilling = groups
                .iter()
                .filter(|it| behind.contains(it) || index.backfilling.contains(&it.0))
                .map(|it| it.0)
                .collect();
        }
        let preconditions =
            self.of(id).map(|(group, it)| (group, unchanged(key.clone(), it.revision))).collect();
        let (name, settings) =
            (table.name.clone(), old.map(|it| it.settings.clone()).unwrap_or_default());
        let quota_bytes = old.and_then(|entry| entry.quota_bytes);
        let repaired = Entry { table, settings, quota_bytes, revision: Revision(0) };
        session.replace(old, Some(repaired), preconditions).await.map(|()| name)
    }
}
