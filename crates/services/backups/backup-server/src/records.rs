//! The records of scheduled backups in group 0. `docs/format/backup-store.md` lists them.

use bytes::Bytes;
use prost::Message;
use synod_access::{Access, Decision, Failure, FirstState};
use synod_api::synod::backup::v1::{BackupProgress, BackupSchedule, BackupStore};
use synod_backup::repository::{Lineage, PointId, RecoveryKey, StoreAddress, StoredRetention};
use synod_catalog::PutIfUnchanged;
use synod_mvcc::{Command, KeyRange, KeyValue, Range, Reader, Revision};

const PREFIX: &str = "scheduled-backups/";
const SCHEDULE: &str = "scheduled-backups/schedule";
const PROGRESS: &str = "scheduled-backups/progress";

/// The key in group 0 whose value is the recovery key.
pub const RECOVERY_KEY: &str = "scheduled-backups/key";

/// The address in a message.
#[must_use]
pub fn store_address(store: &BackupStore) -> StoreAddress<'_> {
    let BackupStore {
        endpoint,
        region,
        bucket,
        prefix,
        access_key_id,
        secret_access_key,
        session_token,
        ca_certificates,
    } = store;
    StoreAddress {
        endpoint,
        region,
        bucket,
        prefix,
        access_key_id,
        secret_access_key,
        session_token,
        ca_certificates,
    }
}

/// What the store keeps of a schedule.
pub(crate) fn retention_of(schedule: &BackupSchedule) -> StoredRetention {
    StoredRetention {
        every_ms: schedule.every_ms,
        all_ms: schedule.keep_all_ms,
        daily_ms: schedule.keep_ms,
    }
}

/// The records of group 0 whose keys begin with `prefix`.
pub(crate) fn with_prefix(meta: &Reader, prefix: &'static str) -> Result<Vec<KeyValue>, Failure> {
    match meta.range(&Range::of(KeyRange::prefix(prefix))) {
        Ok(found) => Ok(found.keys),
        Err(error) => Err(Failure::Fatal(error.to_string())),
    }
}

/// A member as the runner in one term. These terms are independent of those of group 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Tenure {
    /// The member's id; 0 for none.
    pub(crate) member: u64,
    pub(crate) term: u32,
}

/// The records as of one state of group 0.
#[derive(Clone, PartialEq, Default)]
pub(crate) struct Records {
    /// It has no store while backups are not scheduled.
    pub(crate) schedule: BackupSchedule,
    /// The revision that wrote the schedule. If [`Records::update`] changes this field, it writes the schedule again, which asks for
    /// a backup.
    pub(crate) revision: i64,
    pub(crate) progress: BackupProgress,
    pub(crate) key: Option<RecoveryKey>,
}

impl Records {
    /// Reads the local state of group 0, which may lag.
    pub(crate) fn known(meta: &Access) -> Result<Self, Failure> {
        Self::read(&meta.reader_now()?)
    }

    pub(crate) fn read(meta: &Reader) -> Result<Self, Failure> {
        let mut records = Self::default();
        for KeyValue { key, value, mod_revision, .. } in with_prefix(meta, PREFIX)? {
            let damaged = || {
                Failure::Fatal(format!("the record {} in group 0 is damaged", key.escape_ascii()))
            };
            if key == SCHEDULE {
                records.schedule = Message::decode(value).map_err(|_| damaged())?;
                records.revision = mod_revision.0;
            } else if key == PROGRESS {
                records.progress = Message::decode(value).map_err(|_| damaged())?;
            } else if key == RECOVERY_KEY {
                let bytes = value.as_ref().try_into().map_err(|_| damaged())?;
                records.key = Some(RecoveryKey(bytes));
            }
        }
        Ok(records)
    }

    /// Applies `change` to the newest records, and again if another change came first. Even if it changes nothing, a majority has
    /// confirmed the records that it saw.
    pub(crate) async fn update<T>(
        meta: &Access,
        change: impl Fn(&mut Self) -> T,
    ) -> Result<T, Failure> {
        let decide = |state: &Reader| {
            let old = Self::read(state)?;
            let mut new = old.clone();
            let result = change(&mut new);
            if new == old {
                return Ok(Decision::Done(result));
            }
            Ok(Decision::Propose(new.replace_if_unchanged(&old, state.revision()), result))
        };
        meta.update(&[], FirstState::Confirmed, decide).await
    }

    /// The command that writes these records, unless any has changed since `old` was read.
    fn replace_if_unchanged(&self, old: &Self, read_at: Revision) -> Command {
        assert!(self.progress.term >= old.progress.term, "a term of runners is never used again");
        let mut write = PutIfUnchanged::default()
            .only_if_unchanged(KeyRange::prefix(PREFIX), read_at)
            .and_put(PROGRESS.into(), self.progress.encode_to_vec().into());
        if self.schedule != old.schedule || self.revision != old.revision {
            write = write.and_put(SCHEDULE.into(), self.schedule.encode_to_vec().into());
        }
        if self.key != old.key
            && let Some(key) = &self.key
        {
            write = write.and_put(RECOVERY_KEY.into(), Bytes::copy_from_slice(&key.0));
        }
        write.command()
    }

    pub(crate) fn is_scheduled(&self) -> bool {
        self.schedule.store.is_some()
    }

    /// Whether an operator has set the schedule or asked for a backup, and no attempt has served that yet.
    pub(crate) fn has_unserved_request(&self) -> bool {
        self.revision > self.progress.served_revision
    }

    /// Who is the runner.
    pub(crate) fn tenure(&self) -> Tenure {
        Tenure { member: self.progress.runner, term: self.progress.term }
    }

    /// The points and the claim that the cluster remembers as its own.
    pub(crate) fn lineage(&self) -> Lineage {
        let progress = &self.progress;
        Lineage {
            recorded: PointId { sequence: progress.sequence, time_ms: progress.sequence_ms },
            announced: PointId {
                sequence: progress.announced_sequence,
                time_ms: progress.announced_ms,
            },
            claim: progress.claim,
        }
    }
}
