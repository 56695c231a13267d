//! Signals to the agent.

use core::future::poll_fn;
use core::task::Poll;
use std::io::{self, Write as _};

use uwasa_platform_runtime::signal::{Early, Listener, Signal, listen, listen_early};

use crate::metrics::Telemetry;
use crate::task;

/// The status with which a fatal signal ends a program in Go.
const FATAL_STATUS: i32 = 2;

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
    interrupt: Listener,
    terminate: Listener,
    hangup: Listener,
}

impl Signals {
    /// Takes over the signals.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: listen(Signal::SIGINT)?,
            terminate: listen(Signal::SIGTERM)?,
            hangup: listen(Signal::SIGHUP)?,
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
/// The signals in `handled` are left to the caller.
///
/// # Errors
/// A signal handler cannot be installed.
pub fn watch_early(telemetry: Telemetry, handled: &[Signal]) -> io::Result<()> {
    let Early { mut dump, mut fatal } = listen_early(handled)?;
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
async fn any_of(signals: &mut [(Listener, &'static str)]) -> &'static str {
    poll_fn(|cx| {
        let came =
            |(signal, text): &mut (Listener, _)| signal.poll_recv(cx).is_ready().then_some(*text);
        signals.iter_mut().find_map(came).map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
