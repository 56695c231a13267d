//! Child processes end with their whole process group, and their exit status is reported.

mod env;
mod exec;
mod lock;
mod watch;

use std::fs::{self, File};
use std::process::Command;

use nix::unistd::Pid;
use tempfile::TempDir;
use uwasa_testkit::process::{Launch, Process};
use uwasa_testkit::wait::wait_for;

use crate::support::agent::{Agent, program};

/// A job whose grandchild writes its PID to the file `pid`, and sleeps longer than any test waits.
const NESTED: &str = "sh -c 'echo $$ > pid; exec sleep 300'; true";

/// A CLI command in a directory of its own. Dropping it kills the command.
struct Client {
    process: Process,
    dir: TempDir,
}

impl Client {
    fn start(agent: &Agent, args: &[&str]) -> Self {
        Self::start_with(agent, Command::new(program()), args, "")
    }

    fn start_with(agent: &Agent, mut command: Command, args: &[&str], stdin: &str) -> Self {
        handle_ignored_sighup();
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str| dir.path().join(name);
        fs::write(file("stdin"), stdin).unwrap();
        command.args(args).env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip));
        if !command.get_envs().any(|(name, _)| name == "SHELL") {
            command.env("SHELL", "/bin/sh");
        }
        let launch = Launch::new(command.current_dir(&dir));
        Self { process: launch.stdin(File::open(file("stdin")).unwrap()).start(), dir }
    }

    fn read(&self, name: &str) -> String {
        read(&self.dir, name)
    }

    fn end(&self) -> Option<i32> {
        self.process.wait().code()
    }

    /// Waits until the command or one of its children has written `text` to standard output.
    fn prints(&self, text: &str) {
        wait_for(text, || self.process.stdout().contains(text));
    }

    /// The same for standard error.
    fn complains(&self, text: &str) {
        wait_for(text, || self.process.stderr().contains(text));
    }
}

/// Under `nohup`, children would inherit that SIGHUP is ignored. A handler has the same effect here, and is not inherited.
fn handle_ignored_sighup() {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    if u64::from_str_radix(ignored.trim(), 16).unwrap() & 1 == 1 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _context = runtime.enter();
        drop(tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap());
    }
}

fn read(dir: &TempDir, name: &str) -> String {
    fs::read_to_string(dir.path().join(name)).unwrap_or_default()
}

/// Waits until a process has written its PID to a file.
fn pid(dir: &TempDir, name: &str) -> Pid {
    wait_for(name, || read(dir, name).strip_suffix('\n')?.parse().ok().map(Pid::from_raw))
}

fn runs(process: Pid) -> bool {
    fs::read_to_string(format!("/proc/{process}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

fn ends(process: Pid) {
    wait_for("the process ends", || (!runs(process)).then_some(()));
}

fn appears(dir: &TempDir, name: &str, text: &str) {
    wait_for(text, || read(dir, name).contains(text).then_some(()));
}
