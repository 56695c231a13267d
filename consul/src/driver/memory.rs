//! Returns the memory of a replaced state to the operating system.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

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
