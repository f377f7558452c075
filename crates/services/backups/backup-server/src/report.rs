//! The findings and metrics of scheduled backups. All follow from group 0, so they do not depend on the runner.

use crate::ScheduledBackups;
use crate::limits::{FAILURES_TO_WARN, NOT_ONE_MOMENT_MS_TO_WARN};
use crate::records::{Records, store_address};
use synod_access::{Failure, FindingKind, MemberProblem};
use synod_frontend::MetricsText;
use synod_service::Leader;

const BACKUP_LATE: FindingKind = FindingKind::new("backup-late");
const BACKUP_FAILING: FindingKind = FindingKind::new("backup-failing");
const BACKUP_NOT_PRUNED: FindingKind = FindingKind::new("backup-not-pruned");
const BACKUP_DAMAGED: FindingKind = FindingKind::new("backup-damaged");
const BACKUP_NOT_ONE_MOMENT: FindingKind = FindingKind::new("backup-not-one-moment");
const BACKUP_FORKED: FindingKind = FindingKind::new("backup-forked");
const BACKUP_REHEARSAL_FAILED: FindingKind = FindingKind::new("backup-rehearsal-failed");

impl ScheduledBackups {
    /// Only the leader of group 0 raises them, so that health has each once.
    pub(crate) fn raise_problems(&self, records: &Records, leader: Option<&Leader>) {
        let Records { schedule, progress, .. } = records;
        let location = schedule
            .store
            .as_ref()
            .filter(|_| leader.is_some())
            .map(|store| store_address(store).location());
        let problems = &self.meta.environment().problems;
        let set = |kind: FindingKind, exists: bool, text: String, remedy| match location
            .as_ref()
            .filter(|_| exists)
        {
            Some(location) => problems.raise(MemberProblem {
                kind,
                text: format!("The backups in {location} {text}."),
                remedy,
                ..MemberProblem::default()
            }),
            None => problems.clear(kind, ""),
        };
        let age_ms = self.now_ms().saturating_sub(progress.point_ms);
        let late = match progress.point.as_str() {
            "" => format!("are late: none is complete after {} s", age_ms / 1000),
            point => {
                format!("are late: the newest complete one, {point}, is {} s old", age_ms / 1000)
            }
        };
        set(
            BACKUP_LATE,
            age_ms > schedule.warn_after_ms,
            late,
            "A restore would lose what was written since. `synod backup status` shows whether they fail or are slow.",
        );
        set(
            BACKUP_FAILING,
            progress.failures >= FAILURES_TO_WARN,
            format!("fail: {}", progress.error),
            "The cluster keeps trying. For another store or access key, run `synod backup schedule` again.",
        );
        set(
            BACKUP_NOT_PRUNED,
            !progress.maintenance_error.is_empty(),
            format!("cannot be pruned or verified: {}", progress.maintenance_error),
            "The cluster keeps trying. Check the store, and that the access key may delete.",
        );
        set(
            BACKUP_DAMAGED,
            progress.damaged_objects > 0,
            format!("have damaged or missing objects: {}", progress.damaged_objects),
            "The next backup stores that data again. `synod backup verify` names the older ones that lack it. Check the store, and that no rule expires its objects.",
        );
        let since_ms = progress.not_one_moment_since_ms;
        let lasted_ms = if since_ms == 0 { 0 } else { progress.point_ms.saturating_sub(since_ms) };
        set(
            BACKUP_NOT_ONE_MOMENT,
            lasted_ms >= NOT_ONE_MOMENT_MS_TO_WARN,
            format!(
                "have not been one moment for {} minutes: each may have a write without an earlier one of another service",
                lasted_ms / 60_000
            ),
            "`synod doctor` shows which member or link is slow.",
        );
        let fork_age_ms = self.now_ms().saturating_sub(progress.fork_ms);
        set(
            BACKUP_FORKED,
            progress.fork_ms > 0 && fork_age_ms < schedule.keep_all_ms,
            format!(
                "include some of another copy of this cluster, such as a clone of its machines, from before {} s ago",
                fork_age_ms / 1000
            ),
            "The newest backup is this cluster's again, but a restore with --at may get the copy's data. Stop the copy, and run `synod backup schedule` again.",
        );
        let failed = progress
            .rehearsal
            .as_ref()
            .map(|rehearsal| rehearsal.error.as_str())
            .unwrap_or_default();
        set(
            BACKUP_REHEARSAL_FAILED,
            !failed.is_empty(),
            format!("have failed their last rehearsal: {failed}"),
            "Run `synod backup verify`, and repeat `synod backup rehearse`. If the data differs again, schedule backups to a new prefix, and report a bug.",
        );
    }

    /// Returns whether this is a restored cluster that holds its outside addresses back.
    pub(crate) fn report_unconfirmed_restore(
        &self,
        leader: Option<&Leader>,
    ) -> Result<bool, Failure> {
        const KIND: FindingKind = FindingKind::new("restore-unconfirmed");
        let is_unconfirmed = self.is_unconfirmed()?;
        let problems = &self.meta.environment().problems;
        if is_unconfirmed && leader.is_some() {
            problems.raise(MemberProblem {
                kind: KIND,
                text: "The cluster was restored, and the original may still run. So it sends no alerts and no heartbeats, and its sagas may wait.".to_owned(),
                remedy: "If this is the live cluster, run `synod backup schedule s3://BUCKET/PREFIX`, or `synod backup confirm-live` to do without scheduled backups. In a test, run neither.",
                ..MemberProblem::default()
            });
        } else {
            problems.clear(KIND, "");
        }
        Ok(is_unconfirmed)
    }

    /// Writes nothing unless backups are scheduled.
    pub fn write_metrics(&self, text: &mut MetricsText) {
        let Some(Records { schedule, progress, .. }) =
            Records::known(&self.meta).ok().filter(Records::is_scheduled)
        else {
            return;
        };
        for (name, help, value) in [
            (
                "synod_backup_age_seconds",
                "The age of the newest complete scheduled backup.",
                self.now_ms().saturating_sub(progress.point_ms) / 1000,
            ),
            (
                "synod_backup_age_limit_seconds",
                "The age above which health warns.",
                schedule.warn_after_ms / 1000,
            ),
            (
                "synod_backup_failures",
                "The attempts that have failed since that backup.",
                progress.failures.into(),
            ),
            (
                "synod_backup_read_bytes",
                "What the last scheduled backup read from the cluster.",
                progress.read_bytes,
            ),
            ("synod_backup_written_bytes", "What it wrote to the store.", progress.written_bytes),
            (
                "synod_backup_stored_bytes",
                "The size of all backups after the last pruning.",
                progress.stored_bytes,
            ),
            (
                "synod_backup_one_moment",
                "1 if the newest complete scheduled backup is a state that the cluster had.",
                u64::from(!progress.point.is_empty() && progress.not_one_moment_since_ms == 0),
            ),
            (
                "synod_backup_rehearsal_timestamp_seconds",
                "When the last rehearsal ended; 0 if it has failed, or there was none.",
                progress
                    .rehearsal
                    .filter(|last| last.error.is_empty())
                    .map_or(0, |last| last.ended_ms / 1000),
            ),
            (
                "synod_backup_damaged_objects",
                "The objects that the last verification found damaged or missing.",
                progress.damaged_objects,
            ),
        ] {
            text.single(name, "gauge", help, value);
        }
    }
}
