//! The memory and files that this process uses.

use std::fs;

use uwasa_platform::uses_linux_paths;

/// Memory of the process in bytes.
#[derive(Clone, Copy, Default, Debug)]
pub struct Memory {
    /// All that is resident.
    pub resident: Option<u64>,
    /// The part that is not of files.
    pub anonymous: Option<u64>,
}

/// The memory in use, as far as the system tells.
#[must_use]
pub fn memory() -> Memory {
    if uses_linux_paths()
        && let Ok(status) = fs::read_to_string("/proc/self/status")
    {
        return parse(&status);
    }
    #[cfg(not(target_os = "linux"))]
    let resident = of_process(sysinfo::Process::memory);
    #[cfg(target_os = "linux")]
    let resident = None;
    Memory { resident, anonymous: None }
}

/// The bytes that count toward [`limits::memory`](crate::limits::memory); 0 if the system does not tell.
#[must_use]
pub fn memory_counted() -> u64 {
    // `ulimit -d` also counts the pages that are not resident.
    let has_data_limit = uses_linux_paths() && crate::limits::is_data_limited();
    let status = has_data_limit.then(|| fs::read_to_string("/proc/self/status").ok()).flatten();
    let resident = || {
        let Memory { resident, anonymous } = memory();
        anonymous.or(resident)
    };
    status.and_then(|status| field(&status, "VmData")).or_else(resident).unwrap_or(0)
}

/// Open file descriptors, without the one that counts them; on Windows, handles.
#[must_use]
pub fn open_files() -> Option<usize> {
    #[cfg(target_os = "linux")]
    return match fs::read_dir("/proc/self/fd") {
        Ok(entries) => Some(entries.count().saturating_sub(1)),
        // Not even the one that counts them is left.
        Err(error) if error.raw_os_error() == Some(rustix::io::Errno::MFILE.raw_os_error()) => {
            Some(crate::limits::open_files())
        }
        Err(_) => None,
    };
    #[cfg(not(target_os = "linux"))]
    return of_process(sysinfo::Process::open_files).flatten();
}

#[cfg(not(target_os = "linux"))]
fn of_process<T>(read: fn(&sysinfo::Process) -> T) -> Option<T> {
    use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};
    let (mut system, own) = (System::new().ok()?, Pid::from_u32(std::process::id()));
    let wanted = ProcessRefreshKind::nothing().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[own]), false, wanted);
    system.process(own).map(read)
}

fn parse(status: &str) -> Memory {
    Memory { resident: field(status, "VmRSS"), anonymous: field(status, "RssAnon") }
}

/// A size in `/proc/self/status`, in bytes.
fn field(status: &str, name: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    let kibibytes: u64 = value.trim().strip_suffix("kB")?.trim_end().parse().ok()?;
    kibibytes.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_from_the_status() {
        let memory = parse("Name:\tx\nVmRSS:\t    1700 kB\nRssAnon:\t     900 kB\n");
        assert_eq!(memory.resident, Some(1_740_800));
        assert_eq!(memory.anonymous, Some(921_600));
        assert_eq!(parse("VmRSS: many\n").resident, None);
    }
}
