//! Answers to queries, and what is sent in place of one that is too long.

use core::time::Duration;

use bytes::Bytes;
use uwasa_core::command::{Command, OpError};
use uwasa_core::msg::serf::QueryResponse;
use uwasa_core::wire::serf::query_response_len;

use super::{AgentError, AgentHandle, errors};
use crate::answer::Answer;
use crate::event::QueryId;
use crate::task;

/// Longest time that a client gets to replace an answer that was too long.
const RETRY_WAIT_MAX: Duration = Duration::from_secs(1);

/// What became of an RPC client's valid response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Delivery {
    Sent,
    /// The query's deadline has passed.
    TooLate,
}

impl AgentHandle {
    /// Answers a query that came as an event.
    ///
    /// # Errors
    ///
    /// Answered before, over, or too large.
    pub async fn respond(&self, query: QueryId, payload: Bytes) -> Result<(), AgentError> {
        self.respond_whole(query, payload).await.map_err(errors::response)
    }

    /// Answers for an RPC client. An answer that is too long is refused, so that the client can send a shorter one; if it
    /// does not, the asker gets the truncated one.
    pub(crate) async fn respond_for_client(
        &self,
        query: QueryId,
        payload: Bytes,
    ) -> Result<Delivery, AgentError> {
        let result = self.respond_whole(query, payload.clone()).await;
        if result.as_ref().is_err_and(|error| excess(error).is_some()) {
            let start = payload.len().saturating_sub(self.driver.config.query_response_bytes_max);
            let mut answer = Answer::default();
            answer.push(payload[start..].to_vec(), payload.len());
            let wait = self.answer_wait(query).await.min(RETRY_WAIT_MAX);
            let agent = self.clone();
            task::spawn(async move {
                tokio::time::sleep(wait).await;
                agent.respond_truncated(query, &answer).await;
            });
        }
        match result {
            Ok(()) => Ok(Delivery::Sent),
            Err(OpError::QueryOver) => Ok(Delivery::TooLate),
            Err(error) => Err(errors::response(error)),
        }
    }

    async fn respond_whole(&self, query: QueryId, payload: Bytes) -> Result<(), OpError> {
        let result = self.driver.command(Command::Respond { query, payload }).await;
        if let Err(error) = &result
            && excess(error).is_some()
        {
            tracing::warn!(target: "agent", "{error}");
        }
        result.map(drop)
    }

    /// Sends as much of a refused answer as fits, the envelope of a relay included. Does nothing if the query is over or
    /// answered.
    pub(crate) async fn respond_truncated(&self, query: QueryId, answer: &Answer) {
        let mut room = self.answer_max(query);
        loop {
            let payload = Bytes::from(answer.payload(room));
            let bytes = payload.len();
            let Err(error) = self.driver.command(Command::Respond { query, payload }).await else {
                tracing::warn!(target: "agent", "Sent the response truncated to {bytes} bytes");
                return;
            };
            // Only the node knows whether the query wants relays, and how long their envelope is.
            let Some(less) = excess(&error).and_then(|excess| bytes.checked_sub(excess)) else {
                return;
            };
            room = less;
        }
    }

    /// How long an answer to `query` may be held back: half of the time that is left, because the asker's time began
    /// earlier, and the answer has to travel.
    pub(crate) async fn answer_wait(&self, query: QueryId) -> Duration {
        self.driver.time_to_answer(query).await / 2
    }

    /// Bytes that an answer to `query` may have.
    pub fn answer_max(&self, query: QueryId) -> usize {
        let QueryId { ltime, id } = query;
        let limit = self.driver.config.query_response_bytes_max;
        // As long as allowed, so that the length takes as many bytes as it will.
        let payload = vec![0; limit];
        let from = self.name();
        let answer = QueryResponse { ltime, id, from, flags: 0, payload: Some(&payload) };
        (2 * limit).saturating_sub(query_response_len(&answer))
    }
}

/// By how many bytes an answer was too long, if that is the error.
fn excess(error: &OpError) -> Option<usize> {
    let (OpError::ResponseTooLarge { size, limit } | OpError::RelayTooLarge { size, limit }) =
        error
    else {
        return None;
    };
    Some(size - limit)
}
