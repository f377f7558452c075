//! What operators ask for. The caller has checked their rights.

use crate::ScheduledBackups;
use crate::limits::{DURATION_MS_MAX, EVERY_MS_MIN, POINTS_MAX, SCHEDULE_BYTES_MAX};
use crate::records::{Records, store_address};
use prost::Message;
use synod_access::Failure;
use synod_api::synod::backup::v1::{BackupProgress, BackupSchedule, BackupStore, ScheduleStatus};
use synod_backup::BackupError;
use synod_backup::repository::{Chain, RecoveryKey, Store};
use synod_files_server::Name;
use tokio::runtime::Handle;

/// The cluster version that brings scheduled backups.
const CLUSTER_VERSION: u32 = 4;

/// Why a request has failed.
#[derive(Debug)]
pub enum Error {
    /// Nothing was changed, for this reason.
    Refused(String),
    /// Group 0 has not answered.
    Failed(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

fn refused<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(text.into()))
}

fn check(schedule: &BackupSchedule) -> Result<&BackupStore, Error> {
    let BackupSchedule {
        ref store,
        every_ms,
        keep_all_ms,
        keep_ms,
        verify_every_ms,
        warn_after_ms,
    } = *schedule;
    if ![every_ms, keep_all_ms, keep_ms, verify_every_ms, warn_after_ms]
        .iter()
        .all(|it| (EVERY_MS_MIN..=DURATION_MS_MAX).contains(it))
    {
        return refused("each duration of a schedule must be between a second and a century");
    }
    if keep_all_ms / every_ms > POINTS_MAX {
        return refused(format!(
            "the store would have more than {POINTS_MAX} backups: lower --keep-all, or raise --every"
        ));
    }
    if schedule.encoded_len() > SCHEDULE_BYTES_MAX {
        return refused(format!(
            "the schedule exceeds {} KiB: give only the CAs that the store needs",
            SCHEDULE_BYTES_MAX >> 10
        ));
    }
    store.as_ref().map_or_else(|| refused("the schedule names no store"), Ok)
}

impl ScheduledBackups {
    /// What this node knows, without any secret.
    pub fn status(&self) -> Result<ScheduleStatus, Error> {
        let Records { mut schedule, revision, progress, key } = Records::known(&self.meta)?;
        if let Some(store) = &mut schedule.store {
            (store.secret_access_key, store.session_token, store.ca_certificates) =
                Default::default();
        }
        let runner = self.meta.members().into_iter().find(|it| it.id == progress.runner);
        Ok(ScheduleStatus {
            schedule: schedule.store.is_some().then_some(schedule),
            revision,
            progress: Some(progress),
            recovery_key_id: key.map_or(0, |it| it.id()),
            now_ms: self.now_ms(),
            runner_name: runner.map(|it| it.name).unwrap_or_default(),
        })
    }

    /// Tries the store, and replaces the schedule and, unless it is empty, the key. Without a schedule, only a cluster
    /// that never had one takes the key.
    pub async fn set(&self, schedule: Option<BackupSchedule>, key: &[u8]) -> Result<(), Error> {
        self.meta.linearize().await?;
        if self.meta.status().cluster_version < CLUSTER_VERSION {
            return refused(
                "scheduled backups need cluster version 4: run `synod cluster upgrade`",
            );
        }
        let key = if key.is_empty() {
            Records::known(&self.meta)?.key
        } else {
            key.try_into().ok().map(RecoveryKey)
        };
        let Some(key) = key else { return refused("the request needs a recovery key of 32 bytes") };
        let Some(schedule) = schedule else {
            let replace = |it: &mut Records| {
                if it.revision == 0 {
                    it.key = Some(key.clone());
                }
            };
            return Ok(Records::update(&self.meta, replace).await?);
        };
        self.try_store(check(&schedule)?.clone(), key.clone()).await?;
        let place = |it: &BackupSchedule| it.store.as_ref().map(|it| store_address(it).location());
        let replace = |records: &mut Records| {
            let BackupProgress { term, sequence, .. } = records.progress;
            if place(&records.schedule) != place(&schedule) {
                records.progress = BackupProgress {
                    term,
                    sequence,
                    point_ms: self.now_ms(),
                    ..BackupProgress::default()
                };
            }
            if (&records.schedule.store, records.key.as_ref()) != (&schedule.store, Some(&key)) {
                records.progress.runner = 0;
            }
            (records.schedule, records.key) = (schedule.clone(), Some(key.clone()));
        };
        Ok(Records::update(&self.meta, replace).await?)
    }

    async fn try_store(&self, address: BackupStore, key: RecoveryKey) -> Result<(), Error> {
        let (Self { meta, files }, runtime) = (self.clone(), Handle::current());
        // A full store takes no probe, and a shorter retention may be what frees it.
        let is_known = Records::known(&meta)?.schedule.store.as_ref() == Some(&address);
        let tried = tokio::task::spawn_blocking(move || {
            let store = Store::at(store_address(&address))?;
            Chain::check_key(&store, &key, meta.identity().cluster_id)?;
            let is_here = |object: &str| {
                let name = Name::new(
                    &address.bucket,
                    format!("{}/{object}", address.prefix).trim_start_matches('/'),
                );
                name.is_ok_and(|name| runtime.block_on(files.open(&meta, name)).is_ok())
            };
            Ok(!is_known && store.probe(is_here)?)
        });
        match tried.await.map_err(|error| Failure::Fatal(error.to_string()))? {
            Ok(false) => Ok(()),
            Ok(true) => refused(
                "that bucket is in this cluster itself, so its backups would be lost with it: choose a store on other machines",
            ),
            Err(error @ BackupError::OtherKey { .. }) => {
                refused(format!("{error}. To change the key, choose a new prefix as well"))
            }
            Err(error) => refused(format!(
                "{error}. The members must reach the endpoint and trust its CA (--store-ca-file), the bucket must exist, and the access key must list, read, write and delete in it"
            )),
        }
    }

    /// Ends the backups.
    pub async fn stop(&self) -> Result<(), Error> {
        Ok(Records::update(&self.meta, |it| (it.schedule, it.progress.runner) = Default::default())
            .await?)
    }

    /// Asks for a backup now.
    pub async fn request_backup(&self) -> Result<(), Error> {
        let requested =
            Records::update(&self.meta, |it| it.schedule.store.is_some().then(|| it.revision += 1))
                .await?;
        requested.map_or_else(
            || refused("no backups are scheduled: run `synod backup schedule s3://BUCKET/PREFIX`"),
            Ok,
        )
    }
}
