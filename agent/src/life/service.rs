//! What a service manager hears of the process: that it serves, reloads, ends, and that it is alive.
//!
//! systemd names a socket for this in `NOTIFY_SOCKET`, and in `WATCHDOG_USEC` how long it lets a service be silent. Without
//! them nothing is said.

use core::future::Future;

use sd_notify::NotifyState;
use tokio::time::sleep;

use crate::task;

/// The agent serves.
pub fn ready() {
    tell(&[NotifyState::Ready]);
}

/// The agent reads its configuration again; [`ready`] tells the end of it.
pub fn reloading() {
    // The manager takes an answer from before its own request for an old one.
    let time = NotifyState::monotonic_usec_now();
    tell(&[Some(NotifyState::Reloading), time.ok()].into_iter().flatten().collect::<Vec<_>>());
}

/// The agent is about to end.
pub fn stopping() {
    tell(&[NotifyState::Stopping]);
}

/// Has the manager know that the process is alive, for as long as `answers` comes back with `true`: a process that hangs
/// is started again.
pub fn keep_alive<A>(mut answers: impl FnMut() -> A + Send + 'static)
where
    A: Future<Output = bool> + Send + 'static,
{
    let Some(patience) = sd_notify::watchdog_enabled() else { return };
    task::spawn(async move {
        while answers().await {
            tell(&[NotifyState::Watchdog]);
            sleep(patience / 3).await;
        }
    });
}

fn tell(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(target: "agent", "Failed to notify the service manager of {states:?}: {error}");
    }
}
