//! How much memory this process can have at most.

use std::fs;

use nix::sys::resource::{Resource, getrlimit};

/// The least of the machine's memory, the limit of the process's cgroup and that of its address space, in bytes.
pub(crate) fn limit() -> u64 {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let field = |path: &str, name: &str| {
        read(path).lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
    };
    let machine = field("/proc/meminfo", "MemTotal:")
        .and_then(|text| Some(text.strip_suffix(" kB")?.parse::<u64>().ok()? << 10));
    let cgroup = field("/proc/self/cgroup", "0::")
        .and_then(|group| read(&format!("/sys/fs/cgroup{group}/memory.max")).trim().parse().ok());
    let address_space = getrlimit(Resource::RLIMIT_AS).ok().map(|(soft, _)| soft);
    [machine, cgroup, address_space].into_iter().flatten().min().unwrap_or(u64::MAX)
}
