//! Finds the members' processes on this machine, and measures their CPU and memory usage.

use std::collections::BTreeMap;
use std::fs::{read_dir, read_link, read_to_string};
use std::time::Duration;

/// The resource usage of one member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Usage {
    /// The member's name, or its address.
    pub member: String,
    /// The process id.
    pub pid: u32,
    /// CPU time in user and kernel mode.
    pub cpu: Duration,
    /// The resident memory at the end, in bytes, including mapped files.
    pub memory_bytes: u64,
}

/// The members' processes, with their names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Processes(BTreeMap<u32, String>);

impl Processes {
    /// Selects processes by id.
    #[must_use]
    pub fn of(pids: &[u32]) -> Self {
        Self(pids.iter().map(|pid| (*pid, format!("pid {pid}"))).collect())
    }

    /// Finds the processes that listen on these ports of this machine. Processes of other users are
    /// visible to root only.
    #[must_use]
    pub fn listening(members: &[(u16, String)]) -> Self {
        let files = ["/proc/net/tcp", "/proc/net/tcp6"].map(|file| read_to_string(file).ok());
        let listeners: BTreeMap<u64, u16> =
            files.iter().flatten().flat_map(|table| listeners(table)).collect();
        let name = |port: &u16| members.iter().find(|member| member.0 == *port);
        let wanted = listeners.iter().filter_map(|(socket, port)| Some((*socket, name(port)?)));
        let wanted: BTreeMap<u64, String> =
            wanted.map(|(socket, member)| (socket, member.1.clone())).collect();
        let owner = |pid: u32| {
            let name = sockets(pid).into_iter().find_map(|socket| wanted.get(&socket))?;
            Some((pid, name.clone()))
        };
        Self(if wanted.is_empty() { BTreeMap::new() } else { pids().filter_map(owner).collect() })
    }

    /// Returns the usage of each process since its start, without processes that have ended.
    pub(crate) fn usage(&self) -> Vec<Usage> {
        let usage = |(pid, member): (&u32, &String)| {
            let (cpu, memory_bytes) = (cpu_time(*pid)?, memory_bytes(*pid)?);
            Some(Usage { member: member.clone(), pid: *pid, cpu, memory_bytes })
        };
        self.0.iter().filter_map(usage).collect()
    }

    /// Returns the usage since `before` of the processes that still run.
    pub(crate) fn since(&self, before: &[Usage]) -> Vec<Usage> {
        let used = |now: Usage| {
            let before = before.iter().find(|before| before.pid == now.pid)?;
            Some(Usage { cpu: now.cpu.saturating_sub(before.cpu), ..now })
        };
        self.usage().into_iter().filter_map(used).collect()
    }
}

fn pids() -> impl Iterator<Item = u32> {
    let entries = read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns the inodes of a process' open sockets.
fn sockets(pid: u32) -> Vec<u64> {
    let files = read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let socket = |link: std::path::PathBuf| {
        link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };
    files.filter_map(|file| socket(read_link(file.path()).ok()?)).collect()
}

/// Returns the inodes and ports of listening sockets, from the kernel's table of connections.
fn listeners(table: &str) -> impl Iterator<Item = (u64, u16)> {
    const LISTENS: &str = "0A";
    table.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (_, port) = fields.get(1)?.rsplit_once(':')?;
        let listens = *fields.get(3)? == LISTENS;
        let socket = fields.get(9)?.parse().ok()?;
        listens.then_some((socket, u16::from_str_radix(port, 16).ok()?))
    })
}

fn cpu_time(pid: u32) -> Option<Duration> {
    let ticks = cpu_ticks(&read_to_string(format!("/proc/{pid}/stat")).ok()?)?;
    Some(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
}

/// Parses user plus system time from `/proc/PID/stat`. The process name may contain spaces and
/// parentheses, so fields are counted from its last parenthesis: the state, ten numbers, then both
/// times.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let (_, behind_name) = stat.rsplit_once(')')?;
    let mut times = behind_name.split_whitespace().skip(11);
    let mut next = || times.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

fn memory_bytes(pid: u32) -> Option<u64> {
    resident_bytes(&read_to_string(format!("/proc/{pid}/status")).ok()?)
}

fn resident_bytes(status: &str) -> Option<u64> {
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = resident.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_what_is_resident() {
        let status = "Name:\tsynod\nVmHWM:\t    2048 kB\nVmRSS:\t    1024 kB\nThreads:\t9\n";
        assert_eq!(resident_bytes(status), Some(1 << 20));
        assert_eq!(resident_bytes("Name:\tgone\n"), None);
    }

    #[test]
    fn processor_time_is_found_behind_any_name() {
        let stat = "7 (a) b (c)) S 1 7 7 0 -1 4194560 1 0 0 0 250 50 9 9 20 0 1 0 5";
        assert_eq!(cpu_ticks(stat), Some(300));
        assert_eq!(cpu_ticks("7 (a) S 1"), None);
    }

    #[test]
    fn only_sockets_that_listen_are_found() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 0100007F:094B 00000000:0000 0A 00000000:00000000 00:00000000 00000000  0  0 77 1 0\n\
            1: 0100007F:094C 0100007F:0001 01 00000000:00000000 00:00000000 00000000  0  0 78 1 0\n"
            .to_owned();
        assert_eq!(listeners(&table).collect::<Vec<_>>(), [(77, 2379)]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn this_process_is_found_by_its_port() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let found = Processes::listening(&[(port, "me".into())]).usage();
        assert_eq!((found.len(), found[0].pid), (1, std::process::id()));
    }
}
