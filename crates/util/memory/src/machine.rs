//! What Linux tells about the memory of the machine and of this process.

use std::fs::read_to_string;
use std::path::Path;

/// What this process has resident.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    field_bytes("/proc/self/status", "VmRSS:")
}

/// The memory of the machine, or the limit of this process's cgroup if that is lower.
#[must_use]
pub fn memory_limit_bytes() -> Option<u64> {
    cgroup_bytes().into_iter().chain(machine_bytes()).min()
}

pub(crate) fn machine_bytes() -> Option<u64> {
    field_bytes("/proc/meminfo", "MemTotal:")
}

pub(crate) fn cgroup_bytes() -> Option<u64> {
    cgroup_limit(|path| read_to_string(path).unwrap_or_default())
}

fn cgroup_limit(read: impl Fn(&Path) -> String) -> Option<u64> {
    let (groups, root) = (read(Path::new("/proc/self/cgroup")), Path::new("/sys/fs/cgroup"));
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let version_2 = Path::new(own).ancestors().map(|group| root.join(group).join("memory.max"));
    let files = version_2.chain([root.join("memory/memory.limit_in_bytes")]);
    files.filter_map(|file| read(&file).trim().parse().ok()).min()
}

fn field_bytes(path: &str, name: &str) -> Option<u64> {
    let text = read_to_string(path).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_parent_cgroup_counts() {
        let limit_with = |parent: &str| {
            cgroup_limit(|path| match path.to_str().unwrap() {
                "/proc/self/cgroup" => "0::/system.slice/synod.service\n".into(),
                "/sys/fs/cgroup/system.slice/synod.service/memory.max" => "max\n".into(),
                "/sys/fs/cgroup/system.slice/memory.max" => parent.into(),
                _ => String::new(),
            })
        };
        assert_eq!((limit_with("4096\n"), limit_with("max\n")), (Some(4096), None));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn this_process_is_within_its_limit() {
        assert!((1 << 16..memory_limit_bytes().unwrap()).contains(&resident_bytes().unwrap()));
    }
}
