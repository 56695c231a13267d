//! The signal that stops the HTTP server.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use tokio::sync::Notify;

/// Closes the listeners, and each connection after its current response.
#[derive(Default)]
pub(crate) struct Stop {
    is_set: AtomicBool,
    tasks: Notify,
}

impl Stop {
    pub(crate) fn set(&self) {
        self.is_set.store(true, Ordering::SeqCst);
        self.tasks.notify_waiters();
    }

    pub(super) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Every request polls this, so only the first poll takes the lock of `Notify`. The future must stay in one task.
    pub(super) async fn wait(&self) {
        let notified = pin!(self.tasks.notified());
        let mut unpolled = Some(notified);
        poll_fn(|cx| {
            let _ = unpolled.take().map(|it| it.poll(cx));
            if self.is_set() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}
