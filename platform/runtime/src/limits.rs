//! The limits of this process: open files and memory.

use std::io;

#[cfg(unix)]
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use uwasa_platform::memory::{ADDRESS_SPACE, cgroup};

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
    for limit in cgroup::limits().iter().filter(|limit| !limit.only_throttles) {
        least = least.min(limit.bytes);
    }
    match crate::host::ram().total {
        0 => least,
        total => least.min(total),
    }
}

/// The same as [`memory`], but no more than `memory.high` of the process's cgroups. Above that, the system slows the process down.
#[must_use]
pub fn unthrottled_memory() -> u64 {
    cgroup::limits().iter().map(|limit| limit.bytes).fold(memory(), u64::min)
}
