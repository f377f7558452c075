//! Collects the writes of one entry, and turns what they have read into its preconditions.

use crate::layout::{self, ITEM, OWNERSHIP, TOKEN};
use crate::limits::{ENTRY_BYTES_MAX, STEP_BYTES_MAX, STEP_KEYS_MAX};
use crate::table::Ownership;
use crate::{Error, Result, Session, Table};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, fields};
use synod_mvcc::{
    Compare, CompareOperator, CompareTarget, IntentWrite, KeyRange, KeyValue, Part, Range, Reader,
    Revision,
};

/// The value of a key, and the revision that wrote it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Stored {
    pub(crate) value: Bytes,
    pub(crate) revision: Revision,
}

fields!(Stored: value, revision as Revision);

impl From<KeyValue> for Stored {
    fn from(found: KeyValue) -> Self {
        Self { value: found.value, revision: found.mod_revision }
    }
}

/// Reads a key, whatever intent it has.
pub(crate) fn stored(state: &Reader, key: &Bytes) -> Result<Option<Stored>> {
    let found = match key.first() {
        Some(&(ITEM | TOKEN)) => {
            state.range_stale(&Range::of(KeyRange::single(key.clone())))?.keys.pop()
        }
        _ => state.get_and_cache(key.clone())?,
    };
    Ok(found.map(Stored::from))
}

/// The first keys of a range: enough for one step of background work. Also returns where the next step begins.
pub(crate) fn first_keys(
    state: &Reader,
    keys: std::ops::Range<Bytes>,
) -> Result<(Vec<KeyValue>, Bytes)> {
    let (mut found, mut bytes, mut next) = (Vec::new(), 0, keys.end.clone());
    state.walk(keys, state.revision(), false, &mut |it| {
        let is_full = found.len() >= STEP_KEYS_MAX || bytes >= STEP_BYTES_MAX;
        bytes += it.key.len() + it.value.len();
        if is_full {
            next = it.key.clone()
        } else {
            found.push(it.clone())
        }
        !is_full
    })?;
    Ok((found, next))
}

/// The ownership records of a group, or that of one table, with the revisions that wrote them.
pub(crate) fn ownerships(state: &Reader, only: Option<u64>) -> Result<Vec<(Ownership, Revision)>> {
    let found = state.range_stale(&Range::of(layout::ownerships(only).into()))?.keys;
    found.into_iter().map(|it| Ok((Ownership::decode(it.value)?, it.mod_revision))).collect()
}

pub(crate) fn equal(key: Bytes, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::single(key), operator: CompareOperator::Equal, target }
}

/// Revision 0 means that the key does not exist.
pub(crate) fn unchanged(key: Bytes, revision: Revision) -> Compare {
    equal(key, CompareTarget::Mod(revision))
}

/// An entry of one group in the making. Its reads see its earlier writes.
pub(crate) struct Draft {
    pub(crate) group: GroupId,
    /// `None` if `reads` has all keys already, from another node.
    state: Option<Reader>,
    revision: Revision,
    pub(crate) reads: BTreeMap<Bytes, Option<Stored>>,
    pub(crate) writes: BTreeMap<Bytes, Option<Bytes>>,
    ownerships: BTreeMap<u64, Arc<Ownership>>,
    bytes: usize,
    /// Whether an absent item must not even have existed in between. Otherwise a late copy of a transaction could commit after its
    /// retry was cancelled.
    pub(crate) is_strict: bool,
}

impl Draft {
    pub(crate) fn on(group: GroupId, state: &Reader) -> Self {
        Self {
            state: Some(state.clone()),
            ..Self::of_values(group, state.revision(), BTreeMap::new())
        }
    }

    pub(crate) fn of_values(
        group: GroupId,
        revision: Revision,
        reads: BTreeMap<Bytes, Option<Stored>>,
    ) -> Self {
        let (writes, ownerships) = Default::default();
        Self { group, state: None, revision, reads, writes, ownerships, bytes: 0, is_strict: false }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= ENTRY_BYTES_MAX
    }

