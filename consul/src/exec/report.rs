//! The KV entries by which a node reports on a remote command: `ack`, `out/00000`, `out/00001`, …, `exit`.

use std::time::Duration;

use bytes::Bytes;
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::http::target::encode;

use crate::agent::RunningAgent;
use crate::http;
use crate::http_client::Fetched;

/// Largest chunk of output.
const CHUNK_MAX: usize = 64 << 10;
/// How often a write is repeated after a server error, as during an election.
const RETRIES: u32 = 5;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// An entry cannot be written. Usually the caller has ended its session.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {key}, the caller may be gone: {response}")]
pub(super) struct ReportError {
    key: String,
    response: String,
}

/// The entries of this node in one call.
pub(super) struct Report<'a> {
    agent: &'a RunningAgent,
    /// Their path in the HTTP API, encoded.
    tree: String,
    session: &'a str,
    chunks: u64,
    /// Whether the output so far ends within a line.
    in_line: bool,
    /// Bytes between checkpoints. Without it, the caller deletes nothing and output is written as fast as it comes.
    window: Option<usize>,
    /// The entry whose deletion allows the next window, and the bytes written after it.
    checkpoint: Option<String>,
    written: usize,
}

impl<'a> Report<'a> {
    /// `tree` is the path of the whole call.
    pub(super) fn new(
        agent: &'a RunningAgent,
        tree: &str,
        session: &'a str,
        window: Option<usize>,
    ) -> Self {
        let tree = format!("{tree}/{}", encode(agent.config.node.as_bytes(), false));
        Self {
            agent,
            tree,
            session,
            chunks: 0,
            in_line: false,
            window,
            checkpoint: None,
            written: 0,
        }
    }

    /// Bytes of output that fit into one entry.
    pub(super) fn chunk_max(&self) -> usize {
        self.agent.context.value_bytes_max.clamp(1, CHUNK_MAX)
    }

    pub(super) async fn acknowledge(&self) -> Result<(), ReportError> {
        self.write("ack", &[]).await
    }

    pub(super) async fn output(&mut self, output: &[u8]) -> Result<(), ReportError> {
        for chunk in output.chunks(self.chunk_max()) {
            self.chunk(chunk).await?;
            self.in_line = !chunk.ends_with(b"\n");
        }
        Ok(())
    }

    /// Adds a last line of the agent's own to the output.
    pub(super) async fn line(&mut self, text: &str) -> Result<(), ReportError> {
        let start = if self.in_line { "\n" } else { "" };
        self.output(format!("{start}{text}").as_bytes()).await
    }

    pub(super) async fn heartbeat(&mut self) -> Result<(), ReportError> {
        self.chunk(&[]).await
    }

    pub(super) async fn exit(&self, code: i32) -> Result<(), ReportError> {
        self.write("exit", code.to_string().as_bytes()).await
    }

    async fn chunk(&mut self, chunk: &[u8]) -> Result<(), ReportError> {
        let key = format!("out/{:05}", self.chunks);
        self.chunks += 1;
        self.write(&key, chunk).await?;
        self.written += chunk.len();
        if self.window.is_some_and(|window| self.written >= window) {
            self.written = 0;
            if let Some(checkpoint) = self.checkpoint.replace(key) {
                self.deleted(&checkpoint).await;
            }
        }
        Ok(())
    }

    /// Waits until the caller, or the end of its session, has deleted an entry. After an error, the next write decides.
    async fn deleted(&self, key: &str) {
        let mut index = 0;
        loop {
            let target = format!("{}/{key}?raw&index={index}", self.tree);
            let response = ask(self.agent, "GET", &target, Bytes::new()).await;
            match response.index {
                Some(at) if response.status == 200 => index = at,
                _ => return,
            }
        }
    }

    async fn write(&self, key: &str, value: &[u8]) -> Result<(), ReportError> {
        let session = encode(self.session.as_bytes(), true);
        let target = format!("{}/{key}?acquire={session}", self.tree);
        let (value, mut retries) = (Bytes::copy_from_slice(value), 0);
        loop {
            let response = ask(self.agent, "PUT", &target, value.clone()).await;
            if response.status == 200 && response.body.trim_ascii() == b"true" {
                return Ok(());
            }
            if response.status < 500 || retries == RETRIES {
                let response = String::from_utf8_lossy(response.body.trim_ascii()).into_owned();
                return Err(ReportError { key: key.to_owned(), response });
            }
            retries += 1;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Sends a request about a job's keys, with the agent token.
pub(super) async fn ask(agent: &RunningAgent, method: &str, target: &str, body: Bytes) -> Fetched {
    http::ask(agent, method, target, body, &agent.driver.token(TokenKind::Agent)).await
}
