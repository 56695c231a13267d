//! Requests to end, for a program without an async runtime.

use std::io;

/// Calls `handler` on a thread of its own with the number of each SIGINT, SIGTERM and SIGHUP. Signals that `nohup` or a
/// shell has turned off stay off.
///
/// # Errors
/// The handler cannot be installed.
#[cfg(unix)]
pub fn on_signal(handler: impl FnMut(i32) + Send + 'static) -> io::Result<()> {
    use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

    let wanted = [SIGINT, SIGTERM, SIGHUP].into_iter().filter(|&signal| !is_ignored(signal));
    let mut signals = signal_hook::iterator::Signals::new(wanted)?;
    let listen = move || signals.forever().for_each(handler);
    std::thread::Builder::new().name("signals".into()).spawn(listen).map(drop)
}

/// Calls `handler` on a thread of its own with the number of SIGINT for each Ctrl-C and Ctrl-Break.
///
/// # Errors
/// The handler cannot be installed.
#[cfg(windows)]
pub fn on_signal(mut handler: impl FnMut(i32) + Send + 'static) -> io::Result<()> {
    const SIGINT: i32 = 2;
    ctrlc::set_handler(move || handler(SIGINT)).map_err(io::Error::other)
}

/// From now on an abort, such as that after a failed allocation, ends the process with this status, where the system allows it.
pub fn exit_on_abort(status: i32) {
    #[cfg(unix)]
    {
        static ONCE: std::sync::Once = std::sync::Once::new();
        ONCE.call_once(|| {
            let (signal, always) = (signal_hook::consts::SIGABRT, std::sync::Arc::new(true.into()));
            // Without the handler the process still ends.
            let _ = signal_hook::flag::register_conditional_shutdown(signal, status, always);
        });
    }
    #[cfg(not(unix))]
    let _ = status;
}

/// Whether this process ignores a signal that would otherwise end it.
#[must_use]
pub fn is_ignored(signal: i32) -> bool {
    match ignored_mask() {
        Some(mask) => (mask >> (signal - 1)) & 1 == 1,
        None => cfg!(unix) && child_survives(signal),
    }
}

fn ignored_mask() -> Option<u64> {
    let path = crate::uses_linux_paths().then_some("/proc/self/status")?;
    let status = std::fs::read_to_string(path).ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

/// `sigaction` needs unsafe code. But a child inherits what is ignored, and POSIX forbids a script's shell to reset it.
fn child_survives(signal: i32) -> bool {
    let mut shell = std::process::Command::new("/bin/sh");
    shell.args(["-c", &format!("kill -{signal} $$")]).env_clear();
    shell.output().is_ok_and(|output| output.status.success())
}
