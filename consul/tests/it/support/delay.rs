//! Slows down system calls of a running agent.

use std::fs;
use std::process::{Child, Command};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::agent::{Agent, wait_for};

/// An `strace` process that delays system calls until it is dropped.
pub(crate) struct Delay(Child);

impl Delay {
    /// Delays every fsync.
    pub(crate) fn of_disk(agent: &Agent, delay: Duration) -> Self {
        Self::new(agent, "fsync,fdatasync", delay)
    }

    /// Delays these system calls, separated by commas.
    pub(crate) fn new(agent: &Agent, calls: &str, delay: Duration) -> Self {
        let tool = Command::new("strace")
            .args(["-f", "-qq", "-o", "/dev/null", "-e", &format!("trace={calls}")])
            .args(["-e", &format!("inject={calls}:delay_enter={}", delay.as_micros())])
            .args(["-p", &agent.id().to_string()])
            .spawn();
        let slow = Self(tool.expect("strace is there"));
        let (status, tool) = (format!("/proc/{}/status", agent.id()), format!("\t{}", slow.0.id()));
        wait_for("strace has hold of the server", || {
            let status = fs::read_to_string(&status).ok()?;
            let by = status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?;
            (by == tool).then_some(())
        });
        slow
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        // SIGTERM makes `strace` detach cleanly.
        let id = Pid::from_raw(i32::try_from(self.0.id()).expect("an id"));
        kill(id, Signal::SIGTERM).expect("it runs");
        self.0.wait().expect("a status");
    }
}
