//! The one reply that the handlers of a query give together.

use core::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::answer::Answer;
use crate::event::{AgentEvent, QueryId};
use crate::handlers::Backend;
use crate::handlers::process::Output;

/// Longest time that output waits for further handlers, however long the query lasts.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Collects the outputs of the handlers of one query.
pub(super) struct Reply<'a, B> {
    backend: &'a B,
    event: &'a AgentEvent,
    query: QueryId,
    answer: Answer,
    /// When the answer is sent even if handlers have not finished.
    due: Option<Instant>,
}

impl<'a, B: Backend> Reply<'a, B> {
    /// `None` if the event is no query.
    pub(super) fn to(event: &'a AgentEvent, backend: &'a B) -> Option<Self> {
        let AgentEvent::Query { id, .. } = event else { return None };
        Some(Self { backend, event, query: *id, answer: Answer::default(), due: None })
    }

    /// Runs one handler to its end and takes its output. `unfinished` counts it and those after it. Earlier output is
    /// sent meanwhile if it cannot wait any longer.
    pub(super) async fn collect(
        &mut self,
        run: impl Future<Output = Option<Output>>,
        unfinished: usize,
    ) {
        if self.due.is_none() && !self.answer.is_empty() {
            let wait = self.backend.answer_wait(self.query).await.min(WAIT_MAX);
            self.due = Some(Instant::now() + wait);
        }
        let mut run = core::pin::pin!(run);
        let output = match self.due {
            None => run.await,
            Some(due) => match timeout_at(due, &mut run).await {
                Ok(output) => output,
                Err(_) => {
                    self.answer.push_unfinished(unfinished);
                    self.send().await;
                    run.await
                }
            },
        };
        if let Some(output) = output {
            self.answer.push(output.tail, output.written);
        }
    }

    /// Sends what was collected, if there is anything.
    pub(super) async fn send(&mut self) {
        let answer = core::mem::take(&mut self.answer);
        self.due = None;
        if answer.is_empty() {
            return;
        }
        let whole = answer.payload(usize::MAX);
        if let Err(error) = self.backend.respond(self.query, whole.into()).await {
            let label = self.event.label();
            tracing::warn!(target: "agent", "Failed to respond to query '{label}': {error}");
            self.backend.respond_truncated(self.query, &answer).await;
        }
    }
}
