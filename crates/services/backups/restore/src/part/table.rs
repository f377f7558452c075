//! Restores a table: creates it, fills it, and then gives it the rest of its definition.

use super::{
    Counts, LocalCopy, Pages, PartRestore, batches, counts, lacks, unreadable, warn_of_lost_quota,
};
use crate::calls::send;
use crate::{Error, Reporter};
use bytes::Bytes;
use futures::stream::{FuturesUnordered, TryStreamExt};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_api::synod::clock::v1::{StatusRequest, clock_client::ClockClient};
use synod_api::synod::tables::v1::{self as pb, tables_client::TablesClient};
use synod_backup::{Backup, BackupDirectory};
use synod_client::{Client, Kind};
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, Number, Value};
use synod_mvcc::{KeyRange, SnapshotState};
use synod_table_rules::restore::{key_prefixes, newest_record};
use synod_table_rules::{Entry, IndexKind, TABLES, Table, check_name, layout};

/// The batches in flight: enough to fill the next entry of the log while one is written.
const REQUESTS_MAX: usize = 8;

/// The pause between two questions about the backfills. Each makes the member measure the table.
const BACKFILL_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl PartRestore<'_> {
    /// Creates a table of a backup in the running cluster.
    ///
    /// # Errors
    /// The backup lacks it, or `new_name` is taken. After [`Error::Incomplete`], the new table must be deleted.
    pub async fn restore_table(&self, name: &str, new_name: &str) -> Result<Counts, Error> {
        check_name("the name of a table", new_name).map_err(|why| Error::Invalid(why.0))?;
        let cluster = self.cluster;
        let backup = self.choose(BackupDirectory::newest_cluster).await?;
        let mut saved = TableCopy::read(&backup, name)?;
        let target = NewTable::create(cluster, new_name, &saved.table).await?;
        let incomplete = |error: Error| {
            Error::Incomplete(format!(
                "the table {new_name} is not complete: {}. Delete it, and repeat the command",
                error.clause()
            ))
        };
        let Filled { items, first_expiry } = target.fill(&saved).await.map_err(incomplete)?;
        let mut time_to_live_left_off = None;
        if let Some(first_expiry) = first_expiry
            && first_expiry <= cluster_time_seconds(cluster).await.map_err(incomplete)?.into()
        {
            time_to_live_left_off = saved.table.time_to_live().map(str::to_owned);
            saved.table.indexes.retain(|index| index.kind != IndexKind::Expiry);
        }
        target.finish(&saved).await.map_err(incomplete)?;
        if let Some(quota_bytes) = saved.quota_bytes {
            // Only now, because a table may have more than its quota.
            target.restore_quota(quota_bytes, self.reporter).await;
        }
        if let Some(attribute) = time_to_live_left_off {
            self.reporter.note(format!("the time to live is off, because it would at once delete the restored items whose `{attribute}` has passed. To turn it \
                 on: aws dynamodb update-time-to-live --table-name {new_name} --time-to-live-specification \
                 Enabled=true,AttributeName={attribute}"));
        }
        if let Err(error) = target.await_backfills().await {
            self.reporter.warn(format!("the table has all its items, but its indexes may still be backfilling: {}. See `synod table describe {new_name}`",
                error.clause()));
        }
        let indexes = saved.table.named_indexes().count() as u64;
        Ok(counts(&backup, [("indexes", indexes), ("items", items)]))
    }
}

/// A table of a backup. The copies lack the intents of open commits, which so abort, as after the restore of a cluster.
struct TableCopy {
    table: Table,
    settings: Bytes,
    quota_bytes: Option<u64>,
    /// Has the owner of each shard.
    groups: BTreeMap<GroupId, LocalCopy>,
}

impl TableCopy {
    fn read(backup: &Backup, name: &str) -> Result<Self, Error> {
        let no_table = || lacks(backup, format!("no table {name}"));
        let service = backup.manifest().service(TABLES.name).ok_or_else(no_table)?;
        let catalog = LocalCopy::of(backup, &service.part, |_| true)?;
        let entry = match Entry::read(Some(&catalog.state.reader()), name) {
            Err(synod_table_rules::Error::NotFound(_)) => return Err(no_table()),
            found => found.map_err(unreadable)?,
        };
        let mut groups = BTreeMap::new();
        // Any group may have a newer record than the catalog.
        for part in &service.data {
            let wanted = key_prefixes(&entry.table).map(|key| SnapshotState::versions_below(&key));
            let is_wanted = move |key: &[u8]| wanted.iter().any(|prefix| key.starts_with(prefix));
            let copy = LocalCopy::of(backup, part, is_wanted)?;
            groups.insert(GroupId(part.source.group), copy);
        }
        let states = groups.values().map(|copy| copy.state.reader());
        let table = newest_record(entry.table, states).map_err(unreadable)?;
        if table.shards.iter().any(|shard| !groups.contains_key(&shard.group)) {
            return Err(lacks(backup, format!("only some shards of the table {name}")));
        }
        Ok(Self { table, settings: entry.settings, quota_bytes: entry.quota_bytes, groups })
    }
}

