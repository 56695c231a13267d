//! The limits of this process: open files and memory.

use std::path::Path;
use std::{fs, io};

#[cfg(unix)]
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use uwasa_platform::memory::ADDRESS_SPACE;

/// The soft limit; `u64::MAX` for none.
#[cfg(unix)]
fn soft(resource: Resource) -> u64 {
    let limit = getrlimit(resource).ok().filter(|&(soft, _)| soft != RLIM_INFINITY);
    limit.map_or(u64::MAX, |(soft, _)| widen(soft))
}

/// For the C types whose width and sign depend on the system.
#[cfg(unix)]
fn widen(number: impl TryInto<u64>) -> u64 {
    number.try_into().unwrap_or(u64::MAX)
}

/// How many files and sockets may be open.
#[must_use]
pub fn open_files() -> usize {
    #[cfg(unix)]
    return usize::try_from(soft(Resource::RLIMIT_NOFILE)).unwrap_or(usize::MAX);
    // Windows has no limit that matters, but the budgets for connections need one.
    #[cfg(windows)]
    return 65_536;
}

/// Raises [`open_files`] as far as allowed. Returns the former limit if it has changed.
pub fn raise_open_files() -> io::Result<Option<u64>> {
    let before = open_files();
    #[cfg(all(unix, not(target_os = "macos")))]
    {
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
        if soft < hard {
            nix::sys::resource::setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
        }
    }
    // The hard limit is infinite there, and the real one is `kern.maxfilesperproc`.
    #[cfg(target_os = "macos")]
    rlimit::increase_nofile_limit(u64::MAX)?;
    Ok((open_files() != before).then_some(before as u64))
}

/// Whether `ulimit -d` is set.
pub(crate) fn is_data_limited() -> bool {
    #[cfg(unix)]
    return soft(Resource::RLIMIT_DATA) != u64::MAX;
    #[cfg(windows)]
    return false;
}

/// The least of the machine's memory, the limits of the process's cgroups, that of its data segment, and half of its address
/// space, in bytes.
#[must_use]
pub fn memory() -> u64 {
    // The allocator reserves 64 MiB of addresses for each thread, most of which stay unused.
    let mut least = ADDRESS_SPACE / 2;
    #[cfg(unix)]
    {
        #[cfg(target_os = "freebsd")]
        let addresses = Resource::RLIMIT_VMEM;
        #[cfg(not(target_os = "freebsd"))]
        let addresses = Resource::RLIMIT_AS;
        least = least.min(soft(Resource::RLIMIT_DATA)).min(soft(addresses) / 2);
    }
    if uwasa_platform::uses_linux_paths() {
        least = least.min(system_limit(|path| fs::read_to_string(path).unwrap_or_default()));
    }
    match crate::host::ram().total {
        0 => least,
        total => least.min(total),
    }
}

fn system_limit(read: impl Fn(&str) -> String) -> u64 {
    let total =
        |line: &str| line.strip_prefix("MemTotal:")?.strip_suffix("kB")?.trim().parse::<u64>().ok();
    let mut least = read("/proc/meminfo").lines().find_map(total).map_or(u64::MAX, |kib| kib << 10);
    for line in read("/proc/self/cgroup").lines() {
        let (mount, group, file) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", group, "memory.max"),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"),
            _ => continue,
        };
        // The limit may be that of a slice or pod, and a container sees its own group as the root.
        for group in Path::new(group).ancestors() {
            let limit = read(&format!("{mount}{}", group.join(file).display()));
            least = least.min(limit.trim().parse().unwrap_or(u64::MAX));
        }
    }
    least
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_parent_cgroup_counts_in_both_versions() {
        for (groups, limit) in
            [("0::/pod/app", 500), ("4:memory:/docker/a\n0::/", 700), ("", 2_048)]
        {
            let read = |path: &str| {
                String::from(match path {
                    "/proc/meminfo" => "MemTotal:   2 kB\n",
                    "/proc/self/cgroup" => groups,
                    "/sys/fs/cgroup/pod/memory.max" => "500\n",
                    "/sys/fs/cgroup/memory/memory.limit_in_bytes" => "700\n",
                    _ => "max\n",
                })
            };
            assert_eq!(system_limit(read), limit);
        }
    }
}
