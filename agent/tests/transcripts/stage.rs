//! Where a case is played: a network of its own, a working directory, and the programs started there.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tokio::signal::unix::SignalKind;
use uwasa_testkit::namespace;
use uwasa_testkit::process::{Launch, Output, Process, Signal};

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

/// What a finished program left.
pub(crate) struct Finished {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// Exit status, or the negative number of the signal.
    pub(crate) exit: i32,
}

/// Starts the program under test with nothing in its environment but the search path and `env`.
pub(crate) fn start(dir: &Path, argv: &[String], env: &BTreeMap<String, String>) -> Process {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut command = Command::new(binary());
    command.args(argv).env_clear().env("PATH", path).envs(env).current_dir(dir);
    Launch::new(&mut command).output(Output::Pipes).start()
}

/// Whether a program has installed a handler for the signal.
pub(crate) fn handles(program: &Process, signal: Signal) -> bool {
    is_in_mask(program.id(), "SigCgt:", signal)
}

/// The exit status as it is recorded, if the program ends in time.
pub(crate) fn exit(program: &Process) -> Option<i32> {
    let status = program.poll_exit(TIMEOUT)?;
    Some(status.code().unwrap_or_else(|| -status.signal().unwrap_or(0)))
}

/// Waits for the end and takes all output. A child of the program may still hold the pipes, so that wait is shorter.
pub(crate) fn finish(program: &Process) -> Option<Finished> {
    let exit = exit(program)?;
    program.poll_pipes(Duration::from_secs(3));
    Some(Finished { stdout: program.stdout(), stderr: program.stderr(), exit })
}
