//! The errors of the RPC client.

use uwasa_core::wire::msgpack::DecodeError;

use super::SILENCE_MAX;
use crate::rpc::errors::UNSUPPORTED_COMMAND;

/// Why a request failed, in the words that Serf's client has for it.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No connection, or none that is answered.
    #[error("{0}")]
    Dial(String),
    /// The agent refused.
    #[error("{0}")]
    AgentHandle(String),
    /// The connection ended before an answer.
    #[error("client closed")]
    Closed,
    /// The connection ended between the two parts of an answer.
    #[error("EOF")]
    End,
    /// The connection ended inside of an answer.
    #[error("unexpected EOF")]
    Cut,
    /// An answer that cannot be read.
    #[error("{0}")]
    Decode(#[from] DecodeError),
    /// An answer of more than 64 MiB.
    #[error("the agent's answer is too large")]
    TooLarge,
}

impl ClientError {
    pub(super) fn silent(addr: &str) -> Self {
        Self::Dial(format!("no answer from {addr} within {} s", SILENCE_MAX.as_secs()))
    }

    /// For an error on an established connection: whether the agent failed to respond in time.
    pub(crate) fn is_silence(&self) -> bool {
        matches!(self, Self::Dial(_))
    }

    /// Whether the agent replied that it does not know the command.
    pub(crate) fn is_unsupported_command(&self) -> bool {
        matches!(self, Self::AgentHandle(text) if text == UNSUPPORTED_COMMAND)
    }
}
