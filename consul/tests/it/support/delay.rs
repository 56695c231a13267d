//! Slows down system calls of a running process.

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::unistd::Pid;
use serde_json::json;
use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::program::{Installed, Program, REQUIRE_PEER};
use uwasa_testkit::skip;
use uwasa_testkit::wait::wait_for;

use super::agent::Agent;

/// Values of the `when` of an injection.
const EVERY_CALL: &str = "1+";
const FIRST_CALL: &str = "1";

/// An `strace` that may attach to the processes of a test.
pub(crate) struct Strace(Installed);

impl Strace {
    /// `None` if the test is skipped. Many systems let only root trace a process that is no child of the tracer.
    pub(crate) fn or_skip() -> Option<Self> {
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

    /// Delays every fsync.
    pub(crate) fn delay_disk(&self, agent: &Agent, delay: Duration) -> Delay {
        self.delay(agent, "fsync,fdatasync", delay)
    }

    /// Delays these system calls, separated by commas.
    pub(crate) fn delay(&self, agent: &Agent, calls: &str, delay: Duration) -> Delay {
        self.attach(agent.id(), calls, delay, EVERY_CALL).expect("strace attaches")
    }

    /// Delays only the next such call of each thread.
    pub(crate) fn delay_once(&self, process: &Process, call: &str, delay: Duration) -> Delay {
        self.attach(process.pid(), call, delay, FIRST_CALL).expect("strace attaches")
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
pub(crate) struct Delay(Process);

impl Drop for Delay {
    fn drop(&mut self) {
        // SIGTERM makes `strace` detach cleanly.
        self.0.signal(Signal::SIGTERM);
        self.0.wait();
    }
}

#[test]
fn a_delay_begins_only_when_strace_has_attached_to_every_thread() {
    const THREADS: usize = 200;
    let Some(strace) = Strace::or_skip() else { return };
    let mut agent = Agent::new(&json!({}), true);
    agent.prefix = vec!["env".to_owned(), format!("TOKIO_WORKER_THREADS={THREADS}")];
    agent.start().ready();
    let threads = fs::read_dir(format!("/proc/{}/task", agent.id())).unwrap();
    let statuses = Vec::from_iter(threads.map(|thread| thread.unwrap().path().join("status")));
    assert!(statuses.len() > THREADS, "{} threads", statuses.len());
    let _slow = strace.delay_disk(&agent, Duration::from_secs(1));
    // `strace` reaches the youngest thread last. A thread may have exited.
    for status in statuses.iter().rev().filter_map(|file| fs::read_to_string(file).ok()) {
        assert!(!status.contains("TracerPid:\t0\n"), "{status}");
    }
}
