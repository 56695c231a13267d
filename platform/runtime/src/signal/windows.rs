//! Console events and service controls as signals.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};

use tokio::signal::windows::{self as console, CtrlBreak, CtrlC, CtrlClose, CtrlShutdown};
use tokio::sync::mpsc;

use super::Early;

/// A request to this process, with the name and number that it has on Unix.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// The service control `paramchange`.
    SIGHUP = 1,
    /// Ctrl-C or Ctrl-Break.
    SIGINT = 2,
    /// Never arrives.
    SIGQUIT = 3,
    /// The console closes, the service is stopped, or the system shuts down.
    SIGTERM = 15,
}

impl fmt::Display for Signal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// Windows has no signals whose meaning is up to the program.
pub const FORWARDED: &[Signal] = &[];
/// A console does not suspend processes.
pub const SUSPENDING: &[Signal] = &[];

static IS_SERVICE: AtomicBool = AtomicBool::new(false);
/// The listeners for service controls.
static LISTENERS: Mutex<Vec<(Signal, mpsc::Sender<()>)>> = Mutex::new(Vec::new());

#[derive(Debug)]
enum Source {
    CtrlC(CtrlC),
    Break(CtrlBreak),
    Close(CtrlClose),
    Shutdown(CtrlShutdown),
    Service(mpsc::Receiver<()>),
}

/// Receives one kind of signal.
#[derive(Debug)]
pub struct Listener(Vec<Source>);

impl Listener {
    /// Waits for the next one. Safe to cancel.
    pub async fn recv(&mut self) -> Option<()> {
        poll_fn(|context| self.poll_recv(context)).await
    }

    /// Polls for the next one.
    pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<()>> {
        let mut polls = self.0.iter_mut().map(|source| match source {
            Source::CtrlC(events) => events.poll_recv(context),
            Source::Break(events) => events.poll_recv(context),
            Source::Close(events) => events.poll_recv(context),
            Source::Shutdown(events) => events.poll_recv(context),
            Source::Service(controls) => controls.poll_recv(context),
        });
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    }
}

/// Handles a signal while the listener exists.
///
/// # Errors
/// The handler cannot be installed.
pub fn listen(signal: Signal) -> io::Result<Listener> {
    Ok(Listener(match signal {
        // A service would otherwise get a shutdown twice, and the second one cuts its leave short.
        _ if IS_SERVICE.load(Ordering::SeqCst) => {
            let (sender, controls) = mpsc::channel(1);
            LISTENERS.lock().unwrap_or_else(PoisonError::into_inner).push((signal, sender));
            vec![Source::Service(controls)]
        }
        Signal::SIGINT => {
            vec![Source::CtrlC(console::ctrl_c()?), Source::Break(console::ctrl_break()?)]
        }
        Signal::SIGTERM => {
            vec![Source::Close(console::ctrl_close()?), Source::Shutdown(console::ctrl_shutdown()?)]
        }
        Signal::SIGHUP | Signal::SIGQUIT => Vec::new(),
    }))
}

/// From now on, listeners get service controls instead of console events.
pub(crate) fn use_service_controls() {
    IS_SERVICE.store(true, Ordering::SeqCst);
}

/// Delivers a service control.
pub(crate) fn raise(signal: Signal) {
    let listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
    for (_, sender) in listeners.iter().filter(|(kind, _)| *kind == signal) {
        // Pending signals coalesce, as on Unix.
        let _ = sender.try_send(());
    }
}

/// The signal with a name such as `SIGTERM`.
#[must_use]
pub fn named(name: &str) -> Option<Signal> {
    let all = [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM];
    all.into_iter().find(|signal| signal.to_string() == name)
}

/// Windows has none of these signals.
///
/// # Errors
/// None.
pub fn listen_early(_: &[Signal]) -> io::Result<Early> {
    Ok(Early { dump: Listener(Vec::new()), fatal: Vec::new() })
}
