//! The properties of the machine that influence results.

use std::fs::read_to_string;
use std::thread::available_parallelism;

/// The machine that runs the benchmark.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Machine {
    /// The processor's model.
    pub processor: String,
    /// The number of cores that this process may use.
    pub cores: usize,
    /// Its memory, in kilobytes.
    pub memory_kb: u64,
    /// The kernel and its version.
    pub kernel: String,
    /// The load average of the last minute.
    pub load: String,
}

impl Machine {
    /// Reads the current state.
    #[must_use]
    pub fn detect() -> Self {
        let read = |file: &str| read_to_string(file).unwrap_or_default();
        let memory = field(&read("/proc/meminfo"), "MemTotal");
        let kernel = read("/proc/sys/kernel/osrelease");
        Self {
            processor: field(&read("/proc/cpuinfo"), "model name"),
            cores: available_parallelism().map_or(0, usize::from),
            memory_kb: memory.trim_end_matches(" kB").parse().unwrap_or(0),
            kernel: format!("{} {}", std::env::consts::OS, kernel.trim()).trim().into(),
            load: read("/proc/loadavg").split(' ').next().unwrap_or_default().into(),
        }
    }
}

/// Returns the value after `name:`, or an empty string if no line has that name.
fn field(text: &str, name: &str) -> String {
    let pairs = text.lines().filter_map(|line| line.split_once(':'));
    let value =
        pairs.into_iter().find(|(key, _)| key.trim() == name).map(|(_, value)| value.trim());
    value.unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_by_its_name() {
        let text = "processor\t: 0\nmodel name\t: A B: C\nMemTotal:       24 kB\n";
        assert_eq!(field(text, "model name"), "A B: C");
        assert_eq!(field(text, "MemTotal"), "24 kB");
        assert_eq!(field(text, "missing"), "");
    }
}
