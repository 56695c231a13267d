//! Signals on Unix.

use std::io;
use std::ops::RangeInclusive;

use nix::sys::signal::SigSet;
pub use nix::sys::signal::Signal;
pub use tokio::signal::unix::Signal as Listener;
use tokio::signal::unix::{self, SignalKind};

use super::Early;

/// What a supervisor passes on to its child, besides the requests to end.
pub const FORWARDED: &[Signal] = &[Signal::SIGUSR1, Signal::SIGUSR2, Signal::SIGWINCH];
/// The signals by which a terminal suspends a process.
pub const SUSPENDING: &[Signal] = &[Signal::SIGTSTP, Signal::SIGTTIN];

/// Signals that end a program in Go at once, and how it calls them. SIGILL, SIGFPE and SIGSEGV, which do so too, are left to
/// the system: who catches them cannot tell a signal from an error of the program.
const FATAL: &[(Signal, &str)] = &[
    (Signal::SIGQUIT, "SIGQUIT: quit\n"),
    (Signal::SIGTRAP, "SIGTRAP: trace trap\n"),
    (Signal::SIGABRT, "SIGABRT: abort\n"),
    (Signal::SIGBUS, "SIGBUS: bus error\n"),
    #[cfg(target_os = "linux")]
    (Signal::SIGSTKFLT, "SIGSTKFLT: stack fault\n"),
    (Signal::SIGSYS, "SIGSYS: bad system call\n"),
];

/// Signals that a program in Go takes no notice of, although most would end another one; real-time signals are among them.
/// Caught and not ignored, even those that do nothing by default: scripts inherit what is ignored, by the agent or by
/// whoever started it.
const HARMLESS: &[Signal] = &[
    Signal::SIGCHLD,
    Signal::SIGCONT,
    Signal::SIGURG,
    Signal::SIGWINCH,
    Signal::SIGUSR2,
    Signal::SIGALRM,
    Signal::SIGXCPU,
    Signal::SIGXFSZ,
    Signal::SIGVTALRM,
    Signal::SIGPROF,
    Signal::SIGIO,
    #[cfg(target_os = "linux")]
    Signal::SIGPWR,
];

/// Real-time signals that a program in Go takes no notice of. Those below belong to the C library.
const REAL_TIME: RangeInclusive<i32> = 35..=64;

/// Handles a signal from now on, even if the listener is dropped.
///
/// # Errors
/// The handler cannot be installed.
pub fn listen(signal: Signal) -> io::Result<Listener> {
    unix::signal(SignalKind::from_raw(signal as i32))
}

/// The signal with a name such as `SIGTERM`.
#[must_use]
pub fn named(name: &str) -> Option<Signal> {
    name.parse().ok()
}

/// Unblocks all signals, and catches those that a program in Go catches. The signals in `handled` do not count as fatal.
///
/// # Errors
/// A handler cannot be installed.
pub fn listen_early(handled: &[Signal]) -> io::Result<Early> {
    // The parent may have blocked some, and scripts would inherit that.
    SigSet::empty().thread_set_mask()?;
    for number in HARMLESS.iter().map(|&signal| signal as i32).chain(REAL_TIME) {
        // Only Linux has all of them, and emulators such as Valgrind keep some for themselves.
        drop(unix::signal(SignalKind::from_raw(number)));
    }
    let fatal = FATAL.iter().filter(|(signal, _)| !handled.contains(signal));
    let fatal = fatal.map(|&(signal, text)| Ok((listen(signal)?, text)));
    Ok(Early { dump: listen(Signal::SIGUSR1)?, fatal: fatal.collect::<io::Result<_>>()? })
}
