//! The cluster backs itself up to another node's S3 port, and must keep doing so.

use super::Workload;
use crate::clients::Client;
use crate::clients::s3::Bucket;
use crate::cluster::{Node, S3_PORT};
use crate::failure::{Attempt, expect};
use async_trait::async_trait;
use bytes::Bytes;
use std::rc::Rc;
use std::time::Duration;
use synod_api::synod::backup::v1::scheduled_backups_client::ScheduledBackupsClient;
use synod_api::synod::backup::v1::{
    BackupProgress, BackupSchedule, BackupStore, SetScheduleRequest, ShowScheduleRequest,
};
use synod_sim_os::Hardware;
use tokio::time::sleep;

pub(crate) const BUCKET: Bucket = Bucket("backups");
const EVERY: Duration = Duration::from_secs(10);
const KEEP: Duration = Duration::from_hours(1);

/// A failed maintenance is retried after an eighth of this. Until then, health reports it.
const VERIFY_EVERY: Duration = Duration::from_mins(4);

/// Both its id and its secret.
pub(crate) const ACCESS_KEY: &str = "any";

pub(crate) const RECOVERY_KEY: [u8; 32] = [7; 32];

pub(super) struct Backups {
    store: Rc<Node>,
}

async fn progress(client: &Client) -> Attempt<BackupProgress> {
    let status = call!(client, ScheduledBackupsClient::show, ShowScheduleRequest::default())?;
    expect(!status.may_be_stale, "no majority has confirmed the status")?;
    Ok(status.progress.unwrap_or_default())
}

impl Backups {
    pub(super) fn start() -> Self {
        let store = Node::new("store", Hardware::default(), vec!["--test-cluster".to_owned()]);
        store.start();
        Self { store }
    }
}

#[async_trait(?Send)]
impl Workload for Backups {
    async fn prepare(&self, client: &Client) -> Attempt {
        BUCKET.create(&Client::at(&client.world, &self.store)).await?;
        let store = BackupStore {
            endpoint: self.store.url(S3_PORT),
            region: "us-east-1".into(),
            bucket: BUCKET.0.into(),
            access_key_id: ACCESS_KEY.into(),
            secret_access_key: ACCESS_KEY.into(),
            ..BackupStore::default()
        };
        let (every_ms, keep_ms) = (EVERY.as_millis() as u64, KEEP.as_millis() as u64);
        let schedule = BackupSchedule {
            store: Some(store),
            every_ms,
            keep_all_ms: keep_ms,
            keep_ms,
            verify_every_ms: VERIFY_EVERY.as_millis() as u64,
            warn_after_ms: keep_ms,
        };
        let recovery_key = Bytes::from_static(&RECOVERY_KEY);
        let request = SetScheduleRequest { schedule: Some(schedule), recovery_key };
        call!(client, ScheduledBackupsClient::set, request).map(drop)
    }

    fn roles(&self) -> &'static [&'static str] {
        &["observer"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let known = progress(client).await?;
        while progress(client).await?.point == known.point {
            sleep(Duration::from_secs(1)).await;
        }
        client.note_success();
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let progress = progress(client).await?;
        require!(Replicas, progress.damaged_objects == 0, "a backup is damaged: {progress:?}");
        require!(History, !progress.point.is_empty(), "the backups are forgotten: {progress:?}");
        Ok(())
    }
}
