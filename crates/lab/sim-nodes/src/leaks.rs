//! Deletes all data, and requires that it leaves no chunks and hardly any records.

use crate::clients::dynamodb::send;
use crate::clients::{Client, zookeeper};
use crate::failure::{Attempt, expect, tolerate};
use crate::operator::Operator;
use crate::promise::Promise::{NoLeak, Progress};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_api::synod::backup::v1::StopScheduleRequest;
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient;
use synod_api::synod::clock::v1::{CountRecordsRequest, StepRequest, clock_client::ClockClient};
use synod_api::synod::files::v1::{self as files, files_client::FilesClient};
use synod_api::synod::keyspace::v1::{self as key_spaces, key_spaces_client::KeySpacesClient};
use synod_api::synod::streams::v1::{self as streams, streams_client::StreamsClient};
use synod_api::synod::tables::v1::{self as tables, tables_client::TablesClient};
use synod_client::{Delete, Keys};
use tokio::time::sleep;

/// Each attempt takes one step, so the longest expiry, a week, soon passes.
const CLOCK_STEP: Duration = Duration::from_hours(24);

/// A new cluster is healthy before it has written all records of its own, such as the slot table.
const SETTLING: Duration = Duration::from_secs(3);

/// A few records belong to no data, such as the leases of the nodes' writers. Each member may have added one more.
const LEFTOVER_RECORDS_MAX: u64 = 16;

/// The events of a group's newest revision are never compacted, and that one may have deleted many records.
const EVENTS: &str = "0x30";
const LEFTOVER_EVENTS_MAX: u64 = 512;

/// The most that any member has of each kind, by what its group stores.
pub(crate) struct Records(BTreeMap<(String, String), u64>);

impl Records {
    /// Counts them in a cluster that has no data yet.
    pub(crate) async fn of_new_cluster(operator: &Operator) -> Self {
        operator.await_health().await;
        sleep(SETTLING).await;
        operator.until(Progress, "count the records", Self::count).await
    }

    async fn count(client: &Client) -> Attempt<Self> {
        let mut most = BTreeMap::new();
        for member in client.world.members() {
            let client = Client::at(&client.world, &member);
            for found in call!(client, ClockClient::count_records, CountRecordsRequest {})?.counts {
                let group = found.group.trim_end_matches(|it: char| it.is_numeric() || it == ' ');
                let count: &mut u64 = most.entry((group.to_owned(), found.kind)).or_default();
                *count = found.count.max(*count);
            }
        }
        Ok(Self(most))
    }

    /// Keeps the kinds that have grown by more than a cluster needs for itself.
    fn keep_leaks(&mut self, before: &Self, machines: u64) {
        self.0.retain(|kind, count| {
            let leftovers =
                if kind.1 == EVENTS { LEFTOVER_EVENTS_MAX } else { LEFTOVER_RECORDS_MAX };
            *count > before.0.get(kind).unwrap_or(&0) + leftovers + machines
        });
    }
}

pub(crate) async fn check(operator: &Operator, before: &Records) {
    operator.until(Progress, "delete all data", delete_everything).await;
    let has_no_records = async |client: &Client| {
        // Deleted data is kept for a time, and so is the history of its deletion.
        let step = StepRequest { milliseconds: CLOCK_STEP.as_millis() as u64 };
        call!(client, ClockClient::step, step)?;
        let revision = client.etcd().put("compacted", "").await?.revision;
        tolerate("compacted", client.etcd().compact(revision).await)?;
        let mut records = Records::count(client).await?;
        records.keep_leaks(before, client.world.machines_added() as u64);
        expect(records.0.is_empty(), format!("these stay: {:?}", records.0))
    };
    operator.until(NoLeak, "all deleted records are gone", has_no_records).await;
    let has_no_chunks = async |client: &Client| {
        let stores = call!(client, FilesClient::status, files::StatusRequest::default())?.stores;
        expect(stores.iter().all(|store| store.chunks == 0), format!("these stay: {stores:?}"))
    };
    operator.until(NoLeak, "all deleted chunks are gone", has_no_chunks).await;
}

/// Writes keys that [`delete_everything`] does not cover.
pub(crate) async fn write_orphans(client: &Client) {
    let write = async || {
        for number in 0..2 * LEFTOVER_RECORDS_MAX {
            client.etcd().put(format!("~orphans/{number}"), "").await?;
        }
        Ok(())
    };
    client.world.until(Progress, "write orphans", write).await;
}

/// Leases, sessions, uploads, sagas, offsets and the ids of commits expire by themselves.
async fn delete_everything(client: &Client) -> Attempt {
    call!(client, ScheduledBackupsClient::stop, StopScheduleRequest {})?;
    // The topic of a table's stream outlives its table.
    for table in call!(client, TablesClient::list, tables::ListRequest {})?.tables {
        send(client, "DeleteTable", json!({"TableName": table.name})).await?;
    }
    let first_page = streams::ListTopicsRequest::default();
    for topic in call!(client, StreamsClient::list_topics, first_page)?.topics {
        let request = streams::DeleteTopicRequest { topic: topic.name };
        call!(client, StreamsClient::delete_topic, request)?;
    }
    for bucket in call!(client, FilesClient::list_buckets, files::ListBucketsRequest {})?.buckets {
        delete_bucket(client, bucket.name).await?;
    }
    let listed = call!(client, KeySpacesClient::list, key_spaces::ListRequest {})?.key_spaces;
    for name in listed.into_iter().map(|it| it.name).filter(|name| name != "default") {
        call!(client, KeySpacesClient::delete, key_spaces::DeleteRequest { name })?;
    }
    delete_znodes(client).await?;
    // No client may delete a range with the keys of znodes, `zk:`.
    client.etcd().delete(Delete::new(Keys::range("a", "z"))).await?;
    Ok(())
}

async fn delete_bucket(client: &Client, bucket: String) -> Attempt {
    let first_page = files::ListRequest { bucket: bucket.clone(), ..Default::default() };
    let objects = call!(client, FilesClient::list, first_page)?.objects;
    let keys = objects.into_iter().map(|object| object.key).collect();
    call!(client, FilesClient::delete, files::DeleteRequest { bucket: bucket.clone(), keys })?;
    call!(client, FilesClient::delete_bucket, files::DeleteBucketRequest { bucket }).map(drop)
}

/// The workloads have two levels of them.
async fn delete_znodes(client: &Client) -> Attempt {
    let parents = zookeeper::children(client, "/").await?;
    for parent in parents.iter().filter(|name| *name != "zookeeper") {
        for child in zookeeper::children(client, &format!("/{parent}")).await? {
            zookeeper::delete(client, &format!("/{parent}/{child}")).await?;
        }
        zookeeper::delete(client, &format!("/{parent}")).await?;
    }
    Ok(())
}
