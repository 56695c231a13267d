//! What a service manager hears of the process: that it serves, reloads, ends, and that it is alive.
//!
//! systemd names a socket for this in `NOTIFY_SOCKET`, and in `WATCHDOG_USEC` how long it lets a service be silent. Without
//! them nothing is said.

use core::future::Future;
use std::io;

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
    if let Err(error) = notify(states) {
        tracing::debug!(target: "agent", "Failed to notify the service manager of {states:?}: {error}");
    }
}

/// A leading `@` names a socket in the abstract namespace, which the library would take for a path.
fn notify(states: &[NotifyState<'_>]) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET")
        && let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@")
    {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::net::{SocketAddr, UnixDatagram};

        let message: String = states.iter().map(|state| format!("{state}\n")).collect();
        let address = SocketAddr::from_abstract_name(name)?;
        return UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop);
    }
    sd_notify::notify(states)
}
