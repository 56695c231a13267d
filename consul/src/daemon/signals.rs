//! The signals that stop or reload an agent.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Installed before any port opens: a caller that sees the agent answer may signal it at once, and the default action
/// would kill it.
pub(super) struct Signals {
    pub(super) interrupt: Signal,
    pub(super) terminate: Signal,
    pub(super) hangup: Signal,
}

impl Signals {
    pub(super) fn install() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }
}
