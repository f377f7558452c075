//! What the catalog and each of its groups store about a table.

use crate::layout::{self, ITEM};
use crate::limits::{
    GLOBAL_INDEXES_MAX, INCLUDED_ATTRIBUTES_MAX, LOCAL_INDEXES_MAX, MOVE_BYTES_MAX,
};
use crate::{Attribute, Error, Index, IndexKind, KeySchema, Result};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_consensus::GroupId;
use synod_items::{Invalid, Item, ensure, fields};

/// The number of hashes.
const HASHES: u128 = 1 << 64;

/// A range of the hashes of partition keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hashes {
    /// The lowest one.
    pub first: u64,
    /// The highest one.
    pub last: u64,
}

fields!(Hashes: first, last);

impl Hashes {
    /// All hashes.
    pub const ALL: Self = Self { first: 0, last: u64::MAX };

    /// The part with this number, from 0, of `total` equal ones.
    #[must_use]
    pub fn segment(self, number: u32, total: u32) -> Self {
        let at = |number: u32| {
            u128::from(self.first) + self.width() * u128::from(number) / u128::from(total)
        };
        Self { first: at(number) as u64, last: at(number + 1).saturating_sub(1) as u64 }
    }

    /// Their share of all hashes, from 0 to 1.
    #[must_use]
    pub fn share(self) -> f64 {
        self.width() as f64 / HASHES as f64
    }

    pub(crate) fn contains(self, hash: u64) -> bool {
        (self.first..=self.last).contains(&hash)
    }

    fn width(self) -> u128 {
        u128::from(self.last - self.first) + 1
    }
}

/// A part of a table, and its owner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shard {
    /// The part.
    pub hashes: Hashes,
    /// The owner.
    pub group: GroupId,
}

fields!(Shard: hashes, group as GroupId);

/// The end of a shard, or a whole one, on its way to another group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Move {
    /// What moves.
    pub hashes: Hashes,
    /// The owner until the hand-over.
    pub source: GroupId,
    /// The owner afterwards.
    pub target: GroupId,
}

fields!(Move: hashes, source as GroupId, target as GroupId);

/// The definition of a table, and where its items are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Table {
    /// Random, so that not even a recovered catalog uses one again.
    pub id: u64,
    /// Rises with every change of this record.
    pub version: u64,
    /// Its name.
    pub name: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// Its primary key.
    pub key: KeySchema,
    /// Its indexes, and its time to live.
    pub indexes: Vec<Index>,
    pub(crate) last_index: u64,
    /// Ascending, and without gaps.
    pub shards: Vec<Shard>,
    /// Over how many groups it should be spread evenly.
    pub spread: usize,
    /// The move in progress.
    pub moving: Option<Move>,
    /// Whether it ever had a change feed, which needs a revision for each write of an item.
    pub is_followed: bool,
    /// The id of the cluster in which its records last agreed. In any other, nothing changes the table until the repair.
    pub(crate) cluster: u64,
}

fields!(Table: id, version, name, created_ms, key, indexes, last_index, shards, spread, moving, is_followed, cluster);

/// The record by which a group decides whether it may read and write an item.
#[derive(Clone, Debug)]
pub(crate) struct Ownership {
    pub(crate) table: Table,
    /// Whether the hashes of the move take no writes.
    pub(crate) is_frozen: bool,
}

fields!(Ownership: table, is_frozen);

impl Table {
    /// A table for [`Session::create`](crate::Session::create).
    #[must_use]
    pub fn new(name: String, key: KeySchema) -> Self {
        let (indexes, shards) = Default::default();
        Self {
            id: 0,
            version: 0,
            name,
            created_ms: 0,
            key,
            indexes,
            last_index: 0,
            shards,
            spread: 1,
            moving: None,
            is_followed: false,
            cluster: 0,
        }
    }

    /// Fails if the index does not fit the table.
    pub fn add_index(
        &mut self,
        name: String,
        kind: IndexKind,
        key: KeySchema,
        included: Option<Vec<String>>,
    ) -> Result<()> {
        ensure!(self.indexes.iter().all(|it| it.name != name), "The index {name} already exists");
        if kind == IndexKind::Local {
            ensure!(
                self.key.0.len() == 2 && key.0.len() == 2,
                "The local index {name} and its table both need a sort key"
            );
            ensure!(
                key.0[0] == self.key.0[0],
                "The local index {name} must have the partition key of its table"
            );
        }
        for known in self
            .attributes()
            .into_iter()
            .filter(|it| kind != IndexKind::Expiry && key.has(&it.name))
        {
            ensure!(
                key.0.contains(known),
                "The attribute {} is already defined with the type {:?}",
                known.name,
                known.kind
            );
        }
        let count_max =
            if kind == IndexKind::Local { LOCAL_INDEXES_MAX } else { GLOBAL_INDEXES_MAX };
        if self.indexes_of(kind).count() >= count_max {
            let text = format!(
                "A table has at most {LOCAL_INDEXES_MAX} local and {GLOBAL_INDEXES_MAX} global indexes"
            );
            return Err(if self.shards.is_empty() {
                Error::Invalid(text)
            } else {
                Error::Limit(text)
            });
        }
        self.last_index += 1;
        let backfilling = self.groups().iter().map(|it| it.0).collect();
        self.indexes.push(Index { id: self.last_index, name, kind, key, included, backfilling });
        let included = self.indexes.iter().filter_map(|it| it.included.as_ref()).flatten().count();
        ensure!(
            included <= INCLUDED_ATTRIBUTES_MAX,
            "The indexes of a table have at most {INCLUDED_ATTRIBUTES_MAX} NonKeyAttributes"
        );
        Ok(())
    }

