//! The disk, the memory and the limits of this member. A value that the system does not tell is 0.

use std::fs::read_to_string;
use std::path::Path;

/// The size and the free space of the file system with `directory`, in bytes.
pub(super) fn disk_bytes(directory: &Path) -> Option<(u64, u64)> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    Some((bytes(disk.f_blocks), bytes(disk.f_bavail)))
}

/// Whether the file system with `directory` has a fixed number of inodes, and none is free.
pub(super) fn lacks_inodes(directory: &Path) -> bool {
    rustix::fs::statvfs(directory).is_ok_and(|disk| disk.f_files > 0 && disk.f_favail == 0)
}

/// Why this process cannot start another thread. Several limits apply, so it tries.
pub(super) fn thread_refusal() -> Option<std::io::Error> {
    std::thread::Builder::new().spawn(|| {}).err()
}

/// What this process has resident.
pub(super) fn memory_bytes() -> u64 {
    field_bytes(&read_to_string("/proc/self/status").unwrap_or_default(), "VmRSS:").unwrap_or(0)
}

/// The memory of the machine, or the limit of this process's cgroup if that is lower.
pub(super) fn memory_limit_bytes() -> u64 {
    memory_limit(|path| read_to_string(path).unwrap_or_default()).unwrap_or(0)
}

fn memory_limit(read: impl Fn(&Path) -> String) -> Option<u64> {
    let (groups, root) = (read(Path::new("/proc/self/cgroup")), Path::new("/sys/fs/cgroup"));
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let version_2 = Path::new(own).ancestors().map(|group| root.join(group).join("memory.max"));
    let files = version_2.chain([root.join("memory/memory.limit_in_bytes")]);
    let limits = files.filter_map(|file| read(&file).trim().parse().ok());
    limits.chain(field_bytes(&read(Path::new("/proc/meminfo")), "MemTotal:")).min()
}

fn field_bytes(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_cgroups_and_the_machine_counts() {
        let limit_with = |parent: &str| {
            memory_limit(|path| match path.to_str().unwrap() {
                "/proc/self/cgroup" => "0::/system.slice/synod.service\n".into(),
                "/proc/meminfo" => "MemTotal:       8 kB\nMemFree:    1 kB\n".into(),
                "/sys/fs/cgroup/system.slice/synod.service/memory.max" => "max\n".into(),
                "/sys/fs/cgroup/system.slice/memory.max" => parent.into(),
                _ => String::new(),
            })
        };
        assert_eq!(limit_with("4096\n"), Some(4096));
        assert_eq!(limit_with("max\n"), Some(8192));
        assert_eq!(memory_limit(|_| String::new()), None);
    }
}
