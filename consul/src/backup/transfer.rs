//! Limits concurrent backups and restores. One whose peer has stalled gives way to a new one.

use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::time::timeout;

use crate::connections::{Activity, Limits, Pool, Slot};

/// A transfer that makes no progress for so long is given up.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Backups, and restores, that one agent works on at once. Each takes a thread.
pub(super) const AT_ONCE: usize = 8;
/// Fewer bytes are no progress, so that a trickle keeps no slot.
const PROGRESS_BYTES: usize = 16 << 10;

/// The slots for one direction.
pub(super) struct Transfers(OnceLock<Limits>);

impl Transfers {
    pub(super) const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// A slot; `None` if all have transfers that make progress.
    pub(super) fn admit(&self) -> Option<(Slot, Transfer)> {
        // All count as one client, whose new connections are not evicted at once.
        let limits = self.0.get_or_init(|| Pool::new(AT_ONCE).limits(AT_ONCE as i64, AT_ONCE));
        let slot = limits.admit(Ipv4Addr::UNSPECIFIED.into(), Instant::now()).ok()?;
        let activity = Arc::clone(&slot.activity);
        activity.set_busy();
        Some((
            slot,
            Transfer {
                runtime: Handle::current(),
                activity,
                since: None,
                bytes: 0,
                is_evicted: false,
            },
        ))
    }
}

/// How the blocking thread of a transfer waits for its peer.
pub(super) struct Transfer {
    runtime: Handle,
    activity: Arc<Activity>,
    /// The first wait after the last progress, and the bytes since then.
    since: Option<Instant>,
    bytes: usize,
    /// Encoders write again when they are dropped, and must not wait then.
    is_evicted: bool,
}

impl Transfer {
    pub(super) fn wait<T>(&mut self, peer: impl Future<Output = T>) -> io::Result<T> {
        self.activity.set_waiting(*self.since.get_or_insert_with(Instant::now));
        let done = self.runtime.block_on(async {
            (!self.is_evicted).then_some(())?;
            tokio::select! {
                biased;
                () = self.activity.evicted() => None,
                done = timeout(STALL_TIMEOUT, peer) => Some(done),
            }
        });
        self.activity.set_busy();
        self.is_evicted = done.is_none();
        Ok(done.ok_or_else(|| {
            io::Error::other("the transfer stalled, and another has taken its place: try again")
        })??)
    }

    pub(super) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= PROGRESS_BYTES {
            (self.since, self.bytes) = (None, 0);
        }
    }
}
