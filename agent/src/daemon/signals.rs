//! Signals to the agent.

use core::future::poll_fn;
use core::ops::RangeInclusive;
use core::task::Poll;
use std::io::{self, Write as _};

use nix::sys::signal::{SigSet, Signal as Raw};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::metrics::Telemetry;
use crate::task;

/// Signals that end a program in Go at once, and how it calls them. SIGILL, SIGFPE and SIGSEGV, which do so too, are left to
/// the system: who catches them cannot tell a signal from an error of the program.
const FATAL: [(Raw, &str); 6] = [
    (Raw::SIGQUIT, "SIGQUIT: quit\n"),
    (Raw::SIGTRAP, "SIGTRAP: trace trap\n"),
    (Raw::SIGABRT, "SIGABRT: abort\n"),
    (Raw::SIGBUS, "SIGBUS: bus error\n"),
    (Raw::SIGSTKFLT, "SIGSTKFLT: stack fault\n"),
    (Raw::SIGSYS, "SIGSYS: bad system call\n"),
];

/// The status with which it ends.
const FATAL_STATUS: i32 = 2;

/// Signals that a program in Go takes no notice of, although most would end another one; real-time signals are among them.
/// Caught and not ignored, even those that do nothing by default: scripts inherit what is ignored, by the agent or by
/// whoever started it.
const HARMLESS: [Raw; 12] = [
    Raw::SIGCHLD,
    Raw::SIGCONT,
    Raw::SIGURG,
    Raw::SIGWINCH,
    Raw::SIGUSR2,
    Raw::SIGALRM,
    Raw::SIGXCPU,
    Raw::SIGXFSZ,
    Raw::SIGVTALRM,
    Raw::SIGPROF,
    Raw::SIGIO,
    Raw::SIGPWR,
];

/// Real-time signals that a program in Go takes no notice of. Those below belong to the C library.
const REAL_TIME: RangeInclusive<i32> = 35..=64;

/// A signal that the agent acts upon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Caught {
    /// SIGINT.
    Interrupt,
    /// SIGTERM.
    Terminate,
    /// SIGHUP.
    Hangup,
}

impl Caught {
    /// As Serf names it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Interrupt => "interrupt",
            Self::Terminate => "terminated",
            Self::Hangup => "hangup",
        }
    }
}

/// The signals that the agent acts upon. Until it exists they do what the system does by default.
#[derive(Debug)]
pub(super) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Signals {
    /// Takes over the signals.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// The next one. Safe to cancel.
    pub(super) async fn next(&mut self) -> Caught {
        tokio::select! {
            biased;
            Some(()) = self.interrupt.recv() => Caught::Interrupt,
            Some(()) = self.terminate.recv() => Caught::Terminate,
            Some(()) = self.hangup.recv() => Caught::Hangup,
            else => std::future::pending().await,
        }
    }
}

/// From now on SIGUSR1 shows telemetry on standard error, and other signals do what they do to a program in Go.
///
/// # Errors
/// A signal handler cannot be installed.
pub fn watch_early(telemetry: Telemetry) -> io::Result<()> {
    // Whoever started the agent may have blocked some, and scripts would inherit that.
    SigSet::empty().thread_set_mask()?;
    for number in HARMLESS.into_iter().map(|signal| signal as i32).chain(REAL_TIME) {
        // Emulators such as Valgrind keep some for themselves.
        drop(signal(SignalKind::from_raw(number)));
    }
    let mut dump = signal(SignalKind::user_defined1())?;
    let mut fatal = Vec::new();
    for (number, text) in FATAL {
        fatal.push((signal(SignalKind::from_raw(number as i32))?, text));
    }
    task::spawn(async move {
        loop {
            tokio::select! {
                Some(()) = dump.recv() => {
                    // Nobody is there to be told.
                    let _ = io::stderr().lock().write_all(telemetry.dump().as_bytes());
                }
                text = any_of(&mut fatal) => {
                    let _ = io::stderr().lock().write_all(text.as_bytes());
                    std::process::exit(FATAL_STATUS);
                }
            }
        }
    });
    Ok(())
}

/// Waits for one of several signals.
async fn any_of(signals: &mut [(Signal, &'static str)]) -> &'static str {
    poll_fn(|cx| {
        let came =
            |(signal, text): &mut (Signal, _)| signal.poll_recv(cx).is_ready().then_some(*text);
        signals.iter_mut().find_map(came).map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
