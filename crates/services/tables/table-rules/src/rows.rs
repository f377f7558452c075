//! Reads consecutive items of one group, or the items of consecutive index entries.

use crate::draft::stored;
use crate::host::writers_of;
use crate::layout::{self, INDEX_ENTRY, OWNERSHIP};
use crate::limits::{PAGE_BYTES_MAX, ROWS_MAX};
use crate::table::Ownership;
use crate::{Error, Hashes, Index, IndexKind, Request, Result, Session, Table};
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, fields};
use synod_mvcc::{KeyValue, Reader, Revision, TransactionId};

/// What to read in one group.
#[derive(Clone, Debug)]
pub struct RowRange {
    pub(crate) start: Bytes,
    pub(crate) end: Bytes,
    /// Only items with these hashes count, and the group must own them all. So no item is missed or read twice during a move.
    pub(crate) hashes: Vec<Hashes>,
    pub(crate) is_descending: bool,
    pub(crate) limit: usize,
    pub(crate) bytes_max: usize,
    /// The revision of a snapshot in which the group owns the items; `None` for the newest state.
    pub(crate) revision: Option<i64>,
}

fields!(RowRange: start, end, hashes, is_descending, limit, bytes_max, revision);

/// Which indexes return only the attributes that they project.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Projects {
    /// The query of a local index may need the others.
    Global,
    All,
}

/// The beginning of a [`RowRange`].
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// The key of each item or index entry, and the item. Of a global index, only the attributes that it projects.
    pub rows: Vec<(Bytes, Bytes)>,
    /// The last key that was visited, unless the range has ended.
    pub(crate) last: Option<Bytes>,
}

fields!(Rows: rows, last);

impl RowRange {
    /// The items that a shard of the table with this id has in a snapshot.
    #[must_use]
    pub fn of_snapshot(table: u64, hashes: Hashes, revision: Revision) -> Self {
        let std::ops::Range { start, end } = layout::items(table, hashes);
        Self {
            start,
            end,
            hashes: vec![hashes],
            is_descending: false,
            limit: ROWS_MAX,
            bytes_max: PAGE_BYTES_MAX,
            revision: Some(revision.0),
        }
    }

    /// Its part from `start` up to `end`, which is excluded. `None` if that is empty.
    #[must_use]
    pub fn within(&self, start: &[u8], end: &[u8]) -> Option<Self> {
        let start = start.max(&self.start[..]);
        let end = end.min(&self.end[..]);
        (start < end).then(|| Self {
            start: Bytes::copy_from_slice(start),
            end: Bytes::copy_from_slice(end),
            ..self.clone()
        })
    }

    /// Reads its beginning, and returns the rest of the range, too.
    pub async fn next(
        mut self,
        session: Session<'_>,
        group: GroupId,
    ) -> Result<(Rows, Option<Self>)> {
        let found: Rows = session.retry(|| session.ask(group, Request::Rows(self.clone()))).await?;
        let goes_on = found.last.as_ref().map(|last| self.skip_through(last));
        Ok((found, goes_on.map(|()| self)))
    }

    pub(crate) fn skip_through(&mut self, key: &Bytes) {
        if self.is_descending { self.end = key.clone() } else { self.start = layout::after(key) }
    }

    fn end_with(&mut self, key: &Bytes) {
        if self.is_descending { self.start = key.clone() } else { self.end = layout::after(key) }
    }

    pub(crate) fn is_of_index(&self) -> bool {
        self.start.first() == Some(&INDEX_ENTRY)
    }

    /// Waits only for the intents on what the first state shows: no later transaction was acknowledged before the request.
    pub(crate) async fn serve(
        mut self,
        session: Session<'_>,
        group: GroupId,
        projects: Projects,
    ) -> Result<Rows> {
        let record = layout::key(OWNERSHIP, layout::table_of(&self.start));
        let owners = writers_of(&session.state(group)?, [record].into_iter())?;
        session.resolve_all(group, owners).await?;
        let state = session.state(group)?;
        let (first, owners, read) = session
            .offload(move || {
                let first = self.read(&state, group, projects)?;
                first.last.iter().for_each(|last| self.end_with(last));
                self.writers(&state, &first).map(|owners| (first, owners, self))
            })
            .await?;
        if owners.is_empty() {
            return Ok(first);
        }
        session.resolve_all(group, owners).await?;
        let state = session.state(group)?;
        let second = session.offload(move || read.read(&state, group, projects)).await?;
        Ok(Rows { rows: second.rows, last: second.last.or(first.last) })
    }