    pub(crate) fn check_intent(&self, key: &Bytes) -> Result<()> {
        match &self.state {
            Some(state) if state.intents() > 0 && state.intent(key)?.is_some() => {
                Err(Error::Blocked(key.clone()))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>> {
        let value = match self.writes.get(key) {
            Some(written) => written.clone(),
            None => self.read(key)?,
        };
        // Each read counts, so that the work of a batch is bounded, too.
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        Ok(value)
    }

    fn read(&mut self, key: &Bytes) -> Result<Option<Bytes>> {
        if let Some(state) = self.state.as_ref().filter(|_| !self.reads.contains_key(key)) {
            self.check_intent(key)?;
            self.reads.insert(key.clone(), stored(state, key)?);
        }
        // A host returns only as many values as a transaction may have.
        Ok(self.reads.get(key).ok_or_else(Error::too_large)?.as_ref().map(|it| it.value.clone()))
    }

    pub(crate) fn record<T: Field>(&mut self, key: &Bytes) -> Result<Option<T>> {
        Ok(self.get(key)?.map(T::decode).transpose()?)
    }

    pub(crate) fn ownership(&mut self, table: u64) -> Result<Arc<Ownership>> {
        if !self.ownerships.contains_key(&table) {
            let found = self.record(&layout::key(OWNERSHIP, table))?.ok_or(Error::Misrouted)?;
            self.ownerships.insert(table, Arc::new(found));
        }
        Ok(Arc::clone(&self.ownerships[&table]))
    }

    /// The record of an item's table, if this group owns the item.
    pub(crate) fn readable(&mut self, key: &[u8]) -> Result<Arc<Ownership>> {
        Some(self.ownership(layout::table_of(key))?)
            .filter(|it| it.table.owner(key) == self.group)
            .ok_or(Error::Misrouted)
    }

    /// The record of an item's table, if this group may change the item now.
    pub(crate) fn writable(&mut self, key: &[u8]) -> Result<Arc<Ownership>> {
        let ownership = self.readable(key)?;
        let frozen = ownership
            .table
            .moving
            .filter(|it| ownership.is_frozen && it.hashes.contains(layout::hash_of(key)));
        if frozen.is_some() { Err(Error::Frozen) } else { Ok(ownership) }
    }

    pub(crate) fn set(&mut self, key: Bytes, value: Option<Bytes>) {
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.writes.insert(key, value);
    }

    /// Writes or deletes an item together with its index entries. `old` only counts if the table has an index.
    pub(crate) fn replace(
        &mut self,
        table: &Table,
        key: &Bytes,
        old: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<()> {
        let decode = |it: Option<Bytes>| {
            it.filter(|_| !table.indexes.is_empty()).map(Item::decode).transpose()
        };
        let items = [decode(old)?, decode(new.clone())?];
        for index in &table.indexes {
            let [before, after] = items.each_ref().map(|it| index.entry(key, it.as_ref()?));
            // A backfill skips the items that were written after it began.
            if before != after || !index.backfilling.is_empty() {
                before.into_iter().for_each(|it| self.set(it, None));
                after.into_iter().for_each(|it| self.set(it, Some(Bytes::new())));
            }
        }
        self.set(key.clone(), new);
        Ok(())
    }

    /// Deletes as many of these items as fit. Something else must make sure that they have not changed.
    pub(crate) fn delete_items(&mut self, table: &Table, items: Vec<KeyValue>) -> Result<()> {
        items.into_iter().try_for_each(|it| {
            if self.is_full() { Ok(()) } else { self.replace(table, &it.key, Some(it.value), None) }
        })
    }

    /// Ownership records get no guard: it would make all transactions of a table take turns. Changes of them drain instead.
    pub(crate) fn into_part(self) -> Part {
        let mut part = Part::default();
        for (key, found) in self.reads {
            if key[0] == ITEM && !self.writes.contains_key(&key) {
                part.writes.push((key.clone(), IntentWrite::Guard));
            }
            part.preconditions.push(match found {
                None if self.is_strict && matches!(key[0], ITEM | TOKEN) => Compare {
                    operator: CompareOperator::Less,
                    ..equal(key, CompareTarget::LastChange(self.revision.next()))
                },
                found => unchanged(key, found.map_or(Revision(0), |it| it.revision)),
            });
        }
        part.writes.extend(
            self.writes
                .into_iter()
                .map(|(key, it)| (key, it.map_or(IntentWrite::Delete, IntentWrite::put))),
        );
        part
    }

    /// Commits it, unless it writes nothing.
    pub(crate) async fn propose(self, session: Session<'_>) -> Result<()> {
        if self.writes.is_empty() {
            Ok(())
        } else {
            session.cluster.propose(self.group, self.into_part(), session.check).await
        }
    }
}
