//! Slows down system calls of a running agent.

use std::fs;
use std::process::Command;
use std::time::Duration;

use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::program::{Installed, Program, REQUIRE_PEER};
use uwasa_testkit::skip;
use uwasa_testkit::wait::wait_for;

use super::agent::Agent;

/// An `strace` that may attach to the processes of a test.
pub(crate) struct Strace(Installed);

impl Strace {
    /// `None` if the test is skipped. Many systems let only root trace a process that is no child of the tracer.
    pub(crate) fn or_skip() -> Option<Self> {
        let strace = Self(Program::Strace.or_skip()?);
        let probe = Process::start(Command::new("sleep").arg("300"));
        match strace.attach(&probe.id().to_string(), "fsync", Duration::from_millis(1)) {
            Ok(_) => Some(strace),
            Err(tracer) => {
                skip(REQUIRE_PEER, &format!("`strace` cannot attach: {}", tracer.stderr().trim()));
                None
            }
        }
    }

    /// Delays every fsync.
    pub(crate) fn delay_disk(&self, agent: &Agent, delay: Duration) -> Delay {
        self.delay(agent, "fsync,fdatasync", delay)
    }

    /// Delays these system calls, separated by commas.
    pub(crate) fn delay(&self, agent: &Agent, calls: &str, delay: Duration) -> Delay {
        self.attach(&agent.id().to_string(), calls, delay).expect("strace attaches")
    }

    /// The error is the tracer, which has exited.
    fn attach(&self, pid: &str, calls: &str, delay: Duration) -> Result<Delay, Box<Process>> {
        let mut command = self.0.command();
        command.args(["-f", "-qq", "-o", "/dev/null", "-e", &format!("trace={calls}")]);
        command.args(["-e", &format!("inject={calls}:delay_enter={}", delay.as_micros())]);
        let tracer = Process::start(command.args(["-p", pid]));
        let line = format!("TracerPid:\t{}\n", tracer.id());
        let is_attached =
            || fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|it| it.contains(&line));
        wait_for("strace attaches or exits", || is_attached() || tracer.status().is_some());
        if is_attached() { Ok(Delay(tracer)) } else { Err(Box::new(tracer)) }
    }
}

/// An `strace` process that delays system calls until it is dropped.
pub(crate) struct Delay(Process);

impl Drop for Delay {
    fn drop(&mut self) {
        // SIGTERM makes `strace` detach cleanly.
        self.0.signal(Signal::SIGTERM);
        self.0.wait();
    }
}
