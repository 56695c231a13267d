//! The signals that stop or reload an agent.

use std::io;

use uwasa_agent::metrics::Telemetry;
use uwasa_platform_runtime::signal::{Listener, Signal, listen};

use crate::config::Config;

/// Handles the signals that need no running agent, and returns the listener for SIGQUIT, which stops the agent without a leave.
/// That signal waits for the end of the start, because its default action would dump the agent's secrets into a core file.
pub(super) fn watch_early(telemetry: Telemetry) -> io::Result<Listener> {
    let quit = listen(Signal::SIGQUIT)?;
    uwasa_agent::daemon::watch_early(telemetry, &[Signal::SIGQUIT])?;
    Ok(quit)
}

/// Installed before any port opens: a caller that sees the agent answer may signal it at once, and the default action
/// would kill it.
pub(super) struct Signals {
    pub(super) stop: StopSignals,
    pub(super) hangup: Listener,
}

/// The signals that stop an agent.
pub(super) struct StopSignals {
    interrupt: Listener,
    terminate: Listener,
    quit: Listener,
}

impl Signals {
    /// `quit` comes from [`watch_early`].
    pub(super) fn install(quit: Listener) -> io::Result<Self> {
        let interrupt = listen(Signal::SIGINT)?;
        let terminate = listen(Signal::SIGTERM)?;
        Ok(Self {
            stop: StopSignals { interrupt, terminate, quit },
            hangup: listen(Signal::SIGHUP)?,
        })
    }
}

impl StopSignals {
    /// Waits for one of the signals, and returns whether the agent is to leave the cluster before it exits.
    pub(super) async fn next(&mut self, config: &Config) -> bool {
        tokio::select! {
            _ = self.interrupt.recv() => !config.agent.skip_leave_on_interrupt.unwrap_or(config.server),
            _ = self.terminate.recv() => config.agent.leave_on_terminate.unwrap_or(!config.server),
            _ = self.quit.recv() => false,
        }
    }
}
