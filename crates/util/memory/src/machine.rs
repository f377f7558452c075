//! What the operating system tells about the memory of the machine and of this process.

use std::fs::read_to_string;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

/// What this process has resident. Only Linux tells.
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
    static OF_MAC: LazyLock<Option<u64>> = LazyLock::new(|| sysctl("hw.memsize"));
    if cfg!(target_os = "macos") { *OF_MAC } else { field_bytes("/proc/meminfo", "MemTotal:") }
}

/// Runs the program, because the system call would need `unsafe`.
fn sysctl(name: &str) -> Option<u64> {
    let output = Command::new("/usr/sbin/sysctl").args(["-n", name]).output().ok()?;
    String::from_utf8(output.stdout).ok()?.trim().parse().ok()
}

pub(crate) fn cgroup_bytes() -> Option<u64> {
    cgroup_limit(|path| read_to_string(path).unwrap_or_default())
}

/// The lowest limit of this process's cgroup and its parents. Above `memory.high`, the kernel slows a process down to a halt.
fn cgroup_limit(read: impl Fn(&Path) -> String) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"));
    let mut files = Vec::new();
    for (controller, names) in
        [("", &["memory.max", "memory.high"][..]), ("memory", &["memory.limit_in_bytes"])]
    {
        let root = Path::new("/sys/fs/cgroup").join(controller);
        // A container sees its own cgroup at the root, whatever its path is.
        for group in Path::new(own_group(&groups, controller)).ancestors() {
            files.extend(names.iter().map(|name| root.join(group).join(name)));
        }
    }
    files.iter().filter_map(|file| read(file).trim().parse().ok()).min()
}

/// The path of this process's cgroup for a controller of version 1, or in version 2 for an empty name.
fn own_group<'a>(groups: &'a str, controller: &str) -> &'a str {
    let path_in = |line: &'a str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        controllers.split(',').any(|name| name == controller).then_some(path)
    };
    groups.lines().find_map(path_in).unwrap_or_default()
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

    #[test]
    fn every_kind_of_limit_counts() {
        for (groups, file) in [
            ("0::/a/b\n", "a/b/memory.high"),
            ("5:cpu:/c\n4:blkio,memory:/a/b\n0::/\n", "memory/a/memory.limit_in_bytes"),
            ("4:memory:/docker/1f\n", "memory/memory.limit_in_bytes"),
        ] {
            let read = |path: &Path| match path.strip_prefix("/sys/fs/cgroup") {
                Ok(found) if found == Path::new(file) => "4096\n".into(),
                Ok(_) => "max\n".into(),
                Err(_) => groups.into(),
            };
            assert_eq!(cgroup_limit(read), Some(4096), "{file}");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn this_process_is_within_its_limit() {
        assert!((1 << 16..memory_limit_bytes().unwrap()).contains(&resident_bytes().unwrap()));
    }
}
