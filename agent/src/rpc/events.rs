//! The user events of one connection. Those that back-pressure delays wait here, in order, while its other requests are served.
//!
//! The node holds one waiting event of each connection, so a flood does not delay the events of other clients. Events that were
//! read are sent even if their client hangs up.

use core::future::Future;
use core::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinHandle;

use super::backend::Backend;
use super::records;
use super::streams::Connection;
use crate::agent::AgentError;

/// The bytes of waiting events that all connections may hold. Beyond it, a connection that sends another is not read.
static ROOM: Semaphore = Semaphore::const_new(8 << 20);
/// What a waiting event takes besides its name and payload.
const OVERHEAD: usize = 256;
/// An event that takes longer may be waiting for back-pressure.
const INLINE_TIMEOUT: Duration = Duration::from_millis(20);

type Sending = Pin<Box<dyn Future<Output = Result<(), AgentError>> + Send>>;

pub(super) struct Event {
    pub(super) seq: u64,
    pub(super) name: String,
    pub(super) payload: Bytes,
    pub(super) coalesce: bool,
}

enum Waiting {
    /// The node has it.
    Sending(u64, Sending),
    Queued(Event, Option<SemaphorePermit<'static>>),
}

struct Backlog {
    queue: mpsc::UnboundedSender<Waiting>,
    /// Events that are not answered yet.
    len: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

#[derive(Default)]
pub(super) struct Events(Option<Backlog>);

impl Event {
    fn send<B: Backend>(self, backend: B) -> Sending {
        Box::pin(async move { backend.user_event(&self.name, self.payload, self.coalesce).await })
    }
}

impl Events {
    /// Sends an event and answers it, now or once those before it are sent.
    pub(super) async fn send<B: Backend>(
        &mut self,
        event: Event,
        backend: &B,
        connection: &Arc<Connection>,
    ) {
        if let Some(backlog) = self.0.as_ref().filter(|it| it.len.load(Ordering::Relaxed) > 0) {
            let bytes = u32::try_from(OVERHEAD + event.name.len() + event.payload.len())
                .unwrap_or(u32::MAX);
            return backlog.push(Waiting::Queued(event, ROOM.acquire_many(bytes).await.ok()));
        }
        let (seq, mut sending) = (event.seq, event.send(backend.clone()));
        // The node takes requests in order: once it has answered a later one, this one waits for more than a slow machine.
        let overtaken = async {
            tokio::time::sleep(INLINE_TIMEOUT).await;
            backend.stats().await
        };
        tokio::select! {
            biased;
            result = &mut sending => answer(connection, seq, result).await,
            _ = overtaken => {
                let backlog = self.0.get_or_insert_with(|| Backlog::new(backend.clone(), Arc::downgrade(connection)));
                backlog.push(Waiting::Sending(seq, sending));
            }
        }
    }

    /// Waits until all events are answered.
    pub(super) async fn finish(&mut self) {
        if let Some(Backlog { queue, task, .. }) = self.0.take() {
            drop(queue);
            let _ = task.await;
        }
    }
}

impl Backlog {
    fn new<B: Backend>(backend: B, connection: Weak<Connection>) -> Self {
        let (queue, mut waiting) = mpsc::unbounded_channel::<Waiting>();
        let len = Arc::new(AtomicUsize::new(0));
        let left = Arc::clone(&len);
        let task = crate::task::spawn(async move {
            while let Some(next) = waiting.recv().await {
                let (seq, result) = match next {
                    Waiting::Sending(seq, sending) => (seq, sending.await),
                    Waiting::Queued(event, _room) => (event.seq, event.send(backend.clone()).await),
                };
                if let Some(connection) = connection.upgrade() {
                    answer(&connection, seq, result).await;
                }
                left.fetch_sub(1, Ordering::Relaxed);
            }
        });
        Self { queue, len, task }
    }

    fn push(&self, event: Waiting) {
        self.len.fetch_add(1, Ordering::Relaxed);
        // The task ends only after this sender, or with the runtime.
        let _ = self.queue.send(event);
    }
}

async fn answer(connection: &Connection, seq: u64, result: Result<(), AgentError>) {
    let error = result.as_ref().map_or_else(|error| &*error.0, |()| "");
    connection.outlet.send_unless_gone(&records::response(seq, error)).await;
}
