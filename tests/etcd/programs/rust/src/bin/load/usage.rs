//! The CPU time of processes by kind of thread, from Linux's `/proc`.

use crate::Failure;
use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::iter::Sum;
use std::path::PathBuf;

/// The unit of the times in `/proc/PID/stat`.
const TICK_MICROS: f64 = 10_000.0;

#[derive(Clone, Copy, Default)]
pub struct Usage {
    pub cpu_micros: f64,
    /// How often the threads got a core.
    pub scheduled: f64,
}

impl<'a> Sum<&'a Self> for Usage {
    fn sum<I: Iterator<Item = &'a Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |sum, part| Self {
            cpu_micros: sum.cpu_micros + part.cpu_micros,
            scheduled: sum.scheduled + part.scheduled,
        })
    }
}

/// What some processes have used since their start.
#[derive(Default)]
pub struct Snapshot {
    /// The kind and usage of each living thread, by its directory.
    threads: BTreeMap<PathBuf, (String, Usage)>,
    /// The CPU time of the processes. It includes threads that have ended, but is coarse.
    cpu_micros: f64,
    /// The most that rounding takes from `cpu_micros`.
    rounding_micros: f64,
}

impl Snapshot {
    pub fn take(processes: &[String]) -> Result<Self, Failure> {
        let mut snapshot = Self::default();
        for process in processes {
            let stat = read_to_string(format!("/proc/{process}/stat"))?;
            let (_, after_name) = stat.rsplit_once(')').ok_or("a process has no name")?;
            // The time in user mode, and that in the kernel.
            for ticks in after_name.split_whitespace().skip(11).take(2) {
                snapshot.cpu_micros += ticks.parse::<f64>()? * TICK_MICROS;
                snapshot.rounding_micros += TICK_MICROS;
            }
            for thread in read_dir(format!("/proc/{process}/task"))? {
                snapshot.add_thread(thread?.path())?;
            }
        }
        Ok(snapshot)
    }

    fn add_thread(&mut self, directory: PathBuf) -> Result<(), Failure> {
        // The thread may have ended since it was listed.
        let Ok(name) = read_to_string(directory.join("comm")) else { return Ok(()) };
        let Ok(counts) = read_to_string(directory.join("schedstat")) else { return Ok(()) };
        let [cpu_nanos, _, scheduled] = Vec::from_iter(counts.split_whitespace())[..] else {
            return Err(format!("unknown format of schedstat: {counts}").into());
        };
        let cpu_micros = cpu_nanos.parse::<f64>()? / 1e3;
        let usage = Usage { cpu_micros, scheduled: scheduled.parse()? };
        let kind = name.trim_end_matches(|last: char| !last.is_alphabetic()).replace(' ', "-");
        self.threads.insert(directory, (kind, usage));
        Ok(())
    }

    /// Returns the usage since `before`, by the threads' names without their numbers.
    pub fn since(&self, before: &Self) -> BTreeMap<String, Usage> {
        let mut by_kind = BTreeMap::<String, Usage>::new();
        for (thread, (kind, now)) in &self.threads {
            let earlier = before.threads.get(thread).map_or(Usage::default(), |(_, usage)| *usage);
            let usage = by_kind.entry(kind.clone()).or_default();
            usage.cpu_micros += now.cpu_micros - earlier.cpu_micros;
            usage.scheduled += now.scheduled - earlier.scheduled;
        }
        let living: Usage = by_kind.values().sum();
        let ended_micros = self.cpu_micros - before.cpu_micros - living.cpu_micros;
        if ended_micros > self.rounding_micros {
            by_kind.insert("ended".to_owned(), Usage { cpu_micros: ended_micros, scheduled: 0.0 });
        }
        by_kind
    }
}
