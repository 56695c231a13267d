//! Changes of the local state whose callers wait for the catalog.

use tokio::sync::oneshot;
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::local::Local;
use uwasa_core::time::Instant;

use super::Driver;

/// A change on its way to the catalog.
pub(crate) struct Push(Option<oneshot::Receiver<Result<Response, ClusterError>>>);

impl Push {
    /// Waits until the catalog has it, or the agent stops waiting for that.
    pub(crate) async fn ended(self) {
        if let Some(end) = self.0 {
            // Anti-entropy repeats what has failed.
            let _ = end.await;
        }
    }
}

impl Driver {
    /// Reads or changes the local state for a request.
    pub(crate) fn edit_local<T>(&self, call: impl FnOnce(&mut Local, Instant) -> T) -> (T, Push) {
        self.step(|state, now| {
            let (result, id) = state.agent.edit_local(now, |local| call(local, now));
            let end = id.map(|id| {
                let (sender, end) = oneshot::channel();
                state.requests.insert(id, sender);
                end
            });
            (result, Push(end))
        })
    }
}
