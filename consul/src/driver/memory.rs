//! Returns memory to the operating system: under pressure, and after the state was replaced.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::headroom::Process;

use super::{Driver, Shared};

/// How often, and with which pause, a thread that is short of memory tries to get the agent's lock.
const LOCK_TRIES: u32 = 500;
const LOCK_PAUSE: Duration = Duration::from_micros(200);

/// Measures and frees the memory of this process. Clones share it.
#[derive(Clone, Default)]
pub(super) struct ThisProcess(Arc<OnceLock<Weak<Shared>>>);

impl ThisProcess {
    /// Names the agent whose caches are dropped under pressure.
    pub(super) fn attach(&self, driver: &Driver) {
        self.0.get_or_init(|| Arc::downgrade(&driver.0));
    }
}

impl Process for ThisProcess {
    fn used(&self) -> u64 {
        uwasa_platform_runtime::usage::memory_counted()
    }

    fn release_free_pages(&self) {
        uwasa_allocator::release_free_pages();
    }

    fn drop_caches(&self) {
        let Some(driver) = self.0.get().and_then(Weak::upgrade).map(Driver) else { return };
        driver.memo().clear();
        // The holder of the lock may be waiting for the shared result that this thread computes, so this wait must be able to end.
        for _ in 0..LOCK_TRIES {
            if let Ok(state) = driver.0.state.try_lock() {
                return driver.step_locked(state, |state, now| {
                    state.agent.handle(Input::MemoryPressure, now)
                });
            }
            std::thread::sleep(LOCK_PAUSE);
        }
    }
}

/// A snapshot in progress or a slow reader can hold the former state for a while, so the pages are released several times.
const PAUSES: [Duration; 3] =
    [Duration::from_secs(2), Duration::from_secs(8), Duration::from_secs(50)];

/// `replaced` is notified when a restore or a snapshot from the leader has replaced the state.
pub(super) async fn release_after(replaced: Arc<Notify>) {
    let mut pauses = [].iter();
    loop {
        let pause = pauses.next().copied();
        tokio::select! {
            () = replaced.notified() => pauses = PAUSES.iter(),
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {
                // It fails only when the agent stops.
                let _ = tokio::task::spawn_blocking(uwasa_allocator::release_free_pages).await;
            }
        }
    }
}
