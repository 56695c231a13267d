//! The process runner of `lock`, `watch`, `env`, `exec`, watch handlers and script checks.
//!
//! A job is a child process in a process group of its own, with everything it starts. It has ended when that child, the
//! group's leader, has: what it leaves in the background goes on. Pipes and reaping are shared with Serf's event handlers
//! ([`Running`]); this module adds the group and how it is stopped.

mod group;
pub(crate) mod shell;
pub(crate) mod signals;
pub(crate) mod terminal;
mod watchdog;

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use nix::sys::signal::{Signal, kill};
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use uwasa_agent::go::errors::os_text;
use uwasa_agent::handlers::process::{self, Program, Running};
pub(crate) use uwasa_agent::handlers::process::{Output, StartError};

use group::Group;
use watchdog::Watchdog;

/// Time from the first signal to SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time in which the leader may stop its children itself, before they get SIGTERM from here.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a group without its leader is checked for processes.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Where a job's standard input comes from.
pub(crate) enum Input {
    Null,
    Bytes(Bytes),
    Inherited,
}

/// What to run, and how.
pub(crate) struct Spec<'a> {
    /// The program and its arguments.
    pub(crate) args: &'a [String],
    /// Variables on top of this process's own.
    pub(crate) environment: &'a [(&'a str, &'a str)],
    pub(crate) input: Input,
    /// Whether its output is read by this process; otherwise it inherits standard output and error.
    pub(crate) capture: bool,
    /// Whether it is stopped if the [`Job`] is dropped unfinished or this process ends, even by SIGKILL.
    pub(crate) supervised: bool,
}

/// A running job. Call [`Job::finish`] once it has ended.
pub(crate) struct Job {
    leader: Running,
    group: Group,
    watchdog: Option<Watchdog>,
    name: String,
}

impl Job {
    /// Starts a job.
    ///
    /// # Errors
    /// The program cannot be executed.
    pub(crate) fn start(spec: Spec<'_>) -> Result<Self, StartError> {
        Self::start_with(spec, |_| {})
    }

    /// Starts a job whose environment `prepare` changes first.
    ///
    /// # Errors
    /// The program cannot be executed.
    pub(crate) fn start_with(
        spec: Spec<'_>,
        prepare: impl FnOnce(&mut Command),
    ) -> Result<Self, StartError> {
        let mut command = process::command(Program::Plain(spec.args));
        prepare(&mut command);
        command.envs(spec.environment.iter().copied()).process_group(0).stdin(Stdio::null());
        let stdin = match spec.input {
            Input::Null => None,
            Input::Bytes(bytes) => Some(bytes),
            Input::Inherited => {
                command.stdin(Stdio::inherit());
                None
            }
        };
        let mut watchdog = spec.supervised.then(Watchdog::start);
        let leader = Running::start(command, stdin, spec.capture)?;
        let group = Group::led_by(leader.id());
        if let Some(watchdog) = &mut watchdog {
            watchdog.guard(group);
        }
        Ok(Self { leader, group, watchdog, name: spec.args.join(" ") })
    }

    /// Waits until the job writes or ends. Appends what it wrote to `output`; gives the status at its end. Safe to cancel.
    pub(crate) async fn step(&mut self, output: &mut Vec<u8>) -> Option<io::Result<ExitStatus>> {
        self.leader.step(output).await
    }

    /// Waits for the job's end, keeping the tail of what it writes. Safe to cancel.
    ///
    /// # Errors
    /// The leader cannot be waited for.
    pub(crate) async fn collect(&mut self, output: &mut Output) -> io::Result<ExitStatus> {
        self.leader.collect(output).await
    }

    /// [`Job::collect`] without the output.
    ///
    /// # Errors
    /// The leader cannot be waited for.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.collect(&mut Output::new(0)).await
    }

    /// Sends SIGKILL to the whole group.
    pub(crate) fn kill(&self) {
        self.group.signal(Signal::SIGKILL);
    }

    /// Passes a signal on: those of the keyboard to the whole group, as a terminal does, and others to the leader.
    pub(crate) fn pass_on(&self, signal: Signal) {
        if matches!(signal, Signal::SIGINT | Signal::SIGQUIT | Signal::SIGWINCH) {
            self.group.signal(signal);
        } else {
            // It may have ended.
            let _ = kill(self.group.id(), signal);
        }
    }

    /// Asks the job to end with `signal`, and returns when its whole group has. What is left after [`KILL_TIMEOUT`] is killed.
    ///
    /// # Errors
    /// The leader cannot be waited for.
    pub(crate) async fn stop(&mut self, signal: Signal) -> io::Result<ExitStatus> {
        self.stop_within(signal, KILL_TIMEOUT).await
    }

    /// [`Job::stop`] with another time until SIGKILL.
    ///
    /// # Errors
    /// The leader cannot be waited for.
    pub(crate) async fn stop_within(
        &mut self,
        signal: Signal,
        limit: Duration,
    ) -> io::Result<ExitStatus> {
        let stopped = timeout(limit, self.ask_to_stop(signal)).await;
        self.kill();
        if stopped.is_err() {
            // A process in uninterruptible sleep outlasts even SIGKILL, but runs no code of its own any more.
            let _ = timeout(LEADER_TIMEOUT, self.emptied()).await;
        }
        self.wait().await
    }

    /// No process gets SIGTERM twice: many take the second one as an order to skip their cleanup.
    async fn ask_to_stop(&mut self, signal: Signal) {
        let (group, mut terminated) = (self.group, Vec::new());
        // What the leader starts from now on is its cleanup, which is not interrupted while the leader lives.
        let workers = group.members();
        if signal == Signal::SIGTERM {
            // The leader comes first, so that a supervisor or a shell's trap can stop its children in its own order.
            group.terminate(&[group.id()], &mut terminated);
        } else {
            group.signal(signal);
        }
        group.signal(Signal::SIGCONT);
        if timeout(LEADER_TIMEOUT, self.wait()).await.is_err() {
            // SIGINT and SIGQUIT have told every process to end. To a daemon, SIGHUP only means "reload".
            if matches!(signal, Signal::SIGTERM | Signal::SIGHUP) {
                group.terminate(&workers, &mut terminated);
            }
            let _ = self.wait().await;
        }
        group.terminate(&group.members(), &mut terminated);
        self.emptied().await;
    }

    async fn emptied(&self) {
        while !self.group.members().is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Releases a job that has ended. What it left in the background goes on, and its output is discarded.
    pub(crate) async fn finish(self) {
        self.leader.detach(&self.name);
        if let Some(watchdog) = self.watchdog {
            watchdog.dismiss().await;
        }
    }
}

/// Why a job that has started did not succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JobError {
    /// `exit status 3`, `signal: killed`.
    #[error("{}", process::failure(*.0).unwrap_or_default())]
    Status(ExitStatus),
    #[error("wait: {}", os_text(.0))]
    Wait(#[from] io::Error),
}

/// Checks the result of waiting for a job.
///
/// # Errors
/// The job did not exit with status 0.
pub(crate) fn check(status: io::Result<ExitStatus>) -> Result<(), JobError> {
    let status = status?;
    if status.success() { Ok(()) } else { Err(JobError::Status(status)) }
}

/// The message of [`check`]'s error, if any.
pub(crate) fn failure(status: io::Result<ExitStatus>) -> Option<String> {
    check(status).err().map(|error| error.to_string())
}
