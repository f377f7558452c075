//! Where the items of a request are, and how the node of a client reads them from there.

use crate::draft::{Draft, Stored};
use crate::host::Values;
use crate::layout::{self, OWNERSHIP};
use crate::table::Ownership;
use crate::{Entry, Error, ItemWrite, Request, Result, Session, Table};
use bytes::Bytes;
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::ensure;
use synod_mvcc::Revision;
use synod_transaction::{Snapshot, Wanted};

/// Where some items are, by this node's catalog. That may be out of date: the ownership records in the groups decide.
#[derive(Debug, Default)]
pub struct Located {
    entries: Vec<Arc<Entry>>,
    /// The group and the stored key of each item, in the order of the request. A token comes last.
    pub(crate) keys: Vec<(GroupId, Bytes)>,
}

impl Located {
    /// A table of the request. The catalog is read once for each, so all its items are routed by the same version.
    pub(crate) fn table(&mut self, session: Session<'_>, name: &str) -> Result<&Table> {
        if let Some(position) = self.entries.iter().position(|entry| entry.table.name == name) {
            return Ok(&self.entries[position].table);
        }
        self.entries.push(session.shared_entry(name)?);
        Ok(&self.entries.last().expect("an entry was just added").table)
    }

    fn tables(&self) -> impl Iterator<Item = &Table> {
        self.entries.iter().map(|entry| &entry.table)
    }

    /// Refuses writes if one of them may add data to a table that has reached its quota.
    pub(crate) async fn check_quotas(
        &self,
        session: Session<'_>,
        writes: &[ItemWrite],
    ) -> Result<()> {
        for entry in &self.entries {
            let Some(quota_bytes) = entry.quota_bytes else { continue };
            let table = &entry.table;
            let may_grow = writes
                .iter()
                .any(|write| write.table == table.name && write.change.action.may_add_data());
            if may_grow && session.cluster.recent_bytes(table).await >= quota_bytes {
                let of_stream = if table.is_followed {
                    ". If the table has a stream, its records count too, until they expire after a day"
                } else {
                    ""
                };
                return Err(Error::Limit(format!(
                    "The table {} has reached its quota of {quota_bytes} bytes. Nothing was written: delete items, or raise \
                     the quota with `synod table quota TABLE SIZE`{of_stream}",
                    table.name
                )));
            }
        }
        Ok(())
    }

    /// The keys to read in each group.
    #[must_use]
    pub fn by_group(&self) -> BTreeMap<GroupId, Vec<Bytes>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (group, key) in &self.keys {
            groups.entry(*group).or_default().push(key.clone());
        }
        groups
    }

    /// Refuses a request that names an item twice.
    pub(crate) fn check_distinct(&self) -> Result<()> {
        let is_distinct =
            self.keys.len() < 2 || BTreeSet::from_iter(&self.keys).len() == self.keys.len();
        ensure!(
            is_distinct,
            "Provided list of item keys contains duplicates: a request cannot include multiple operations on one item"
        );
        Ok(())
    }

    /// For each key, the position of its group's draft. `drafts` has one for each group, in the order of their ids.
    pub(crate) fn draft_positions(&self, drafts: &[Draft]) -> Vec<usize> {
        let position_of = |group: &GroupId| {
            let found = drafts.binary_search_by_key(group, |draft| draft.group);
            found.expect("each group of the request has a draft")
        };
        self.keys.iter().map(|(group, _)| position_of(group)).collect()
    }

    /// Reads the keys into one draft for each group. Each group is read at a moment of its own.
    pub(crate) async fn fetch(&self, session: Session<'_>) -> Result<Vec<Draft>> {
        let fetch_group = |(group, item_keys): (GroupId, Vec<Bytes>)| async move {
            // The records come first, because a host leaves out the last values of a large response.
            let mut keys = self.ownership_keys(&item_keys);
            keys.extend(item_keys);
            let (revision, values): Values = session.ask(group, Request::Get(keys.clone())).await?;
            let reads = keys.into_iter().zip(values).collect();
            let mut draft = Draft::of_values(group, Revision(revision), reads);
            if let Some(cache) = session.cluster.record_cache() {
                draft.decode_ownerships(cache)?;
            }
            Ok(draft)
        };
        try_join_all(self.by_group().into_iter().map(fetch_group)).await
    }

    /// The keys of the ownership records of the tables that these items belong to.
    fn ownership_keys(&self, item_keys: &[Bytes]) -> Vec<Bytes> {
        let has_item =
            |table: &&Table| item_keys.iter().any(|key| layout::table_of(key) == table.id);
        self.tables().filter(has_item).map(|table| layout::key(OWNERSHIP, table.id)).collect()
    }

    /// Reads the keys of all groups as of one moment, into one draft for each group. These drafts must not be committed.
    pub(crate) async fn fetch_together(&self, session: Session<'_>) -> Result<Vec<Draft>> {
        let wanted = |(group, keys)| (group, Wanted { keys, check: session.check });
        let wanted = self.by_group().into_iter().map(wanted).collect();
        let snapshots = session.cluster.read(wanted).await?;
        self.drafts_of(session, &snapshots).await
    }

    /// The drafts with the result of a read of [`Located::by_group`].
    async fn drafts_of(
        &self,
        session: Session<'_>,
        snapshots: &BTreeMap<GroupId, Snapshot>,
    ) -> Result<Vec<Draft>> {
        let ownerships = self.confirm_ownerships(session).await?;
        let mut drafts = Vec::new();
        for (group, keys) in self.by_group() {
            let snapshot = &snapshots[&group];
            session.check_rights(snapshot.required_rights)?;
            let values = snapshot.keys.iter().map(|found| found.clone().map(Stored::from));
            let reads = keys.into_iter().zip(values).chain(ownerships.clone()).collect();
            drafts.push(Draft::of_values(group, snapshot.revision, reads));
        }
        Ok(drafts)
    }

    /// Confirms that no table has changed since it was located, and returns the ownership records that its groups therefore had.
    ///
    /// A read of one moment cannot fetch those records itself: under contention it guards its keys, and a guard on an ownership record
    /// would hold up all transactions of the table.
    async fn confirm_ownerships(
        &self,
        session: Session<'_>,
    ) -> Result<BTreeMap<Bytes, Option<Stored>>> {
        session.refresh().await?;
        let mut records = BTreeMap::new();
        for table in self.tables() {
            if session.entry(&table.name)?.table != *table {
                return Err(Error::Misrouted);
            }
            let value = Ownership { table: table.clone(), is_frozen: false }.encode();
            let record = Stored { value, revision: Revision(0) };
            records.insert(layout::key(OWNERSHIP, table.id), Some(record));
        }
        Ok(records)
    }

    /// The first items, as far as the drafts have them. Fails if a group does not own its item.
    pub(crate) fn items_of(&self, mut drafts: Vec<Draft>) -> Result<Vec<Option<Bytes>>> {
        let mut items = Vec::new();
        for (position, (_, key)) in self.draft_positions(&drafts).into_iter().zip(&self.keys) {
            let draft = &mut drafts[position];
            draft.readable(key)?;
            let Some(found) = draft.reads.get(key) else { break };
            items.push(found.as_ref().map(|item| item.value.clone()));
        }
        Ok(items)
    }

    /// The items in the result of a read of [`Located::by_group`].
    pub async fn items_in(
        &self,
        session: Session<'_>,
        snapshots: &BTreeMap<GroupId, Snapshot>,
    ) -> Result<Vec<Option<Bytes>>> {
        self.items_of(self.drafts_of(session, snapshots).await?)
    }
}
