//! Metrics of this process, as Prometheus' libraries report them. Linux only: a value is omitted on
//! other systems, or if its file cannot be read.

use crate::Text;
use std::fs;

/// The unit of processor times in `/proc` (`USER_HZ`, time(7)). Programs always see this value,
/// whatever the rate of the kernel.
const TICKS_PER_SECOND: f64 = 100.0;

/// Fields of `/proc/self/stat` after the name in brackets, counted from 0 (proc(5) counts from 3).
const USER_TICKS: usize = 11;
const SYSTEM_TICKS: usize = 12;
const START_TICKS: usize = 19;

/// Adds `process_*` to a page. It reads files, so it may block.
pub fn write(text: &mut Text) {
    let mut single = |name: &str, kind: &str, help: &str, value: Option<f64>| {
        if let Some(value) = value {
            text.single(name, kind, help, value);
        }
    };
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let help = "Total user and system CPU time spent in seconds.";
    single("process_cpu_seconds_total", "counter", help, cpu_seconds(&stat));
    let help = "Maximum number of open file descriptors.";
    single("process_max_fds", "gauge", help, files_max());
    let help = "Number of open file descriptors.";
    single("process_open_fds", "gauge", help, files_open());
    let memory = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let help = "Resident memory size in bytes.";
    single("process_resident_memory_bytes", "gauge", help, memory_bytes(&memory, "VmRSS:"));
    let help = "Start time of the process since unix epoch in seconds.";
    single("process_start_time_seconds", "gauge", help, start_seconds(&stat));
    let help = "Virtual memory size in bytes.";
    single("process_virtual_memory_bytes", "gauge", help, memory_bytes(&memory, "VmSize:"));
}

fn field(stat: &str, index: usize) -> Option<f64> {
    // The name may contain anything, including brackets.
    stat.rsplit_once(") ")?.1.split_whitespace().nth(index)?.parse().ok()
}

fn cpu_seconds(stat: &str) -> Option<f64> {
    Some((field(stat, USER_TICKS)? + field(stat, SYSTEM_TICKS)?) / TICKS_PER_SECOND)
}

fn start_seconds(stat: &str) -> Option<f64> {
    let system = fs::read_to_string("/proc/stat").ok()?;
    let boot = system.lines().find_map(|line| line.strip_prefix("btime "))?;
    let boot: f64 = boot.trim().parse().ok()?;
    Some(boot + field(stat, START_TICKS)? / TICKS_PER_SECOND)
}

fn memory_bytes(status: &str, name: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: f64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024.0)
}

fn files_max() -> Option<f64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn files_open() -> Option<f64> {
    Some(fs::read_dir("/proc/self/fd").ok()?.count() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_whose_name_has_brackets_is_understood() {
        let fields: Vec<String> = (3..=52).map(|field| field.to_string()).collect();
        let stat = format!("1 (a) b) {}", fields.join(" "));
        assert_eq!(cpu_seconds(&stat), Some((14.0 + 15.0) / TICKS_PER_SECOND));
        assert_eq!(field(&stat, START_TICKS), Some(22.0));
        assert_eq!(memory_bytes("VmPeak:\t 9 kB\nVmRSS:\t   12 kB\n", "VmRSS:"), Some(12288.0));
    }
}
