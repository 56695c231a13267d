//! A child process of a test: start it, read its output, signal it and wait for it. It never outlives its value.

mod capture;
mod launch;
#[cfg(all(test, unix))]
mod tests;

use std::process::{Child, Command, ExitStatus};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

#[cfg(all(unix, feature = "signals"))]
pub use nix::sys::signal::Signal;

use crate::wait::{DEADLINE, poll, poll_every, wait_for};
use capture::Capture;
pub use launch::{Launch, Output};

/// Tests react to a line of output, for example with a second signal during a leave, so the pause does not grow.
const OUTPUT_PAUSE: Duration = Duration::from_millis(20);
/// How many of its last lines each stream shows after a failure.
const LINES_SHOWN: usize = 1_000;

/// Dropping it kills the process. If the test has failed, the output is printed.
#[derive(Debug)]
pub struct Process {
    child: Mutex<Child>,
    id: u32,
    command: String,
    stdout: Capture,
    stderr: Capture,
    #[cfg(all(unix, feature = "signals"))]
    leads_group: bool,
}

/// The result of a process that has exited.
#[derive(Debug)]
pub struct Finished {
    /// How it ended.
    pub status: ExitStatus,
    /// All of its standard output.
    pub stdout: String,
    /// All of its standard error.
    pub stderr: String,
}

impl Process {
    /// Starts a command without input, and keeps its output in files. [`Launch`] has other settings.
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        Launch::new(command).start()
    }

    /// The PID.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Its standard output so far.
    pub fn stdout(&self) -> String {
        self.stdout.text()
    }

    /// The same, for output that may not be UTF-8.
    pub fn stdout_bytes(&self) -> Vec<u8> {
        self.stdout.bytes()
    }

    /// Its standard error so far.
    pub fn stderr(&self) -> String {
        self.stderr.text()
    }

    /// Waits until standard output contains `text`, and returns all of it.
    #[track_caller]
    pub fn wait_for_stdout(&self, text: &str) -> String {
        self.wait_for_stdout_times(text, 1)
    }

    /// Waits until standard output contains `text` at least that often, and returns all of it.
    #[track_caller]
    pub fn wait_for_stdout_times(&self, text: &str, times: usize) -> String {
        let found = self.poll_stdout(DEADLINE, |stdout| stdout.matches(text).count() >= times);
        assert!(found, "{} did not print {text:?} {times} times", self.command);
        self.stdout()
    }

    /// Whether standard output passes a check before the timeout and before the process has exited.
    pub fn poll_stdout(&self, timeout: Duration, check: impl Fn(&str) -> bool) -> bool {
        let mut checked = None;
        let verdict = poll_every(OUTPUT_PAUSE, timeout, || {
            // Asked before reading, so that the last output is not missed.
            let is_complete = self.status().is_some() && !self.stdout.is_open_pipe();
            let stdout = self.stdout();
            let is_new = checked.replace(stdout.len()) != Some(stdout.len());
            if is_new && check(&stdout) { Some(true) } else { is_complete.then_some(false) }
        });
        verdict == Some(true)
    }

    /// The exit status, if it has exited.
    pub fn status(&self) -> Option<ExitStatus> {
        self.child().try_wait().expect("it is a child of this process")
    }

    /// Waits for the exit.
    #[track_caller]
    pub fn wait(&self) -> ExitStatus {
        wait_for(&format!("{} exits", self.command), || self.status())
    }

    /// The exit status, if it exits before the timeout.
    pub fn poll_exit(&self, timeout: Duration) -> Option<ExitStatus> {
        poll(timeout, || self.status())
    }

    /// Whether its pipes are closed and read before the timeout. Its children may hold them after it has exited.
    pub fn poll_pipes(&self, timeout: Duration) -> bool {
        poll(timeout, || !self.stdout.is_open_pipe() && !self.stderr.is_open_pipe())
    }

    /// Waits for the exit and for the end of the output.
    #[track_caller]
    pub fn finish(&self) -> Finished {
        let status = self.wait();
        assert!(self.poll_pipes(DEADLINE), "the output of {} stays open", self.command);
        Finished { status, stdout: self.stdout(), stderr: self.stderr() }
    }

    /// Sends a signal, unless it has exited: its PID may belong to another process then.
    ///
    /// On Linux, SIGSTOP returns when all threads have stopped. Until one of them has taken the signal, the others run on.
    #[cfg(all(unix, feature = "signals"))]
    pub fn signal(&self, signal: Signal) {
        let mut child = self.child();
        if child.try_wait().expect("it is a child of this process").is_none() {
            nix::sys::signal::kill(self.pid(), signal).expect("it is a child of this process");
            #[cfg(target_os = "linux")]
            if signal == Signal::SIGSTOP {
                wait_for("the process stops", || self.has_stopped_or_exited());
            }
        }
    }

    #[cfg(all(target_os = "linux", feature = "signals"))]
    fn has_stopped_or_exited(&self) -> bool {
        use nix::sys::wait::{Id, WaitPidFlag as Flag, WaitStatus, waitid};
        let flags = Flag::WSTOPPED | Flag::WEXITED | Flag::WNOHANG | Flag::WNOWAIT;
        waitid(Id::Pid(self.pid()), flags) != Ok(WaitStatus::StillAlive)
    }

    /// The PID, as `nix` takes it.
    #[cfg(all(unix, feature = "signals"))]
    pub fn pid(&self) -> nix::unistd::Pid {
        nix::unistd::Pid::from_raw(self.id.cast_signed())
    }

    /// Kills it without waiting, so that several processes can die at the same moment.
    pub fn start_kill(&self) {
        // It may have exited already.
        let _ = self.child().kill();
    }

    /// Kills it, and waits until it is gone.
    pub fn kill(&self) {
        self.start_kill();
        let _ = self.child().wait();
    }

    fn child(&self) -> MutexGuard<'_, Child> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        #[cfg(all(unix, feature = "signals"))]
        if self.leads_group {
            // The group may be empty.
            let _ = nix::sys::signal::killpg(self.pid(), Signal::SIGKILL);
        }
        self.kill();
        if thread::panicking() {
            let [stdout, stderr] = [self.stdout(), self.stderr()].map(|text| last_lines(&text));
            eprintln!("--- output of {}\n{stdout}{stderr}---", self.command);
        }
    }
}

fn last_lines(text: &str) -> String {
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    lines[lines.len().saturating_sub(LINES_SHOWN)..].concat()
}
