//! How the CPUs of this machine have spent their time since it started.

use std::fs::read_to_string;
use std::time::Duration;

/// Times of all CPUs together. They are zero if unavailable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct CpuTimes {
    pub(crate) cpus: usize,
    /// In processes and in the kernel.
    pub(crate) busy: Duration,
    /// CPUs had work, but the hypervisor ran other guests or enforced a limit.
    pub(crate) steal: Duration,
}

impl CpuTimes {
    pub(crate) fn read() -> Self {
        let stat = read_to_string("/proc/stat").unwrap_or_default();
        Self::parse(&stat, rustix::param::clock_ticks_per_second()).unwrap_or_default()
    }

    /// Parses `/proc/stat`: a line with the times of all CPUs, then one for each.
    fn parse(stat: &str, ticks_per_second: u64) -> Option<Self> {
        let mut lines = stat.lines();
        let ticks = lines.next()?.strip_prefix("cpu ")?.split_whitespace();
        let ticks: Vec<u64> = ticks.map(|ticks| ticks.parse().ok()).collect::<Option<_>>()?;
        let [user, nice, system, _idle, _iowait, irq, softirq, steal] = *ticks.first_chunk()?;
        let time = |ticks: u64| Duration::from_secs_f64(ticks as f64 / ticks_per_second as f64);
        Some(Self {
            cpus: lines.filter(|line| line.starts_with("cpu")).count(),
            busy: time(user + nice + system + irq + softirq),
            steal: time(steal),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_and_stolen_times_are_not_busy() {
        let stat = "cpu  100 200 400 9000 7000 800 1600 500 0 0\ncpu0 1 2\ncpu1 1 2\nintr 5\n";
        let (busy, steal) = (Duration::from_secs(31), Duration::from_secs(5));
        assert_eq!(CpuTimes::parse(stat, 100), Some(CpuTimes { cpus: 2, busy, steal }));
        assert_eq!(CpuTimes::parse("", 100), None);
    }
}
