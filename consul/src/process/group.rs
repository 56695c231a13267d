//! A job's process group: its members, and signals to them.

use std::fs;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid};

/// A process group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Group(Pid);

impl Group {
    pub(super) fn led_by(leader: Pid) -> Self {
        Self(leader)
    }

    /// The id of the group and of its leader.
    pub(super) fn id(self) -> Pid {
        self.0
    }

    /// Signals all members. An empty group is no error.
    pub(super) fn signal(self, signal: Signal) {
        let _ = killpg(self.0, signal);
    }

    /// Sends SIGTERM to those of `processes` that are still members and not yet in `terminated`, and adds them to it.
    pub(super) fn terminate(self, processes: &[Pid], terminated: &mut Vec<Pid>) {
        for &process in processes {
            if !terminated.contains(&process) && self.contains(process) {
                // It may have ended meanwhile.
                let _ = kill(process, Signal::SIGTERM);
                terminated.push(process);
            }
        }
    }

    /// The members that still run. Zombies do not count: in a container nobody may ever reap them.
    pub(super) fn members(self) -> Vec<Pid> {
        if killpg(self.0, None).is_err() {
            return Vec::new();
        }
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw))
            .filter(|&process| self.contains(process) && !is_zombie(process))
            .collect()
    }

    fn contains(self, process: Pid) -> bool {
        getpgid(Some(process)) == Ok(self.0)
    }
}

fn is_zombie(process: Pid) -> bool {
    let stat = fs::read(format!("/proc/{process}/stat")).unwrap_or_default();
    // The state follows the name, which is in parentheses and may contain any byte.
    stat.rsplit(|&byte| byte == b')').next().is_some_and(|rest| rest.starts_with(b" Z"))
}
