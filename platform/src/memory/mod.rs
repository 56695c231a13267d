//! What this process may take of the machine. A container sees the memory of its host, and is killed for taking more than
//! its own.

pub mod cgroup;

use std::fs;
use std::path::Path;

/// Memory that this process can still get, and what ends it there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Memory {
    /// Bytes.
    pub bytes: u64,
    /// Who says so, as part of a sentence.
    pub limit: String,
}

/// The addresses that a process has at most, in bytes.
pub const ADDRESS_SPACE: u64 = if usize::BITS == 32 { 3 << 30 } else { u64::MAX };

impl Memory {
    /// Whether the limit also counts addresses that an allocator has only reserved.
    #[must_use]
    pub fn counts_reserves(&self) -> bool {
        self.limit == ULIMIT
    }
}

const ULIMIT: &str = "the limit of ulimit -v";
const FREE: &str = "the machine's free memory";

/// The smallest of what the system says: free memory, and on Linux the limits of control groups and `ulimit -v`.
#[must_use]
pub fn available() -> Option<Memory> {
    let found = crate::uses_linux_paths().then(|| memory_below(Path::new("/"))).flatten();
    #[cfg(any(windows, target_os = "macos", target_os = "freebsd"))]
    let found = found.or_else(|| {
        let mut system = sysinfo::System::new().ok()?;
        system.refresh_memory_specifics(sysinfo::MemoryRefreshKind::nothing().with_ram());
        // `available_memory` falls to 0 on a Mac that compresses much.
        let bytes = system
            .total_memory()
            .saturating_sub(system.used_memory())
            .max(system.available_memory());
        (bytes > 0).then(|| Memory { bytes, limit: FREE.into() })
    });
    let addresses = Memory { bytes: ADDRESS_SPACE, limit: "the 32-bit address space".into() };
    found.map(|found| std::cmp::min_by_key(found, addresses, |it| it.bytes))
}

/// What Linux's files below `root` say.
fn memory_below(root: &Path) -> Option<Memory> {
    let proc = root.join("proc");
    let free = field(&proc.join("meminfo"), "MemAvailable:")
        .map(|kib| Memory { bytes: kib.saturating_mul(1_024), limit: FREE.into() });
    let all = free.into_iter().chain(address_space(&proc)).chain(groups(root));
    all.min_by_key(|memory| memory.bytes)
}

/// The number behind a word at the start of a line.
fn field(file: &Path, word: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(word))?;
    rest.split_whitespace().next()?.parse().ok()
}

fn address_space(proc: &Path) -> Option<Memory> {
    let most = field(&proc.join("self/limits"), "Max address space")?;
    let taken = field(&proc.join("self/status"), "VmSize:").unwrap_or(0).saturating_mul(1_024);
    Some(Memory { bytes: most.saturating_sub(taken), limit: ULIMIT.into() })
}

/// What the control groups of this process leave it.
fn groups(root: &Path) -> Vec<Memory> {
    let left = |limit: cgroup::Limit| Memory {
        bytes: limit.bytes.saturating_sub(limit.taken),
        limit: format!("the limit in {}", limit.file.display()),
    };
    cgroup::limits_below(root).into_iter().map(left).collect()
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    const GIB: u64 = 1 << 30;

    /// Files of a system with 64 GiB free.
    struct System(PathBuf);

    impl System {
        fn new(name: &str) -> Self {
            let root = std::env::temp_dir().join(format!("uwasa-{name}-{}", std::process::id()));
            let _none = fs::remove_dir_all(&root);
            let system = Self(root);
            system.file("proc/meminfo", "MemTotal: 1 kB\nMemAvailable:   67108864 kB\n");
            system.file("proc/self/status", "VmPeak: 9 kB\nVmSize:\t 1048576 kB\n");
            system.file(
                "proc/self/limits",
                "Max address space         unlimited   unlimited   bytes\n",
            );
            system
        }

        fn file(&self, name: &str, text: &str) {
            let path = self.0.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        fn memory(&self) -> (u64, String) {
            let Memory { bytes, limit } = memory_below(&self.0).expect("a limit");
            (bytes, limit)
        }
    }

    impl Drop for System {
        fn drop(&mut self) {
            let _gone = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn free_memory_and_the_address_space() {
        let system = System::new("free");
        assert_eq!(system.memory(), (64 * GIB, "the machine's free memory".into()));
        let limits = format!("Max address space         {}   unlimited   bytes\n", 3 * GIB);
        system.file("proc/self/limits", &limits);
        assert_eq!(system.memory(), (2 * GIB, "the limit of ulimit -v".into()));
    }

    #[test]
    fn a_limit_anywhere_above_the_own_group_counts() {
        let system = System::new("v2");
        system.file("proc/self/cgroup", "0::/pod/box\n");
        let mount = "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate\n";
        system.file("proc/self/mountinfo", mount);
        system.file("sys/fs/cgroup/pod/box/memory.max", "max\n");
        system.file("sys/fs/cgroup/pod/box/memory.high", &format!("{}\n", 9 * GIB));
        system.file("sys/fs/cgroup/pod/memory.max", &format!("{}\n", 8 * GIB));
        system.file("sys/fs/cgroup/pod/memory.current", &format!("{}\n", 5 * GIB));
        system.file("sys/fs/cgroup/pod/memory.stat", &format!("anon 1\ninactive_file {GIB}\n"));
        assert_eq!(system.memory(), (4 * GIB, "the limit in /sys/fs/cgroup/pod/memory.max".into()));
    }

    #[test]
    fn only_memory_high_throttles_and_the_mount_of_another_group_is_passed_over() {
        let system = System::new("high");
        system.file("proc/self/cgroup", "0::/pod/box\n");
        let mounts = "29 23 0:26 /other /mnt/other rw - cgroup2 cgroup2 rw\n\
                      30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n";
        system.file("proc/self/mountinfo", mounts);
        system.file("mnt/other/memory.max", "100\n");
        system.file("sys/fs/cgroup/pod/box/memory.high", "300\n");
        system.file("sys/fs/cgroup/pod/memory.max", "500\n");
        let found =
            cgroup::limits_below(&system.0).into_iter().map(|it| (it.bytes, it.only_throttles));
        assert_eq!(Vec::from_iter(found), [(300, true), (500, false)]);
    }

    #[test]
    fn a_container_that_sees_its_own_part_only() {
        let system = System::new("v1");
        system.file("proc/self/cgroup", "5:cpu,cpuacct:/\n4:memory:/docker/abc\n0::/\n");
        let mounts = "35 32 0:32 /docker/abc /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n\
                      36 32 0:33 /docker/abc /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n";
        system.file("proc/self/mountinfo", mounts);
        system.file("sys/fs/cgroup/memory/memory.limit_in_bytes", &format!("{}\n", 2 * GIB));
        system.file("sys/fs/cgroup/memory/memory.usage_in_bytes", &format!("{GIB}\n"));
        let limit = "the limit in /sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(system.memory(), (GIB, limit.into()));
    }
}
