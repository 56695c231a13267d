//! The HTTP requests of a lock, and what their replies contain.

use bytes::Bytes;
use serde::Deserialize;

use crate::http::target::encode;

/// A request to the agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// The method.
    pub method: &'static str,
    /// The path, percent-encoded.
    pub path: String,
    /// The query parameters.
    pub params: Vec<(&'static str, String)>,
    /// The body.
    pub body: Bytes,
    /// Whether 404 is a [`Reply`]. Any other status but 200 is an error.
    pub may_be_absent: bool,
}

/// The response to a [`Request`] that did not fail.
#[derive(Clone, Debug)]
pub struct Reply {
    /// `None`: 404.
    pub body: Option<Bytes>,
    /// `X-Consul-Index`, or 0.
    pub index: u64,
}

/// A KV entry.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Row {
    pub(super) key: String,
    pub(super) modify_index: u64,
    pub(super) flags: u64,
    /// In base64.
    pub(super) value: Option<String>,
    #[serde(default)]
    pub(super) session: String,
}

impl Reply {
    pub(super) fn is_true(&self) -> bool {
        self.body.as_ref().is_some_and(|body| body.trim_ascii() == b"true")
    }
}

impl Request {
    fn new(method: &'static str, route: &str, name: &str) -> Self {
        let path = format!("/v1/{route}/{}", encode(name.as_bytes(), false));
        Self { method, path, params: Vec::new(), body: Bytes::new(), may_be_absent: false }
    }

    pub(super) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.params.push((name, value.to_string()));
        self
    }

    /// A consistent blocking query.
    pub(super) fn read(key: &str, index: u64) -> Self {
        let read = Self { may_be_absent: true, ..Self::new("GET", "kv", key) };
        read.with("consistent", "").with("index", index)
    }

    pub(super) fn write(key: &str, flags: u64) -> Self {
        Self::new("PUT", "kv", key).with("flags", flags)
    }

    /// Deletes an entry unless it has changed.
    pub(super) fn delete(row: &Row) -> Self {
        Self::new("DELETE", "kv", &row.key).with("cas", row.modify_index)
    }

    pub(super) fn renew(session: &str) -> Self {
        Self { may_be_absent: true, ..Self::new("PUT", "session/renew", session) }
    }

    pub(super) fn destroy(session: &str) -> Self {
        Self::new("PUT", "session/destroy", session)
    }
}
