//! Starts an [`Application`] beside a real member, and is its handle.

use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use uwasa_app::runtime::Runtime;
use uwasa_app::{Application, Context, Error};
use uwasa_driver::driver::Request;
use uwasa_driver::task;

use crate::events::Events;
use crate::host::{Call, Host, Inbox};
use crate::node::Node;

/// Calls that may wait for the application; further callers wait with them.
const CALLS: usize = 64;

/// The handle of a running [`Application`]. Like a [`Node`], it keeps the member running.
///
/// ```
/// struct Counter(u64);
/// impl uwasa::Application for Counter {}
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), uwasa::Error> {
/// let app = uwasa::Node::builder("a").bind(([127, 0, 0, 1], 0)).start_with(Counter(0)).await?;
/// app.call(|counter, cx| {
///     counter.0 += 1;
///     cx.broadcast("count", counter.0.to_string())
/// })
/// .await??;
/// assert_eq!(app.call(|counter, _| counter.0).await?, 1);
/// app.node().stop().await;
/// # Ok(())
/// # }
/// ```
pub struct App<A> {
    node: Node,
    calls: mpsc::Sender<Call<A>>,
}

impl<A> Clone for App<A> {
    fn clone(&self) -> Self {
        Self { node: self.node.clone(), calls: self.calls.clone() }
    }
}

impl<A> fmt::Debug for App<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("App").field(&self.node).finish()
    }
}

impl<A: Application> App<A> {
    pub(crate) fn start(
        mut node: Node,
        events: Events,
        app: A,
        mut runtime: Runtime,
        state_file: PathBuf,
        lock: Option<File>,
    ) -> Self {
        events.never_miss_messages();
        let ((calls, of_calls), (drain, drains)) = (mpsc::channel(CALLS), mpsc::channel(1));
        (runtime.budget, runtime.boot, node.drain) =
            (node.budget.clone(), node.boot.clone(), Some(drain));
        let (driver, lifetime) = (node.driver.clone(), node.lifetime.subscribe());
        let host = Host::new(runtime, Arc::clone(&node.hub), driver.clone(), state_file);
        let run = task::spawn(host.run(app, Inbox { events, calls: of_calls, drains }));
        let failure = Arc::clone(&node.failure);
        task::spawn(async move {
            // Without its application, the member must not look healthy to the others.
            let reason = match run.await {
                Ok(result) => result.err().map(|error| error.to_string()),
                Err(error) => error.is_panic().then(|| error.to_string()),
            };
            if let Some(reason) = reason {
                tracing::error!(target: "uwasa", "Stopping the member, whose application has failed: {reason}");
                failure.get_or_init(|| reason);
            }
            drop(lock);
            driver.ask(Request::Stop).await;
            drop(lifetime);
        });
        Self { node, calls }
    }

    /// Its member.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Runs `call` like a callback, to read the application or to give it input. It returns when what `call` has stored is on disk.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut A, &mut Context<'_>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (reply, result) = oneshot::channel();
        let call: Call<A> = Box::new(move |app, cx| {
            let value = call(app, cx);
            Box::new(move || _ = reply.send(value))
        });
        self.calls.send(call).await.map_err(|_| Error::Stopped)?;
        result.await.map_err(|_| Error::Stopped)
    }
}
