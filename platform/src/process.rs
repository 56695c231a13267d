//! Hands the process over to another program.

use std::io;
use std::process::Command;

/// Runs a command in place of this process, which gets its signals and ends with its status. Returns only if it cannot start.
#[cfg(unix)]
pub fn replace(command: &mut Command) -> io::Error {
    std::os::unix::process::CommandExt::exec(command)
}

/// Runs a command in place of this process, which gets its signals and ends with its status. Returns only if it cannot start.
#[cfg(windows)]
pub fn replace(command: &mut Command) -> io::Error {
    // Windows has no exec. The console sends Ctrl-C to both processes, and this one must outlive the child.
    let _handled_already = ctrlc::set_handler(|| {});
    match command.status() {
        Ok(status) => std::process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}
