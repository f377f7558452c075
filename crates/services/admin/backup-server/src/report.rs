//! The findings and metrics of scheduled backups. All follow from group 0, so they do not depend on the runner.

use crate::ScheduledBackups;
use crate::limits::FAILURES_TO_WARN;
use crate::records::{Records, store_address};
use synod_access::MemberProblem;
use synod_frontend::MetricsText;

impl ScheduledBackups {
    /// Only the leader of group 0 raises them, so that health has each once.
    pub(crate) fn raise_problems(&self, Records { schedule, progress, .. }: &Records, leads: bool) {
        let location =
            schedule.store.as_ref().filter(|_| leads).map(|it| store_address(it).location());
        let problems = &self.meta.environment().problems;
        let set =
            |kind, exists: bool, text: String, remedy| match location.as_ref().filter(|_| exists) {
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
            "backup-late",
            age_ms > schedule.warn_after_ms,
            late,
            "A restore would lose what was written since. `synod backup status` shows whether they fail or are slow.",
        );
        set(
            "backup-failing",
            progress.failures >= FAILURES_TO_WARN,
            format!("fail: {}", progress.error),
            "The cluster keeps trying. For another store or access key, run `synod backup schedule` again.",
        );
        set(
            "backup-not-pruned",
            !progress.maintenance_error.is_empty(),
            format!("cannot be pruned or verified: {}", progress.maintenance_error),
            "The cluster keeps trying. Check the store, and that the access key may delete.",
        );
        set(
            "backup-damaged",
            progress.damaged_objects > 0,
            format!("have damaged or missing objects: {}", progress.damaged_objects),
            "New backups have that data again. `synod backup verify` names the older ones that lack it. Check the store, and that no rule expires its objects.",
        );
    }

    /// Writes nothing unless backups are scheduled.
    pub fn write_metrics(&self, text: &mut MetricsText) {
        let Some(Records { schedule, progress, .. }) =
            Records::known(&self.meta).ok().filter(|it| it.schedule.store.is_some())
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
                "synod_backup_damaged_objects",
                "The objects that the last verification found damaged or missing.",
                progress.damaged_objects,
            ),
        ] {
            text.single(name, "gauge", help, value);
        }
    }
}
