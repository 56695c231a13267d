//! Processes that scripts leave in the background: somebody has to read what they write, or they would block on a full
//! pipe, or die of one without a reader.

use core::future::Future;
use core::pin::Pin;
use core::time::Duration;
use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::time::sleep;
use uwasa_platform_runtime::process::Pipe;

use crate::handlers::script::Script;
use crate::{descriptors, task};

/// How long a pipe is left alone after it was read. A process that writes for ever waits then, and costs the agent little.
const PAUSE: Duration = Duration::from_millis(10);

/// Writes the standard input of a script.
pub(super) type Feeding = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The agent's ends of the pipes of a script that has ended, while others still hold the other ends.
pub(super) struct Left {
    /// What they write.
    pub(super) output: Pipe,
    /// What they may still read, if anything.
    pub(super) feeding: Option<Feeding>,
}

impl Left {
    /// Goes on until nobody can write any more.
    async fn attend(self) {
        let Self { output, feeding } = self;
        let feed = async {
            if let Some(feeding) = feeding {
                feeding.await;
            }
            core::future::pending().await
        };
        tokio::select! {
            () = forget(output) => {}
            () = feed => {}
        }
    }
}

/// Reads and forgets until all writers are gone.
async fn forget(mut output: Pipe) {
    while output.discard().await {
        sleep(PAUSE).await;
    }
}

/// Those that the scripts of one agent left.
#[derive(Debug)]
pub(super) struct Background {
    places: Arc<Semaphore>,
    max: usize,
}

impl Background {
    /// Reads for as many as there are descriptors for.
    pub(super) fn new() -> Self {
        Self::with_places(descriptors::for_background())
    }

    /// Reads for up to `max`.
    pub(super) fn with_places(max: usize) -> Self {
        Self { places: Arc::new(Semaphore::new(max)), max }
    }

    /// Reads for what `script` left.
    pub(super) fn take(&self, left: Left, script: &Script) {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            let max = self.max;
            metrics::counter!("agent.handler.unread").increment(1);
            tracing::warn!(
                target: "agent",
                "Script '{script}' left a process in the background that cannot write any more: the output of {max} \
                 others is read already. Redirect its output, to /dev/null for instance"
            );
            return;
        };
        task::spawn(async move {
            left.attend().await;
            drop(place);
        });
    }
}
