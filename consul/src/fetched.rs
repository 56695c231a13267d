//! A complete HTTP response, whether it came over the network or from this agent itself.

use bytes::Bytes;

/// The status, `X-Consul-Index` and body of a response.
#[derive(Clone, Debug)]
pub(crate) struct Fetched {
    pub(crate) status: u16,
    pub(crate) index: Option<u64>,
    /// ACLs have hidden rows. Only set for responses from the network.
    pub(crate) is_filtered: bool,
    pub(crate) body: Bytes,
}

/// A response whose status means failure, in the words of Consul's API client.
#[derive(Debug, thiserror::Error)]
#[error("Unexpected response code: {status} ({})", String::from_utf8_lossy(body))]
pub(crate) struct StatusError {
    pub(crate) status: u16,
    pub(crate) body: Bytes,
}
