//! The recent CPU use of members. They report only their total CPU time, so the console compares it with that of an earlier request.

use crate::limits::{CPU_PERIOD_MS, CPU_SAMPLE_AGE_MS_MAX};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use synod_api::synod::monitoring::v1::{MemberReport, MemberState};

/// An older and a newer report of each member. The newer one becomes the older one after [`CPU_PERIOD_MS`].
#[derive(Default)]
pub(crate) struct CpuSamples(Mutex<BTreeMap<u64, [MemberReport; 2]>>);

impl CpuSamples {
    /// How many cores each member has kept busy in the last seconds, if an earlier request has left a report to compare with.
    pub(crate) fn recent_cores(&self, members: &[MemberState]) -> Vec<Option<f64>> {
        let mut samples = self.0.lock();
        samples.retain(|id, _| members.iter().any(|it| it.id == *id));
        let cores = |member: &MemberState| {
            let now = member.report.filter(|it| member.answers && it.cpu_milliseconds > 0)?;
            let [older, newer] = samples.entry(member.id).or_insert([now; 2]);
            let age_ms = now.time_milliseconds.abs_diff(newer.time_milliseconds);
            if now.cpu_milliseconds < newer.cpu_milliseconds || age_ms > CPU_SAMPLE_AGE_MS_MAX {
                // The member has restarted, or the samples are too old.
                (*older, *newer) = (now, now);
            } else if age_ms >= CPU_PERIOD_MS {
                (*older, *newer) = (*newer, now);
            }
            let period_ms = now.time_milliseconds.saturating_sub(older.time_milliseconds);
            let used_ms = now.cpu_milliseconds.saturating_sub(older.cpu_milliseconds);
            (period_ms > 0).then(|| used_ms as f64 / period_ms as f64)
        };
        members.iter().map(cores).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_use_is_that_of_the_last_seconds_and_begins_anew_after_a_restart_or_a_pause() {
        let samples = CpuSamples::default();
        let cores = |seconds: u64, cpu_milliseconds| {
            let time_milliseconds = seconds * 1_000;
            let report =
                Some(MemberReport { time_milliseconds, cpu_milliseconds, ..Default::default() });
            samples.recent_cores(&[MemberState { answers: true, report, ..Default::default() }])[0]
        };
        assert_eq!([cores(0, 1_000), cores(1, 3_000)], [None, Some(2.0)]);
        assert_eq!([cores(5, 11_000), cores(10, 11_000)], [Some(2.0), Some(0.0)]);
        assert_eq!([cores(11, 100), cores(12, 600), cores(600, 700)], [None, Some(0.5), None]);
    }
}