    fn writers(&self, state: &Reader, found: &Rows) -> Result<Vec<TransactionId>> {
        if self.revision.is_some() {
            return Ok(Vec::new());
        }
        let mut owners = state.intent_owners(&(self.start.clone()..self.end.clone()).into())?;
        if self.is_of_index() {
            owners.extend(writers_of(
                state,
                found.rows.iter().map(|(entry, _)| layout::item_of_entry(entry)),
            )?);
        }
        Ok(Vec::from_iter(owners))
    }

    /// The table, if this group owns the range.
    fn owned_table(&self, state: &Reader, group: GroupId) -> Result<Table> {
        let record = stored(state, &layout::key(OWNERSHIP, layout::table_of(&self.start)))?
            .ok_or(Error::Misrouted)?;
        let table = Ownership::decode(record.value)?.table;
        let owns = |it: &Hashes| {
            table.shard(it.first).group == group && table.shard(it.first).hashes.contains(it.last)
        };
        let has_index = !self.is_of_index()
            || table.indexes.iter().any(|it| it.id == layout::hash_of(&self.start));
        if has_index && self.hashes.iter().all(owns) { Ok(table) } else { Err(Error::Misrouted) }
    }

    fn item_at(
        &self,
        state: &Reader,
        projection: Option<(&Table, &Index, &[String])>,
        found: &KeyValue,
    ) -> Result<Option<Bytes>> {
        if !self.is_of_index() {
            return Ok(Some(found.value.clone()));
        }
        let key = layout::item_of_entry(&found.key);
        if !self.hashes.iter().any(|it| it.contains(layout::hash_of(&key))) {
            return Ok(None);
        }
        let missing = || {
            Error::Fatal(
                "An index has an entry without an item: delete the index, and create it again"
                    .into(),
            )
        };
        let item = || Ok::<_, Error>(stored(state, &key)?.ok_or_else(missing)?.value);
        let Some((table, index, included)) = projection else {
            return item().map(Some);
        };
        let keys = || index.keys_in(&found.key, &table.key).ok_or_else(missing);
        let projected = if included.is_empty() {
            keys()?
        } else if !found.value.is_empty() {
            let (keys, stored) = (keys()?, Item::decode(found.value.clone())?);
            let others = stored.iter().filter(|(name, _)| keys.get(name).is_none());
            keys.iter()
                .chain(others)
                .map(|(name, value)| (name.to_owned(), value.clone()))
                .collect()
        } else {
            let is_projected = |name: &str| {
                table.key.has(name) || index.key.has(name) || included.iter().any(|it| it == name)
            };
            Item::decode(item()?)?.only(is_projected)
        };
        Ok(Some(projected.encode()))
    }

    /// The index of the range, and what it includes, if only some attributes are to be returned.
    fn projection<'a>(
        &self,
        table: &'a Table,
        projects: Projects,
    ) -> Option<(&'a Table, &'a Index, &'a [String])> {
        let index = table.indexes.iter().find(|it| it.id == layout::hash_of(&self.start))?;
        let is_projected = projects == Projects::All || index.kind == IndexKind::Global;
        let included = index.included.as_deref().filter(|_| is_projected)?;
        Some((table, index, included))
    }

    fn read(&self, state: &Reader, group: GroupId, projects: Projects) -> Result<Rows> {
        let table = self.revision.is_none().then(|| self.owned_table(state, group)).transpose()?;
        let indexed = table.as_ref().filter(|_| self.is_of_index());
        let projection = indexed.and_then(|table| self.projection(table, projects));
        let (mut read, mut visited, mut bytes, mut failure) = (Rows::default(), 0, 0, None);
        state.walk(
            self.start.clone()..self.end.clone(),
            self.revision.map_or(state.revision(), Revision),
            self.is_descending,
            &mut |found| {
                if let Ok(Some(item)) =
                    self.item_at(state, projection, found).map_err(|error| failure = Some(error))
                {
                    bytes += found.key.len() + item.len();
                    read.rows.push((found.key.clone(), item));
                }
                visited += 1;
                read.last = (read.rows.len() >= self.limit
                    || bytes >= self.bytes_max
                    || visited >= ROWS_MAX)
                    .then(|| found.key.clone());
                read.last.is_none() && failure.is_none()
            },
        )?;
        failure.map_or(Ok(read), Err)
    }
}
