//! The metrics of a node's compute engine.

use synod_compute::jobs::JobMetrics;
use synod_frontend::MetricsText;

pub(super) fn write(text: &mut MetricsText, now: &JobMetrics) {
    let gauges = [
        ("tasks_running", "Tasks that this member runs.", now.tasks_running),
        ("queries_running", "Queries that this member leads.", now.queries_running),
        ("jobs_running", "MapReduce and COPY jobs that this member leads.", now.jobs_running),
    ];
    let counters = [
        ("jobs_succeeded_total", "Jobs that succeeded under this member.", now.succeeded),
        ("jobs_failed_total", "Jobs that failed under this member.", now.failed),
        ("jobs_cancelled_total", "Jobs that were cancelled under this member.", now.cancelled),
        ("job_restarts_total", "Attempts of jobs after their first.", now.restarts),
    ];
    for (kind, families) in [("gauge", &gauges[..]), ("counter", &counters[..])] {
        for (name, help, value) in families {
            text.single(&format!("synod_compute_{name}"), kind, help, value);
        }
    }
}
