//! The process runner of `lock`, `watch`, `env`, `exec`, watch handlers and script checks.
//!
//! A job is a child process in a process group or job object of its own, with everything it starts. It has ended when that child, the
//! group's leader, has: what it leaves in the background goes on. Pipes and reaping are shared with Serf's event handlers
//! ([`Running`]); this module adds the group and how it is stopped.

pub(crate) mod shell;
pub(crate) mod signals;

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use uwasa_agent::go::errors::os_text;
use uwasa_agent::handlers::Script;
use uwasa_agent::handlers::process::{self, Program, Running};
pub(crate) use uwasa_agent::handlers::process::{Output, StartError};
use uwasa_consul_core::local::Diagnosis;
use uwasa_platform_runtime::process::{Group, Scope, Stopping, Terminal, Watchdog};
use uwasa_platform_runtime::signal::Signal;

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

/// A program as logs name it. Its arguments may be secrets.
pub(crate) fn shown(args: &[String]) -> String {
    match args {
        [_shell, option, line] if option == "-c" => Script::new(line).to_string(),
        // By mistake, the first element may be a whole command line.
        _ => args.first().map(|program| Script::new(program).to_string()).unwrap_or_default(),
    }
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
        command.envs(spec.environment.iter().copied()).stdin(Stdio::null());
        let stdin = match spec.input {
            Input::Null => None,
            Input::Bytes(bytes) => Some(bytes),
            Input::Inherited => {
                command.stdin(Stdio::inherit());
                None
            }
        };
        let scope = match (spec.supervised, spec.capture) {
            (false, _) => Scope::Independent,
            (true, true) => Scope::Background,
            (true, false) => Scope::Foreground,
        };
        let mut watchdog = spec.supervised.then(|| Watchdog::start(KILL_TIMEOUT, log_no_watchdog));
        let mut leader = Running::start_in(scope, command, stdin, spec.capture)?;
        let group = leader.child().group();
        if let Some(watchdog) = &mut watchdog {
            watchdog.guard(group.clone());
        }
        Ok(Self { leader, group, watchdog, name: shown(spec.args) })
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

    /// The terminal, to be lent to the job.
    pub(crate) fn terminal(&self) -> Terminal {
        Terminal::for_job(self.group.clone())
    }

    /// Sends SIGKILL to the whole group.
    pub(crate) fn kill(&self) {
        // It may have ended.
        let _ = self.group.kill();
    }

    /// Passes a signal on: those of the keyboard to the whole group, as a terminal does, and others to the leader.
    pub(crate) fn pass_on(&self, signal: Signal) {
        self.group.pass_on(signal);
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
        // The limit counts from the signal. Listing the group before it takes long on a busy system without /proc.
        let stopping = self.group.ask_to_stop(signal);
        let stopped = timeout(limit, self.stopped(stopping)).await;
        self.kill();
        if stopped.is_err() {
            // A process in uninterruptible sleep outlasts even SIGKILL, but runs no code of its own any more.
            let _ = timeout(LEADER_TIMEOUT, self.emptied()).await;
        }
        self.wait().await
    }

    async fn stopped(&mut self, mut stopping: Stopping) {
        if timeout(LEADER_TIMEOUT, self.wait()).await.is_err() {
            stopping.terminate_workers();
            let _ = self.wait().await;
        }
        stopping.terminate_rest();
        self.emptied().await;
    }

    async fn emptied(&mut self) {
        while !self.leader.child().has_group_ended() {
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

fn log_no_watchdog(error: &io::Error) {
    tracing::debug!(target: "agent", "a child process runs without watchdog: /bin/sh: {}", os_text(error));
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

/// What the log says about a job that does not start. The error itself quotes the command.
pub(crate) const NOT_STARTED: Diagnosis = Diagnosis::Other("the program cannot be started");

/// What the log says about a job that has ended; `None` if it has succeeded.
pub(crate) fn diagnosis(status: &io::Result<ExitStatus>) -> Option<Diagnosis> {
    match status.as_ref().map(ExitStatus::code) {
        Ok(Some(0)) => None,
        Ok(Some(code)) => Some(Diagnosis::ExitStatus(code)),
        Ok(None) => Some(Diagnosis::Other("a signal has ended the program")),
        Err(error) => Some(Diagnosis::System(error.kind())),
    }
}