    /// Its indexes of one kind.
    pub fn indexes_of(&self, kind: IndexKind) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(move |it| it.kind == kind)
    }

    /// The indexes that clients can query.
    pub fn named_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(|it| it.kind != IndexKind::Expiry)
    }

    /// The attribute with the time of expiry.
    #[must_use]
    pub fn time_to_live(&self) -> Option<&str> {
        self.indexes_of(IndexKind::Expiry).next().map(|it| it.key.0[0].name.as_str())
    }

    /// The attributes of its key and of those of its indexes.
    #[must_use]
    pub fn attributes(&self) -> BTreeSet<&Attribute> {
        self.named_indexes().flat_map(|it| &it.key.0).chain(&self.key.0).collect()
    }

    /// The key under which a whole item is stored.
    pub(crate) fn place(&self, item: &Item) -> Result<Bytes, Invalid> {
        self.key.key(&layout::key(ITEM, self.id), item).map(Bytes::from)
    }

    /// The key under which the item with this primary key is stored.
    pub fn find(&self, key: &Item) -> Result<Bytes, Invalid> {
        let typed = |Attribute { name, kind }: &Attribute| format!("{name} ({kind:?})");
        let names = || self.key.0.iter().map(typed).collect::<Vec<_>>().join(" and ");
        let has = |attribute: &Attribute| {
            key.get(&attribute.name).is_some_and(|value| value.scalar() == Some(attribute.kind))
        };
        let fits = key.len() == self.key.0.len() && self.key.0.iter().all(has);
        ensure!(
            fits,
            "The provided key element does not match the schema: a key of {} has exactly {}",
            self.name,
            names()
        );
        self.place(key)
    }

    /// Refuses values that cannot be keys of the indexes. An update may keep those that are older than their index.
    pub(crate) fn check_index_keys(&self, item: &Item, kept: Option<&Item>) -> Result<(), Invalid> {
        for index in self.named_indexes() {
            for (at, Attribute { name, .. }) in index.key.0.iter().enumerate() {
                if let Some(value) =
                    item.get(name).filter(|it| Some(*it) != kept.and_then(|old| old.get(name)))
                {
                    index
                        .key
                        .check(at, value)
                        .map_err(|why| Invalid(format!("{why}, for the index {}", index.name)))?;
                }
            }
        }
        Ok(())
    }

    /// The groups with an ownership record: the owners, and the target of the move.
    #[must_use]
    pub fn groups(&self) -> BTreeSet<GroupId> {
        self.shards.iter().map(|it| it.group).chain(self.moving.map(|it| it.target)).collect()
    }

    pub(crate) fn shard(&self, hash: u64) -> Shard {
        self.shards[self.shards.partition_point(|it| it.hashes.last < hash)]
    }

    /// The group that owns the item which is stored under `key`.
    pub(crate) fn owner(&self, key: &[u8]) -> GroupId {
        self.shard(layout::hash_of(key)).group
    }

    pub(crate) fn hashes_in(&self, group: GroupId) -> impl Iterator<Item = Hashes> {
        self.shards.iter().filter(move |it| it.group == group).map(|it| it.hashes)
    }

    /// The next step towards equal shares. `pool` has the groups that may take a shard, the best one first.
    #[must_use]
    pub fn next_move(&self, pool: &[GroupId], bytes: u64) -> Option<Move> {
        /// Shares differ by the remainders of divisions.
        const TOLERANCE: u128 = 1 << 16;
        let mut groups = Vec::from_iter(self.groups());
        let added: Vec<_> = pool
            .iter()
            .filter(|it| !groups.contains(it))
            .take(self.spread.saturating_sub(groups.len()))
            .collect();
        groups.extend(added);
        let (share, width) = (HASHES / groups.len() as u128, |group| {
            self.hashes_in(group).map(Hashes::width).sum::<u128>()
        });
        let source = *groups.iter().find(|it| width(**it) > share + TOLERANCE)?;
        let target = *groups.iter().find(|it| width(**it) + TOLERANCE < share)?;
        let (from, allowed) = (
            self.hashes_in(source).last()?,
            HASHES * u128::from(MOVE_BYTES_MAX) / u128::from(bytes.max(1)),
        );
        let wanted = (width(source) - share).min(share - width(target)).min(allowed);
        let first = if wanted + TOLERANCE < from.width() {
            from.last - (wanted - 1) as u64
        } else {
            from.first
        };
        Some(Move { hashes: Hashes { first, ..from }, source, target })
    }

    /// Whether a move or a backfill is in progress. No further move begins meanwhile.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.moving.is_some() || self.indexes.iter().any(|it| !it.backfilling.is_empty())
    }

    /// Ends the move by giving its hashes to the target.
    pub(crate) fn hand_over(&mut self) {
        let Some(Move { hashes, target, .. }) = self.moving.take() else { return };
        let (at, from) = (
            self.shards.partition_point(|it| it.hashes.last < hashes.first),
            self.shard(hashes.first),
        );
        let kept = (from.hashes != hashes)
            .then(|| Shard { hashes: Hashes { last: hashes.first - 1, ..from.hashes }, ..from });
        self.shards.splice(at..=at, kept.into_iter().chain([Shard { hashes, group: target }]));
        let joined = |run: &[Shard]| Shard {
            hashes: Hashes { last: run[run.len() - 1].hashes.last, ..run[0].hashes },
            ..run[0]
        };
        self.shards =
            self.shards.chunk_by(|one, next| one.group == next.group).map(joined).collect();
    }
}
