//! Has the store pruned and verified on a thread of its own, while the runner goes on with points.
//!
//! A runner that was replaced without knowing it must not prune:
//!
//! 1. n1 is the runner, and is cut off from the other members, but not from the store.
//! 2. n2 takes over, and an operator lengthens the retention.
//! 3. A maintenance is due on n1, which still knows the short retention.
//!
//! So each maintenance begins with [`Member::confirm_still_the_runner`]. One that is under way when its runner is replaced deletes
//! only what had expired when it began, and nothing that a later point needs: see [`synod_backup::repository`].

use crate::limits::{
    MAINTENANCE_INTERVAL_MS_MAX, MAINTENANCE_RETRY_DELAY_MS, MAINTENANCES_PER_RETENTION,
};
use crate::member::Member;
use crate::records::{Records, retention_of};
use crate::waiter::unavailable;
use crate::worker::Worker;
use synod_api::synod::backup::v1::BackupSchedule;
use synod_backup::BackupError;
use synod_backup::repository::{Chain, Maintained, Retention, Store};

pub(crate) struct Maintainer<'a> {
    member: &'a Member,
    running: Option<Worker<Result<Maintained, BackupError>>>,
    /// When the last maintenance began; 0 before the first.
    began_ms: u64,
    has_ended_once: bool,
    /// See [`Maintainer::verified_ms`].
    verified_ms: Option<u64>,
}

impl<'a> Maintainer<'a> {
    pub(crate) fn new(member: &'a Member) -> Self {
        Self { member, running: None, began_ms: 0, has_ended_once: false, verified_ms: None }
    }

    /// Up to when this runner has verified the chunks that were due. If some were damaged, the progress gets this time only with the
    /// point that repairs them. So a runner that takes over before that finds the damage again.
    pub(crate) fn verified_ms(&self) -> Option<u64> {
        self.verified_ms
    }

    /// Whether this runner's first maintenance is under way.
    pub(crate) fn is_in_first_run(&self) -> bool {
        self.running.is_some() && !self.has_ended_once
    }

    pub(crate) fn begin_if_due(
        &mut self,
        store: &Store,
        chain: &Chain,
        known: &Records,
    ) -> Result<(), BackupError> {
        let verified_ms = self.verified_ms.unwrap_or(known.progress.maintained_ms);
        if self.running.is_some() || !self.is_due(&known.schedule, verified_ms) {
            return Ok(());
        }
        let Some(maintenance) = chain.maintenance() else { return Ok(()) };
        let schedule = self.member.confirm_still_the_runner()?.schedule;
        let retention = self.retention_by_confirmed_time(&schedule);
        let now_ms = self.member.backups.now_ms();
        let (store, cluster) = (store.clone(), self.member.backups.cluster_id());
        let run = move || {
            // This repairs a damaged one. A full store takes nothing until it is pruned.
            let _ = store.ensure_retention(cluster, retention_of(&schedule));
            maintenance.run(retention, verified_ms..now_ms, schedule.verify_every_ms)
        };
        let worker = Worker::spawn("synod-prune", run);
        self.running = Some(worker.map_err(unavailable)?);
        self.began_ms = now_ms;
        Ok(())
    }

    fn is_due(&self, schedule: &BackupSchedule, verified_ms: u64) -> bool {
        let period_ms = schedule.keep_all_ms.min(schedule.verify_every_ms);
        let interval_ms = (period_ms / MAINTENANCES_PER_RETENTION).min(MAINTENANCE_INTERVAL_MS_MAX);
        let retry_delay_ms = interval_ms.min(MAINTENANCE_RETRY_DELAY_MS);
        let now_ms = self.member.backups.now_ms();
        now_ms.abs_diff(verified_ms) >= interval_ms
            && now_ms.abs_diff(self.began_ms) >= retry_delay_ms
    }

    /// Nothing expires while the cluster time is in doubt.
    fn retention_by_confirmed_time(&self, schedule: &BackupSchedule) -> Retention {
        match self.member.backups.meta.environment().clock.confirmed_ms() {
            Some(now_ms) => {
                Retention { now_ms, all_ms: schedule.keep_all_ms, daily_ms: schedule.keep_ms }
            }
            None => Retention::FOREVER,
        }
    }

    /// The result of a maintenance that has ended since the last call.
    pub(crate) fn take_result(&mut self) -> Option<Result<Maintained, BackupError>> {
        let joined = self.running.as_mut()?.try_join()?;
        self.running = None;
        self.has_ended_once = true;
        Some(joined.unwrap_or_else(|panic| Err(unavailable(panic))))
    }

    /// Records what the last maintenance has found.
    pub(crate) fn record(&mut self, found: &Maintained) -> Result<(), BackupError> {
        assert!(self.running.is_none(), "no later maintenance has changed `began_ms`");
        self.verified_ms = Some(self.began_ms);
        self.member.record(|progress| {
            progress.points = found.points;
            progress.stored_bytes = found.stored_bytes;
            progress.damaged_objects = found.damaged_objects;
            progress.oldest_ms = found.oldest_ms;
            progress.maintenance_error.clear();
            if found.damaged_objects == 0 && progress.failures == 0 {
                progress.maintained_ms = self.began_ms;
            }
        })
    }
}
