//! Slows down system calls of a running process.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::unistd::Pid;

use crate::process::{Process, Signal};
use crate::program::{Installed, Program, REQUIRE_PEER};
use crate::skip;
use crate::wait::wait_for;

/// Values of the `when` of an injection.
const EVERY_CALL: &str = "1+";
const FIRST_CALL: &str = "1";

/// An `strace` that may attach to the processes of a test.
#[derive(Debug)]
pub struct Strace(Installed);

impl Strace {
    /// `None` if the test is skipped. Many systems let only root trace a process that is no child of the tracer.
    pub fn or_skip() -> Option<Self> {
        let strace = Self(Program::Strace.or_skip()?);
        let probe = Process::start(Command::new("sleep").arg("300"));
        match strace.attach(probe.pid(), "fsync", Duration::from_millis(1), EVERY_CALL) {
            Ok(_) => Some(strace),
            Err(tracer) => {
                skip(REQUIRE_PEER, &format!("`strace` cannot attach: {}", tracer.stderr().trim()));
                None
            }
        }
    }

    /// The program, for a test that starts a process under it.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Delays every fsync.
    pub fn delay_disk(&self, pid: Pid, delay: Duration) -> Delay {
        self.delay(pid, "fsync,fdatasync", delay)
    }

    /// Delays these system calls, separated by commas.
    pub fn delay(&self, pid: Pid, calls: &str, delay: Duration) -> Delay {
        self.attach(pid, calls, delay, EVERY_CALL).expect("strace attaches")
    }

    /// Delays only the next such call of each thread.
    pub fn delay_once(&self, pid: Pid, call: &str, delay: Duration) -> Delay {
        self.attach(pid, call, delay, FIRST_CALL).expect("strace attaches")
    }

    /// Returns when every thread is traced. The error is the tracer, which has exited.
    fn attach(
        &self,
        pid: Pid,
        calls: &str,
        delay: Duration,
        when: &str,
    ) -> Result<Delay, Box<Process>> {
        let inject = format!("inject={calls}:delay_enter={}:when={when}", delay.as_micros());
        let mut command = self.0.command();
        command.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}"), "-e", &inject]);
        let tracer = Process::start(command.args(["-p", &pid.to_string()]));
        // `strace` attaches to one thread after another, and says this after the last. The `TracerPid` of the process
        // changes with the first.
        let line = format!("Process {pid} attached");
        let is_attached = || tracer.stderr().contains(&line);
        wait_for("strace attaches or exits", || is_attached() || tracer.status().is_some());
        if is_attached() { Ok(Delay(tracer)) } else { Err(Box::new(tracer)) }
    }
}

/// An `strace` process that delays system calls until it is dropped.
#[derive(Debug)]
pub struct Delay(Process);

impl Drop for Delay {
    fn drop(&mut self) {
        // SIGTERM makes `strace` detach cleanly.
        self.0.signal(Signal::SIGTERM);
        self.0.wait();
    }
}
