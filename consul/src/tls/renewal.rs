//! The renewal schedule of `auto_encrypt`, shared by the tasks that dial servers and the one that asks for certificates.

use std::sync::{Mutex, PoisonError};

use tokio::sync::Notify;
use uwasa_consul_core::auto_encrypt::Renewal;

#[derive(Debug, Default)]
pub(crate) struct SharedRenewal {
    schedule: Mutex<Renewal>,
    changed: Notify,
}

impl SharedRenewal {
    pub(crate) fn with<T>(&self, call: impl FnOnce(&mut Renewal) -> T) -> T {
        call(&mut self.schedule.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Tells the schedule of an event, and wakes the task that asks for certificates.
    pub(crate) fn report(&self, event: impl FnOnce(&mut Renewal)) {
        self.with(event);
        self.changed.notify_one();
    }

    /// Waits for the next report.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}
