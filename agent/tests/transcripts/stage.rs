//! Where a case is played: a network of its own, a working directory, and the programs started there.

use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::signal::unix::SignalKind;
use uwasa_testkit::namespace;

/// How long anything that must happen is waited for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// The program under test.
pub(crate) fn binary() -> PathBuf {
    std::env::var_os("UWASA_TRANSCRIPT_BIN")
        .map_or_else(|| env!("CARGO_BIN_EXE_serf").into(), PathBuf::from)
}

/// Whether the program under test is this project's own one.
pub(crate) fn is_ours() -> bool {
    std::env::var_os("UWASA_TRANSCRIPT_BIN").is_none()
}

/// Makes the programs under test start with the default action for the signals that cases send.
///
/// A shell starts background jobs with SIGINT and SIGQUIT ignored, `nohup` adds SIGHUP, and children inherit that. A
/// handler is not inherited, so this process replaces "ignore" with a handler that does nothing.
pub(crate) fn stop_passing_on_ignored_signals() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let _context = runtime.enter();
    for signal in [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT] {
        if is_in_mask(std::process::id(), "SigIgn:", signal) {
            // Tokio never removes a handler.
            drop(tokio::signal::unix::signal(SignalKind::from_raw(signal as i32)).unwrap());
        }
    }
}

/// Whether a signal is in one of the masks in `/proc/PID/status`.
fn is_in_mask(process: u32, field: &str, signal: Signal) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let mask = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    u64::from_str_radix(mask.trim(), 16).unwrap() & (1 << (signal as i32 - 1)) != 0
}

/// Whether every case can have a network of its own; without that they share one and must run one after another.
///
/// An ordinary user gets the right by starting the tests again in a user namespace; that call does not return then.
pub(crate) fn private_networks() -> bool {
    if let Some(mut rerun) = namespace::rerun_as_root() {
        let status = rerun.args(std::env::args_os().skip(1)).status().unwrap();
        std::process::exit(status.code().unwrap_or(1));
    }
    namespace::isolate(|| ()).is_ok()
}

/// Runs a case, in namespaces of its own if `private`.
pub(crate) fn in_private_network<T: Send>(private: bool, run: impl FnOnce() -> T + Send) -> T {
    if private { namespace::isolate(run).unwrap() } else { run() }
}

/// A running program with what it has written so far; killed when dropped.
pub(crate) struct Program {
    child: Child,
    stdout: Output,
    stderr: Output,
    ended: Option<ExitStatus>,
}

/// What a finished program left.
pub(crate) struct Finished {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// Exit status, or the negative number of the signal.
    pub(crate) exit: i32,
}

#[derive(Clone, Default)]
struct Output(Arc<(Mutex<Written>, Condvar)>);

#[derive(Default)]
struct Written {
    bytes: Vec<u8>,
    closed: bool,
}

impl Output {
    fn fill(mut from: impl Read + Send + 'static) -> Self {
        let output = Self::default();
        let sink = output.clone();
        thread::spawn(move || {
            let mut chunk = [0; 4096];
            loop {
                let read = from.read(&mut chunk).unwrap_or(0);
                let mut state = sink.0.0.lock().unwrap();
                state.bytes.extend_from_slice(&chunk[..read]);
                state.closed = read == 0;
                sink.0.1.notify_all();
                if read == 0 {
                    return;
                }
            }
        });
        output
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.0.lock().unwrap().bytes).into_owned()
    }

    /// Waits until the text so far passes the test, or the writer has closed it.
    fn wait(&self, patience: Duration, done: impl Fn(&str) -> bool) -> bool {
        let deadline = Instant::now() + patience;
        let mut state = self.0.0.lock().unwrap();
        loop {
            if done(&String::from_utf8_lossy(&state.bytes)) {
                return true;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if state.closed || left.is_zero() {
                return false;
            }
            state = self.0.1.wait_timeout(state, left).unwrap().0;
        }
    }
}

impl Program {
    /// Starts the program under test with nothing in its environment but the search path and `env`.
    pub(crate) fn start(dir: &Path, argv: &[String], env: &BTreeMap<String, String>) -> Self {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut command = Command::new(binary());
        command.args(argv).env_clear().env("PATH", path).envs(env).current_dir(dir);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let stdout = Output::fill(child.stdout.take().unwrap());
        let stderr = Output::fill(child.stderr.take().unwrap());
        Self { child, stdout, stderr, ended: None }
    }

    pub(crate) fn stdout(&self) -> String {
        self.stdout.text()
    }

    /// Waits for a standard output that passes the test.
    pub(crate) fn wait_stdout(&self, patience: Duration, done: impl Fn(&str) -> bool) -> bool {
        self.stdout.wait(patience, done)
    }

    /// Whether the program has installed a handler for the signal.
    pub(crate) fn handles(&self, signal: Signal) -> bool {
        is_in_mask(self.child.id(), "SigCgt:", signal)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let id = i32::try_from(self.child.id()).unwrap();
        kill(Pid::from_raw(id), signal).unwrap();
    }

    /// The exit status if it ends in time.
    pub(crate) fn wait(&mut self, patience: Duration) -> Option<i32> {
        let deadline = Instant::now() + patience;
        while self.ended.is_none() && Instant::now() < deadline {
            self.ended = self.child.try_wait().unwrap();
            if self.ended.is_none() {
                thread::sleep(Duration::from_millis(10));
            }
        }
        self.ended.map(|status| status.code().unwrap_or_else(|| -status.signal().unwrap_or(0)))
    }

    /// Waits for the end and takes all output. A child of the program may still hold the pipes, so that wait is shorter.
    pub(crate) fn finish(mut self, patience: Duration) -> Option<Finished> {
        let exit = self.wait(patience)?;
        for output in [&self.stdout, &self.stderr] {
            output.wait(Duration::from_secs(3), |_| false);
        }
        Some(Finished { stdout: self.stdout.text(), stderr: self.stderr.text(), exit })
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if self.ended.is_none() {
            self.child.kill().ok();
            self.child.wait().ok();
        }
    }
}
