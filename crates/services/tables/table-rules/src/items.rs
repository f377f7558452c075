//! Reads and writes items by their keys, on the node of a client.

use crate::draft::{Draft, Stored, stored, unchanged};
use crate::host::Values;
use crate::layout::{self, OWNERSHIP};
use crate::table::Ownership;
use crate::write::Token;
use crate::{
    Action, Error, ItemWrite, Reason, Request, Result, Session, Table, Transaction, Written,
};
use bytes::Bytes;
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, ensure};
use synod_mvcc::{Part, Revision};
use synod_transaction::{Snapshot, Wanted};

/// The name of a table, and a primary key.
pub type ItemKey = (String, Item);

/// Where some items are, by this node's catalog.
#[derive(Debug, Default)]
pub struct Located {
    tables: Vec<Table>,
    /// In the order of the request. A token comes last.
    keys: Vec<(GroupId, Bytes)>,
}

impl Located {
    fn table(&mut self, session: Session<'_>, name: &str) -> Result<&Table> {
        let at = self.tables.iter().position(|it| it.name == name).unwrap_or(self.tables.len());
        if at == self.tables.len() {
            self.tables.push(session.entry(name)?.table);
        }
        Ok(&self.tables[at])
    }

    /// The keys to read in each group.
    #[must_use]
    pub fn by_group(&self) -> BTreeMap<GroupId, Vec<Bytes>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        self.keys
            .iter()
            .for_each(|(group, key)| groups.entry(*group).or_default().push(key.clone()));
        groups
    }

    fn check_distinct(&self) -> Result<()> {
        let is_distinct =
            self.keys.len() < 2 || BTreeSet::from_iter(&self.keys).len() == self.keys.len();
        ensure!(
            is_distinct,
            "The request contains duplicates: it cannot include multiple operations on one item"
        );
        Ok(())
    }

    /// The position of the draft for the key at a position.
    fn draft_of(&self, drafts: &[Draft]) -> Vec<usize> {
        self.keys.iter().map(|(group, _)| drafts.partition_point(|it| it.group < *group)).collect()
    }

    /// Reads each group by itself.
    async fn fetch(
        &self,
        session: Session<'_>,
        request: fn(Vec<Bytes>) -> Request,
    ) -> Result<Vec<Draft>> {
        let fetch = |(group, mut keys): (_, Vec<_>)| async move {
            let tables = self
                .tables
                .iter()
                .filter(|it| keys.iter().any(|key: &Bytes| layout::table_of(key) == it.id));
            let records: Vec<_> = tables.map(|it| layout::key(OWNERSHIP, it.id)).collect();
            keys.splice(..0, records);
            let (revision, values): Values = session.ask(group, request(keys.clone())).await?;
            Ok(Draft::of_values(group, Revision(revision), keys.into_iter().zip(values).collect()))
        };
        try_join_all(self.by_group().into_iter().map(fetch)).await
    }

    async fn snapshots(&self, session: Session<'_>) -> Result<BTreeMap<GroupId, Snapshot>> {
        let wanted = self
            .by_group()
            .into_iter()
            .map(|(group, keys)| (group, Wanted { keys, check: session.check }));
        session.cluster.read(wanted.collect()).await
    }

    /// A contended read guards its keys, so the ownership records are not among them. The catalog shows that none has changed.
    async fn drafts_of(
        &self,
        session: Session<'_>,
        snapshots: &BTreeMap<GroupId, Snapshot>,
    ) -> Result<Vec<Draft>> {
        session.refresh().await?;
        let mut records = BTreeMap::new();
        for table in &self.tables {
            if session.entry(&table.name)?.table != *table {
                return Err(Error::Misrouted);
            }
            let value = Ownership { table: table.clone(), is_frozen: false }.encode();
            records.insert(
                layout::key(OWNERSHIP, table.id),
                Some(Stored { value, revision: Revision(0) }),
            );
        }
        let draft = |(group, keys): (_, Vec<_>)| {
            let Snapshot { revision, required_rights, keys: found, .. } = &snapshots[&group];
            let values = keys.into_iter().zip(found.iter().map(|it| it.clone().map(Stored::from)));
            session.check_rights(*required_rights).map(|()| {
                Draft::of_values(group, *revision, values.chain(records.clone()).collect())
            })
        };
        self.by_group().into_iter().map(draft).collect()
    }

    /// The first items, as far as the drafts have them.
    fn items_of(&self, mut drafts: Vec<Draft>) -> Result<Vec<Option<Bytes>>> {
        let mut items = Vec::new();
        for (at, (_, key)) in self.draft_of(&drafts).into_iter().zip(&self.keys) {
            drafts[at].readable(key)?;
            let Some(found) = drafts[at].reads.get(key) else { break };
            items.push(found.clone().map(|it| it.value));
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

impl Session<'_> {
    /// Checks keys, and finds their groups.
    pub fn locate(self, keys: &[ItemKey]) -> Result<Located> {
        let mut located = Located::default();
        for (name, key) in keys {
            let table = located.table(self, name)?;
            let place = table.find(key).map(|key| (table.owner(&key), key))?;
            located.keys.push(place);
        }
        Ok(located)
    }

    /// Reads distinct items, each as of some moment during the call. If they are large, returns only the first ones.
    pub async fn get(self, keys: &[ItemKey]) -> Result<Vec<Option<Bytes>>> {
        self.retry(|| async move {
            let located = self.locate(keys)?;
            located.check_distinct()?;
            located.items_of(located.fetch(self, Request::Get).await?)
        })
        .await
    }

    /// Reads distinct items as of one moment.
    pub async fn get_together(self, keys: &[ItemKey]) -> Result<Vec<Option<Bytes>>> {
        self.retry(|| async move {
            let located = self.locate(keys)?;
            located.check_distinct()?;
            located.items_in(self, &located.snapshots(self).await?).await
        })
        .await
    }

    /// The newest revision of a group.
    pub async fn revision(self, group: GroupId) -> Result<Revision> {
        self.ask(group, Request::Get(Vec::new()))
            .await
            .map(|(revision, _): Values| Revision(revision))
    }

    /// Checks writes, and finds their groups. A token comes with the time at which its call began.
    pub fn plan(
        self,
        writes: &[ItemWrite],
        token: Option<(&str, u64)>,
    ) -> Result<(Located, Transaction)> {
        let (mut located, mut transaction) = (
            Located::default(),
            Transaction { writes: Vec::new(), token: None, rights: self.check.version },
        );
        for write in writes {
            let table = located.table(self, &write.table)?;
            let write = write.for_table(table)?;
            self.check_repaired(table)?;
            let group = table.owner(&write.key);
            located.keys.push((group, write.key.clone()));
            transaction.writes.push(write);
        }
        if let Some(((name, began_ms), (group, first))) = token.zip(located.keys.first()) {
            let (key, token) = Token::new(name, writes, first, began_ms);
            located.keys.push((*group, key.clone()));
            transaction.token = Some((key, token));
        }
        Ok((located, transaction))
    }

    /// Refuses writes that are wrong whatever is stored, or that name an item twice.
    pub async fn validate(self, writes: &[ItemWrite]) -> Result<()> {
        self.retry(|| async move { self.plan(writes, None)?.0.check_distinct() }).await
    }

    /// Makes all writes or none. A transaction with a token commits once, and its retries have an empty result.
    pub async fn write(self, writes: &[ItemWrite], token: Option<&str>) -> Result<Vec<Written>> {
        let token = token.map(|name| (name, self.cluster.now_ms()));
        let is_in_doubt = &AtomicBool::new(false);
        let attempt = || async move {
            let result = self.try_write(writes, token).await;
            if token.is_some() && result == Err(Error::Unknown) {
                is_in_doubt.store(true, Ordering::Relaxed);
                return Err(Error::Unavailable);
            }
            result
        };
        match self.retry(attempt).await {
            // Not even a cancellation is final: a host may not have evaluated the earlier attempt yet.
            Err(_) if is_in_doubt.load(Ordering::Relaxed) => Err(Error::Unknown),
            result => result,
        }
    }

    async fn try_write(
        self,
        writes: &[ItemWrite],
        token: Option<(&str, u64)>,
    ) -> Result<Vec<Written>> {
        let (located, transaction) = self.plan(writes, token)?;
        located.check_distinct()?;
        let Some(&(first, _)) = located.keys.first() else { return Ok(Vec::new()) };
        if let Some((key, token)) = &transaction.token {
            // With another first item, the earlier use is in another group. Asking them all would make each one necessary.
            for state in self
                .cluster
                .groups()?
                .data
                .iter()
                .filter(|it| **it != first)
                .filter_map(|it| self.cluster.state(*it).ok())
            {
                token
                    .repeats(stored(&state, key)?.map(|it| Token::decode(it.value)).transpose()?)?;
            }
        }
        if located.keys.iter().all(|(group, _)| *group == first) {
            return self.ask(first, Request::Write(transaction)).await;
        }
        Box::pin(self.write_in_groups(&located, &transaction)).await
    }

    async fn write_in_groups(
        self,
        located: &Located,
        transaction: &Transaction,
    ) -> Result<Vec<Written>> {
        let mut drafts = located.fetch(self, Request::Peek).await?;
        let places = located.draft_of(&drafts);
        match transaction.apply(&mut drafts, |at| places[at], self.cluster.now_ms()) {
            Ok(written) if !written.is_empty() => {
                self.commit(self.parts_of(drafts)).await.map(|()| written)
            }
            // The reasons must all be true at one moment.
            Err(Error::Cancelled(_)) => {
                let mut drafts = located.drafts_of(self, &located.snapshots(self).await?).await?;
                transaction
                    .apply(&mut drafts, |at| places[at], self.cluster.now_ms())
                    .and_then(|it| if it.is_empty() { Ok(it) } else { Err(Error::Conflict) })
            }
            result => result,
        }
    }

    fn parts_of(self, drafts: Vec<Draft>) -> BTreeMap<GroupId, Part> {
        drafts.into_iter().map(|it| (it.group, self.with_injected_fault(it).into_part())).collect()
    }

    /// The parts of a commit that has other data, too. An item may have checks beside its write.
    ///
    /// If a condition does not hold, this also returns the position of its write. Its part then has a condition that no key meets, so
    /// that the commit fails as for any other condition, and its id records that.
    pub async fn parts(
        self,
        writes: &[ItemWrite],
    ) -> Result<(BTreeMap<GroupId, Part>, Option<usize>)> {
        self.retry(|| async move {
            let (located, transaction) = self.plan(writes, None)?;
            let mut written = BTreeSet::new();
            let is_distinct = transaction
                .writes
                .iter()
                .all(|it| it.change.action == Action::Check || written.insert(&it.key));
            ensure!(is_distinct, "The commit writes an item twice: write it once");
            let mut drafts = located.fetch(self, Request::Get).await?;
            let places = located.draft_of(&drafts);
            let reasons =
                match transaction.apply(&mut drafts, |at| places[at], self.cluster.now_ms()) {
                    Err(Error::Cancelled(reasons)) => reasons,
                    result => result.map(|_| Vec::new())?,
                };
            match reasons.into_iter().enumerate().find_map(|(at, reason)| Some((at, reason?))) {
                Some((_, Reason::Invalid(text))) => Err(Error::Invalid(text)),
                Some((at, _)) => {
                    let (mut parts, (group, key)) =
                        (self.parts_of(drafts), located.keys[at].clone());
                    parts.entry(group).or_default().conditions.push(unchanged(key, Revision(-1)));
                    Ok((parts, Some(at)))
                }
                None => Ok((self.parts_of(drafts), None)),
            }
        })
        .await
    }
}
