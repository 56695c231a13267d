//! Commands of the two programs, and their results.

use std::ffi::OsStr;
use std::process::Command;

use uwasa_testkit::process::Process;

use super::Kind;

/// What a command said.
#[derive(PartialEq, Eq, Clone, Debug)]
pub(crate) struct Said {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) code: Option<i32>,
}

impl Said {
    /// Its output; the command must have succeeded.
    pub(crate) fn well(self) -> String {
        assert!(self.code == Some(0) && self.stderr.is_empty(), "a command failed: {self:?}");
        self.stdout
    }
}

/// A command of one of the programs, without the caller's own RPC settings.
pub(crate) fn command<S: AsRef<OsStr>>(kind: Kind, words: &[S]) -> Command {
    let mut command = Command::new(kind.program());
    command.args(words).env_remove("SERF_RPC_ADDR").env_remove("SERF_RPC_AUTH");
    command
}

/// Runs a command to its end.
pub(crate) fn run(mut command: Command) -> Said {
    let done = Process::start(&mut command).finish();
    Said { stdout: done.stdout, stderr: done.stderr, code: done.status.code() }
}