/// What the items of a table have shown.
#[derive(Default)]
struct Filled {
    items: u64,
    /// The earliest time to live of an item, in seconds since 1970.
    first_expiry: Option<Number>,
}

impl Filled {
    fn count(&mut self, item: &Item, time_to_live: Option<&str>) {
        self.items += 1;
        if let Some(Value::Number(expiry)) = time_to_live.and_then(|attribute| item.get(attribute))
            && self.first_expiry.is_none_or(|first| *expiry < first)
        {
            self.first_expiry = Some(*expiry);
        }
    }
}

async fn cluster_time_seconds(cluster: &Client) -> Result<u64, Error> {
    let status = send(cluster, Kind::Read, |channel| async {
        ClockClient::new(channel).status(StatusRequest {}).await
    });
    Ok(status.await?.time_milliseconds / 1000)
}

/// The table that the command has created.
struct NewTable<'a> {
    cluster: &'a Client,
    name: &'a str,
    id: u64,
}

impl<'a> NewTable<'a> {
    async fn create(cluster: &'a Client, name: &'a str, saved: &Table) -> Result<Self, Error> {
        let request =
            &pb::BeginRestoreRequest { table: name.to_owned(), definition: saved.encode() };
        let created = send(cluster, Kind::Once, |channel| async {
            TablesClient::new(channel).begin_restore(request.clone()).await
        });
        match created.await {
            Ok(created) => Ok(Self { cluster, name, id: created.table_id }),
            Err(Error::Refused(text)) => Err(Error::Refused(format!(
                "{}. A restore creates its table: --as gives it another name",
                text.trim_end_matches('.')
            ))),
            Err(other) => Err(other),
        }
    }

    async fn fill(&self, saved: &TableCopy) -> Result<Filled, Error> {
        let mut requests = FuturesUnordered::new();
        let mut filled = Filled::default();
        // Only the owner of a shard counts: the target of a move has a partial copy, and a former owner an outdated one.
        for shard in &saved.table.shards {
            let keys = KeyRange::from(layout::items(saved.table.id, shard.hashes));
            let mut pages = Pages::of(&saved.groups[&shard.group], keys);
            while let Some(page) = pages.read()? {
                let mut items = Vec::new();
                for stored in page {
                    let item = Item::decode(stored.value).map_err(unreadable)?;
                    filled.count(&item, saved.table.time_to_live());
                    items.push(serde_json::to_string(&item).map_err(unreadable)?);
                }
                for batch in batches(items, String::len) {
                    if requests.len() == REQUESTS_MAX {
                        requests.try_next().await?;
                    }
                    requests.push(self.put(batch));
                }
            }
        }
        while requests.try_next().await?.is_some() {}
        Ok(filled)
    }

    async fn put(&self, items: Vec<String>) -> Result<(), Error> {
        let request =
            &pb::RestoreItemsRequest { table: self.name.to_owned(), table_id: self.id, items };
        let put = send(self.cluster, Kind::Repeatable, |channel| async {
            TablesClient::new(channel).restore_items(request.clone()).await
        });
        put.await.map(drop)
    }

    async fn finish(&self, saved: &TableCopy) -> Result<(), Error> {
        let request = &pb::FinishRestoreRequest {
            table: self.name.to_owned(),
            table_id: self.id,
            definition: saved.table.encode(),
            settings: saved.settings.clone(),
        };
        let finished = send(self.cluster, Kind::Repeatable, |channel| async {
            TablesClient::new(channel).finish_restore(request.clone()).await
        });
        finished.await.map(drop)
    }

    async fn restore_quota(&self, quota_bytes: u64, reporter: Reporter) {
        let request =
            &pb::SetQuotaRequest { table: self.name.to_owned(), quota_bytes: Some(quota_bytes) };
        let set = send(self.cluster, Kind::Repeatable, |channel| async {
            TablesClient::new(channel).set_quota(request.clone()).await
        });
        if let Err(error) = set.await {
            warn_of_lost_quota(reporter, "table", self.name, quota_bytes, &error);
        }
    }

    /// Waits until clients can query every index.
    async fn await_backfills(&self) -> Result<(), Error> {
        let request = &pb::DescribeRequest { table: self.name.to_owned() };
        loop {
            let described = send(self.cluster, Kind::Read, |channel| async {
                TablesClient::new(channel).describe(request.clone()).await
            });
            let table = described.await?.table.unwrap_or_default();
            if table.indexes.iter().all(|index| !index.is_backfilling) {
                return Ok(());
            }
            tokio::time::sleep(BACKFILL_POLL_INTERVAL).await;
        }
    }
}
