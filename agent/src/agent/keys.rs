//! Operations on the keys of the whole cluster.

use std::collections::BTreeMap;

use uwasa_core::command::{Command, KeyOp, OpError, Reply};
use uwasa_core::keyring::Keyring;

use super::{AgentError, AgentHandle, KeyOutcome, KeyRequest, errors};
use crate::go;

impl AgentHandle {
    /// The current keys of this node; `None` once it has ended.
    pub async fn keyring(&self) -> Option<Keyring> {
        self.driver.keyring().await
    }

    /// The live members that did not respond to the last key operation, with their addresses.
    pub(crate) async fn unanswered(&self) -> BTreeMap<String, String> {
        self.driver.unanswered().await
    }

    /// Changes or lists the keys of all members.
    pub async fn keys(&self, request: KeyRequest) -> KeyOutcome {
        let what = match &request {
            KeyRequest::Install(_) => "key installation",
            KeyRequest::Use(_) => "primary key change",
            KeyRequest::Remove(_) => "key removal",
            KeyRequest::List => "key listing",
        };
        tracing::info!(target: "agent", "Initiating {what}");
        let decoded = |key: &String| go::base64::decode(key).map(Into::into);
        let op = match &request {
            KeyRequest::Install(key) => decoded(key).map(KeyOp::Install),
            KeyRequest::Use(key) => decoded(key).map(KeyOp::Use),
            KeyRequest::Remove(key) => decoded(key).map(KeyOp::Remove),
            KeyRequest::List => Ok(KeyOp::List),
        };
        let op = match op {
            Ok(op) => op,
            Err(text) => {
                return KeyOutcome { error: Some(AgentError(text)), ..KeyOutcome::default() };
            }
        };
        match self.driver.command(Command::Keys { op, relay_factor: 0 }).await {
            Ok(Reply::Keys(report)) => KeyOutcome { report: *report, error: None },
            Err(OpError::KeysFailed(report)) => {
                KeyOutcome { error: Some(AgentError(report.to_string())), report: *report }
            }
            Ok(_) => KeyOutcome::default(),
            Err(error) => {
                KeyOutcome { error: Some(errors::general(error)), ..KeyOutcome::default() }
            }
        }
    }
}
