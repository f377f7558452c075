//! How busy the resources of this machine were between two readings of their counters.

use super::cpu_times::CpuTimes;
use super::processes::{Processes, Usage};
use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::time::{Duration, Instant};

/// The use of this machine during a run. CPU use is in cores: 1 is one CPU all the time.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Utilization {
    /// The number of CPUs; zero if unknown.
    pub cpus: usize,
    /// The CPU use of everything on the machine.
    pub busy: f64,
    /// What the hypervisor withheld.
    pub steal: f64,
    /// The CPU use of this process.
    pub generator: f64,
    /// The members on this machine.
    pub members: Vec<MemberUtilization>,
    /// The share of the time in which any process waited for a disk.
    pub io_wait: f64,
}

/// The CPU use of a member, in cores.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct MemberUtilization {
    /// The member's name.
    pub name: String,
    /// Of all its threads.
    pub busy: f64,
    /// How long its threads were ready to run, but had no CPU.
    pub waiting: f64,
    /// The name and the CPU use of its busiest thread.
    pub busiest_thread: (String, f64),
}

/// A reading of the kernel's counters. It takes milliseconds, so it is not done during a run.
pub struct Counters {
    at: Instant,
    cpus: CpuTimes,
    generator: Duration,
    members: Vec<(Usage, Threads)>,
    io_wait: Duration,
}

/// The threads of a process, by id.
type Threads = BTreeMap<u32, Thread>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Thread {
    name: String,
    running: Duration,
    waiting: Duration,
}

impl Counters {
    pub(crate) fn read(members: &Processes) -> Self {
        let own = Processes::of(&[std::process::id()]).usage();
        let with_threads = |usage: Usage| {
            let threads = threads(usage.pid);
            (usage, threads)
        };
        let pressure = read_to_string("/proc/pressure/io").unwrap_or_default();
        Self {
            at: Instant::now(),
            cpus: CpuTimes::read(),
            generator: own.iter().map(|usage| usage.cpu).sum(),
            members: members.usage().into_iter().map(with_threads).collect(),
            io_wait: stalled(&pressure).unwrap_or_default(),
        }
    }

    /// Returns the use of the machine between an earlier reading and this one.
    #[must_use]
    pub fn since(&self, before: &Self) -> Utilization {
        let elapsed = (self.at - before.at).max(Duration::from_micros(1));
        let share = |now: Duration, then| now.saturating_sub(then).div_duration_f64(elapsed);
        let member = |(usage, threads): &(Usage, Threads)| {
            let (earlier, earlier_threads) =
                before.members.iter().find(|(earlier, _)| earlier.pid == usage.pid)?;
            let (name, busy) = (usage.member.clone(), share(usage.cpu, earlier.cpu));
            let mut member = MemberUtilization { name, busy, ..MemberUtilization::default() };
            for (id, thread) in threads {
                let earlier = earlier_threads.get(id).cloned().unwrap_or_default();
                member.waiting += share(thread.waiting, earlier.waiting);
                let running = share(thread.running, earlier.running);
                if running > member.busiest_thread.1 {
                    member.busiest_thread = (thread.name.clone(), running);
                }
            }
            Some(member)
        };
        Utilization {
            cpus: self.cpus.cpus,
            busy: share(self.cpus.busy, before.cpus.busy),
            steal: share(self.cpus.steal, before.cpus.steal),
            generator: share(self.generator, before.generator),
            members: self.members.iter().filter_map(member).collect(),
            io_wait: share(self.io_wait, before.io_wait),
        }
    }
}

fn threads(pid: u32) -> Threads {
    let entries = read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let thread = |entry: std::fs::DirEntry| {
        let read = |file| read_to_string(entry.path().join(file)).ok();
        let id = entry.file_name().to_str()?.parse().ok()?;
        Some((id, parse_thread(&read("comm")?, &read("schedstat")?)?))
    };
    entries.filter_map(thread).collect()
}

/// `schedstat` begins with the nanoseconds on a CPU, and those in a run queue.
fn parse_thread(name: &str, schedstat: &str) -> Option<Thread> {
    let mut times = schedstat.split_whitespace();
    let mut next = || times.next()?.parse().ok().map(Duration::from_nanos);
    Some(Thread { name: name.trim().into(), running: next()?, waiting: next()? })
}

/// Parses a file of `/proc/pressure`: the time in which at least one task was stalled.
fn stalled(pressure: &str) -> Option<Duration> {
    let line = pressure.lines().find(|line| line.starts_with("some "))?;
    line.rsplit_once("total=")?.1.parse().ok().map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The counters of a member whose two threads have run so long, and waited half as long.
    fn counters(at: Instant, seconds: [u64; 2]) -> Counters {
        let thread = |name, seconds: u64| {
            let schedstat = format!("{} {} 7\n", seconds * 1_000_000_000, seconds * 500_000_000);
            parse_thread(name, &schedstat).unwrap()
        };
        let threads = [(1, thread("log\n", seconds[0])), (2, thread("apply\n", seconds[1]))];
        let cpu = Duration::from_secs(seconds.iter().sum());
        let usage = Usage { member: "n1".into(), pid: 1, cpu, memory_bytes: 0 };
        let pressure = format!("some avg10=3.01 total={}000000\nfull total=1\n", seconds[0]);
        Counters {
            at,
            cpus: CpuTimes { cpus: 2, busy: cpu, steal: Duration::ZERO },
            generator: Duration::ZERO,
            members: vec![(usage, threads.into())],
            io_wait: stalled(&pressure).unwrap(),
        }
    }

    #[test]
    fn only_the_time_between_two_readings_counts() {
        let at = Instant::now();
        let used = counters(at + Duration::from_secs(4), [101, 13]).since(&counters(at, [100, 10]));
        let busiest_thread = ("apply".into(), 0.75);
        let member =
            MemberUtilization { name: "n1".into(), busy: 1.0, waiting: 0.5, busiest_thread };
        assert_eq!((used.busy, used.io_wait, used.members), (1.0, 0.25, vec![member]));
    }
}
