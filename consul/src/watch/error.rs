//! Why a watch is invalid, or one of its queries fails.

use serde_json::Value;
use thiserror::Error;
use uwasa_consul_core::local::Diagnosis;

use crate::fetched::StatusError;

/// Why a query of a watch brought no view.
#[derive(Debug, Error)]
pub(crate) enum QueryError {
    /// No response arrived. The error is that of the caller's HTTP client.
    #[error(transparent)]
    Request(Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Status(#[from] StatusError),
    #[error("cannot decode the response to {target}: {error}")]
    Decode { target: String, error: serde_json::Error },
}

impl QueryError {
    /// The error for the log. Its own text may quote the watch's filter or a stored value.
    pub(crate) const fn diagnosis(&self) -> Diagnosis {
        match self {
            Self::Request(_) => Diagnosis::Other("no response has arrived"),
            Self::Status(error) => Diagnosis::HttpStatus(error.status),
            Self::Decode { .. } => Diagnosis::Other("the response cannot be decoded"),
        }
    }
}

/// Why the definition of a watch is invalid.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum WatchError {
    #[error("Failed to parse watch ({definition}): {error}")]
    Definition { index: usize, definition: Value, error: Box<Self> },
    #[error("it must be an object")]
    NotAnObject,
    #[error("Expecting {name} to be {expected}, not {found}")]
    WrongType { name: String, expected: &'static str, found: Value },
    #[error("Invalid parameters: [{}]", .0.join(" "))]
    UnknownKeys(Vec<String>),
    #[error("Watch type must be specified")]
    NoType,
    #[error("Unsupported watch type: {0}")]
    UnknownType(String),
    #[error("Must specify a single {0} to watch")]
    NoSubject(&'static str),
    #[error("Cannot specify service and state")]
    ServiceAndState,
    #[error("Unsupported state: {0}: use any, passing, warning or critical")]
    UnknownState(String),
    #[error(
        "datacenter {requested:?} cannot be used: this agent receives only the events of {own}"
    )]
    OtherDatacenter { requested: String, own: String },
    #[error("Must define a watch handler: args, or http_handler_config with a path")]
    NoHandler,
    #[error("Only one watch handler allowed: handler or args")]
    HandlerAndArgs,
    #[error("Only one watch handler allowed: handler_type http takes neither handler nor args")]
    HttpAndScript,
    #[error("http_handler_config needs \"handler_type\": \"http\"")]
    NotHttp,
    #[error("Unsupported handler_type {0:?}: use script or http")]
    UnknownHandlerType(String),
    #[error("http_handler_config: {0}")]
    InHttpConfig(Box<Self>),
    #[error("Requires 'path' to be set: the URL that is called")]
    NoPath,
    #[error("Invalid path {0:?}: use a URL with http:// or https://")]
    Path(String),
    #[error("Invalid method {0:?}: use one such as POST or PUT")]
    Method(String),
    #[error("Invalid header {0:?}: its name or value has characters that HTTP does not allow")]
    Header(String),
    #[error("Invalid timeout {text:?}: {reason}")]
    Timeout { text: String, reason: String },
    #[error("Invalid timeout {0:?}: it must be positive")]
    TimeoutNotPositive(String),
}

impl WatchError {
    pub(super) fn wrong_type(name: &str, expected: &'static str, found: &Value) -> Self {
        Self::WrongType { name: name.to_owned(), expected, found: found.clone() }
    }
}
