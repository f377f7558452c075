//! What operators ask for. The caller has checked their rights.

use crate::ScheduledBackups;
use crate::limits::{
    DURATION_MS_MAX, EVERY_MS_MIN, POINTS_MAX, REHEARSAL_CHARACTERS_MAX, SCHEDULE_BYTES_MAX,
};
use crate::records::{Records, retention_of, store_address};
use crate::worker::Worker;
use prost::Message;
use synod_access::{Decision, Failure, FirstState};
use synod_api::synod::backup::v1::{
    BackupProgress, BackupSchedule, BackupStore, Rehearsal, ScheduleStatus, StoredRetention,
};
use synod_backup::BackupError;
use synod_backup::repository::{Chain, FoundRetention, RecoveryKey, Store};
use synod_catalog::{Inherited, Settings, Skipped};
use synod_files_server::Name;
use synod_mvcc::Reader;
use tokio::runtime::Handle;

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

fn waits_for_confirmation(meta: &Reader) -> Result<bool, Failure> {
    Inherited::OutsideAddresses.waits(meta).map_err(|error| Failure::Fatal(error.to_string()))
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
        let settings = Settings::read(&self.meta.reader_now()?);
        let skipped = Skipped::of(&settings.map_err(|error| Failure::Fatal(error.to_string()))?);
        Ok(ScheduleStatus {
            skipped_buckets: skipped.buckets,
            skipped_topics: skipped.topics,
            schedule: schedule.store.is_some().then_some(schedule),
            revision,
            progress: Some(progress),
            recovery_key_id: key.map_or(0, |it| it.id()),
            now_ms: self.now_ms(),
            runner_name: runner.map(|it| it.name).unwrap_or_default(),
            ..ScheduleStatus::default()
        })
    }

    /// The retention in this store that a schedule continues: that of the cluster with this id, or else the longest.
    pub async fn stored_retention(
        &self,
        address: BackupStore,
        cluster: u64,
    ) -> Result<StoredRetention, Error> {
        let find = move || Store::at(store_address(&address))?.find_retention(cluster);
        Ok(match self.use_store(find).await? {
            FoundRetention::Known(found) => StoredRetention {
                every_ms: found.every_ms,
                keep_all_ms: found.all_ms,
                keep_ms: found.daily_ms,
                is_unknown: false,
            },
            FoundRetention::Unknown => {
                StoredRetention { is_unknown: true, ..StoredRetention::default() }
            }
            FoundRetention::Absent => StoredRetention::default(),
        })
    }

    /// Tries the store, and replaces the schedule and, unless it is empty, the key. Without a schedule, only a cluster
    /// that never had one takes the key.
    pub async fn set(&self, schedule: Option<BackupSchedule>, key: &[u8]) -> Result<(), Error> {
        self.meta.linearize().await?;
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
        let (store, last_claim) = self.try_store(check(&schedule)?.clone(), key.clone()).await?;
        self.save_retention(&store, &schedule).await?;
        // The operator says that this is the live copy of the cluster.
        let claim = if last_claim > 0 { last_claim + 1 } else { 0 };
        let place = |it: &BackupSchedule| it.store.as_ref().map(|it| store_address(it).location());
        let replace = |records: &mut Records| {
            let BackupProgress {
                term,
                sequence,
                sequence_ms,
                announced_sequence,
                announced_ms,
                ..
            } = records.progress;
            if place(&records.schedule) != place(&schedule) {
                records.progress = BackupProgress {
                    members: std::mem::take(&mut records.progress.members),
                    term,
                    sequence,
                    sequence_ms,
                    announced_sequence,
                    announced_ms,
                    point_ms: self.now_ms(),
                    ..BackupProgress::default()
                };
            }
            if (&records.schedule.store, records.key.as_ref()) != (&schedule.store, Some(&key)) {
                records.progress.runner = 0;
            }
            records.progress.claim = claim;
            records.progress.fork_ms = 0;
            records.progress.overrules_copy = true;
            records.progress.yields_to_copy = false;
            records.schedule = schedule.clone();
            records.key = Some(key.clone());
        };
        Records::update(&self.meta, replace).await?;
        if claim > 0 {
            let cluster = self.cluster_id();
            // If this fails, the cluster still has the highest claim.
            let _ = tokio::task::spawn_blocking(move || store.claim(cluster, claim)).await;
        }
        self.confirm_live().await
    }

    /// Whether this is a restored cluster that may not use its inherited outside addresses yet.
    pub fn is_unconfirmed(&self) -> Result<bool, Failure> {
        waits_for_confirmation(&self.meta.reader_now()?)
    }

    /// Lets a restored cluster use the outside addresses that it has inherited.
    pub async fn confirm_live(&self) -> Result<(), Error> {
        let decide = |meta: &Reader| {
            Ok::<_, Failure>(match waits_for_confirmation(meta)? {
                true => Decision::Propose(Inherited::OutsideAddresses.end(), ()),
                false => Decision::Done(()),
            })
        };
        Ok(self.meta.update(&[], FirstState::Confirmed, decide).await?)
    }

    /// Keeps the result of a rehearsal, instead of the one before.
    pub async fn record_rehearsal(&self, mut rehearsal: Rehearsal) -> Result<(), Error> {
        rehearsal.ended_ms = self.now_ms();
        for text in [&mut rehearsal.point, &mut rehearsal.error] {
            *text = text
                .replace(char::is_control, " ")
                .chars()
                .take(REHEARSAL_CHARACTERS_MAX)
                .collect();
        }
        let record = |records: &mut Records| records.progress.rehearsal = Some(rehearsal.clone());
        Ok(Records::update(&self.meta, record).await?)
    }

    /// Returns the store, and the number of the last claim to this cluster's folder.
    async fn try_store(
        &self,
        address: BackupStore,
        key: RecoveryKey,
    ) -> Result<(Store, u64), Error> {
        // A full store takes no probe, and a shorter retention may be what frees it.
        let needs_probe = Records::known(&self.meta)?.schedule.store.as_ref() != Some(&address);
        let backups = self.clone();
        let runtime = Handle::current();
        let try_it = move || {
            let store = Store::at(store_address(&address))?;
            Chain::check_key(&store, &key, backups.cluster_id())?;
            let is_here = |object: &str| runtime.block_on(backups.stores(&address, object));
            if needs_probe && store.probe(is_here)? {
                return Ok(None);
            }
            // Claims count up from 1, or from an earlier time that stood in for a damaged one.
            let claim = store.claim_of(backups.cluster_id())?.unwrap_or_else(|| backups.now_ms());
            Ok(Some((store, claim)))
        };
        match self.use_store(try_it).await? {
            Some(tried) => Ok(tried),
            None => refused(
                "that bucket is in this cluster itself, so its backups would be lost with it: choose a store on other machines",
            ),
        }
    }

    async fn save_retention(&self, store: &Store, schedule: &BackupSchedule) -> Result<(), Error> {
        let (store, cluster, retention) =
            (store.clone(), self.cluster_id(), retention_of(schedule));
        let current = Records::known(&self.meta)?.schedule;
        // A full store takes nothing, and a shorter retention may be what frees it.
        let may_fail = current.store == schedule.store && retention_of(&current).covers(retention);
        let saved = self.use_store(move || store.save_retention(cluster, retention)).await;
        if may_fail { Ok(()) } else { saved }
    }

    /// Runs blocking requests on a thread of their own. The store's failure refuses the operator's request.
    async fn use_store<T: Send + 'static>(
        &self,
        requests: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
    ) -> Result<T, Error> {
        let worker = Worker::spawn("synod-backup", requests)
            .map_err(|error| Failure::Fatal(error.to_string()))?;
        match worker.join().await.map_err(|panic| Failure::Fatal(panic.to_owned()))? {
            Ok(result) => Ok(result),
            Err(error @ BackupError::OtherKey { .. }) => {
                refused(format!("{error}. To change the key, choose a new prefix as well"))
            }
            Err(error) => refused(format!(
                "{error}. The members must reach the endpoint and trust its CA (--store-ca-file), the bucket must exist, and the access key must list, read, write and delete in it"
            )),
        }
    }

    /// Whether this cluster's own files have an object that was just written to the store at `address`.
    async fn stores(&self, address: &BackupStore, object: &str) -> bool {
        let key = format!("{}/{object}", address.prefix);
        let Ok(name) = Name::new(&address.bucket, key.trim_start_matches('/')) else {
            return false;
        };
        self.files.open(&self.meta, name).await.is_ok()
    }

    /// Ends the backups.
    pub async fn stop(&self) -> Result<(), Error> {
        let stop = |records: &mut Records| {
            records.schedule = BackupSchedule::default();
            records.progress.runner = 0;
        };
        Ok(Records::update(&self.meta, stop).await?)
    }

    /// Asks for a backup now.
    pub async fn request_backup(&self, takes_inventory: bool) -> Result<(), Error> {
        let request = |records: &mut Records| {
            records.schedule.store.as_ref()?;
            records.revision += 1;
            records.progress.wants_inventory |= takes_inventory;
            Some(())
        };
        let requested = Records::update(&self.meta, request).await?;
        requested.map_or_else(
            || refused("no backups are scheduled: run `synod backup schedule s3://BUCKET/PREFIX`"),
            Ok,
        )
    }
}
