//! Why a file or a value is rejected. Where Consul has the same error, `Display` gives its text.

use std::fmt::{self, Display};
use std::path::Path;

use thiserror::Error;
use uwasa_consul_core::fields::FieldError;

use super::declare::key;
use super::fault::{Definition, Fault, INVALID};
use super::syntax::{Cause, Position, SyntaxError};

/// Most problems, and most warnings, that are shown for one file.
pub const SHOWN_MAX: usize = 20;
/// Bytes of a problem that are shown: it may quote a value of any size.
const PROBLEM_BYTES_MAX: usize = 400;

/// What is wrong with the content of one file.
#[derive(Debug, Error)]
pub enum ParseError {
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    #[error("{0}")]
    Keys(Summary<KeyError>),
}

impl ParseError {
    /// The problems of the file at `path`, for the log.
    pub fn faults(&self, path: &Path) -> Vec<Fault> {
        match self {
            Self::Syntax(error) => vec![Fault::of_syntax(path, error)],
            Self::Keys(errors) => Vec::from_iter(errors.first.iter().map(|key| {
                let field: &str = &key.error.path;
                if key.error.reason.is_some() {
                    return Fault::of_field(path, key.position, field, INVALID);
                }
                // An unknown key among the tokens may be a secret that has changed places with its kind.
                let is_token = field.to_ascii_lowercase().starts_with("acl.tokens.");
                let field = if is_token { "acl.tokens" } else { field };
                Fault::of_field(path, key.position, field, "the key is unknown")
            })),
        }
    }

    /// The error without the misplaced values that it quotes: they may be secrets. Keys and positions remain.
    #[must_use]
    pub fn without_values(mut self) -> Self {
        match &mut self {
            Self::Syntax(SyntaxError::At {
                cause:
                    Cause::BareWord(word)
                    | Cause::KeyWithoutValue(word)
                    | Cause::LabelWithoutBlock(word),
                ..
            }) => *word = "…".to_owned(),
            Self::Syntax(_) => {}
            Self::Keys(errors) => errors.first.iter_mut().for_each(|key| key.error.redact()),
        }
        self
    }
}

/// A key of a file that is unknown, or whose value cannot be decoded.
#[derive(Debug)]
pub struct KeyError {
    pub(super) error: FieldError,
    pub(super) position: Option<Position>,
    /// Whether the message leaves the position out.
    pub(super) is_plain: bool,
}

impl Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(uwasa_core::text::start(&self.error.to_string(), PROBLEM_BYTES_MAX))?;
        match self.position {
            Some(position) if !self.is_plain => write!(f, " ({position})"),
            Some(_) | None => Ok(()),
        }
    }
}

/// A value of the merged configuration that is invalid, or contradicts another. A `reason` comes from the library that
/// checks the value.
#[derive(Debug, Error)]
pub enum ValueError {
    #[error("data_dir cannot be empty")]
    NoDataDir,
    #[error("datacenter cannot be \"{0}\". Please use only [a-z0-9-_]")]
    Datacenter(String),
    #[error("'bootstrap_expect > 0' not allowed in dev mode")]
    BootstrapInDevMode,
    #[error("'{setting}' requires 'server = true'")]
    ServerOnly { setting: &'static str },
    #[error("'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive")]
    BootstrapTwice,
    #[error("performance.raft_multiplier cannot be {0}. Must be between 1 and 10")]
    RaftMultiplier(i64),
    #[error(
        "limits.request_limits.mode cannot be {0:?}. Must be disabled, permissive or enforcing"
    )]
    RequestLimitsMode(String),
    #[error("{key} cannot be {value}. Must be greater than or equal to zero")]
    Negative { key: &'static str, value: i64 },
    #[error("{key} cannot be {value}. Must be at most {}", u32::MAX)]
    TooLarge { key: &'static str, value: i64 },
    #[error("{key} cannot be negative")]
    NegativeDuration { key: &'static str },
    #[error("Invalid log level: {0}. Valid log levels are: [TRACE DEBUG INFO WARN ERR]")]
    LogLevel(String),
    #[error(
        "Both the ui and ui-dir flags were specified, please provide only one: ui serves the built-in web UI, and ui-dir names a directory with your own"
    )]
    UiAndUiDir,
    #[error("encrypt has invalid key: {reason}")]
    GossipKeyEncoding { reason: String },
    #[error(
        "encrypt has invalid key: it has {0} bytes, but must have 16, 24 or 32; generate one with consul keygen"
    )]
    GossipKeyLength(usize),
    #[error("node_meta invalid: {reason}")]
    NodeMeta { reason: String },
    #[error("invalid meta for service {service}: {reason}")]
    ServiceMeta { index: usize, service: String, reason: String },
    #[error(
        "Invalid weight definition for service {service}: {status} must be between {minimum} and 65535"
    )]
    Weight { index: usize, service: String, status: &'static str, minimum: i64 },
    #[error("Advertise address cannot be 0.0.0.0, :: or [::]")]
    AdvertiseAny,
    #[error("{key} cannot be \"{value}\": it must be an IP address")]
    Address { key: &'static str, value: String },
    #[error("{key}: invalid ip address: {value}")]
    ListenAddress { key: &'static str, value: String },
    #[error("{key}: invalid port: {value}")]
    Port { key: &'static str, value: i64 },
    #[error("ports.serf_lan must be from 1 to 65535: LAN gossip cannot be disabled")]
    NoLanPort,
    #[error("{listener} port {port} already configured for {other}")]
    PortConflict { listener: &'static str, port: u16, other: &'static str },
    #[error("unix_sockets.mode cannot be {0:?}: use octal digits, such as \"0660\"")]
    SocketMode(String),
    #[error("{key}: {name:?} is not in {file}: use a name from there, or a numeric ID")]
    SocketOwner { key: &'static str, name: String, file: &'static str },
}

impl ValueError {
    /// The problem for the log.
    pub const fn fault(&self) -> Fault {
        let (key, problem) = match *self {
            Self::NoDataDir => (key!("data_dir"), "it cannot be empty"),
            Self::Datacenter(_) => (key!("datacenter"), INVALID),
            Self::BootstrapInDevMode => (key!("bootstrap_expect"), "it is not allowed with -dev"),
            Self::ServerOnly { .. } => (key!("server"), "bootstrap and bootstrap_expect need it"),
            Self::BootstrapTwice => (key!("bootstrap"), "it contradicts bootstrap_expect"),
            Self::RaftMultiplier(_) => (key!("performance.raft_multiplier"), INVALID),
            Self::RequestLimitsMode(_) => (key!("limits.request_limits.mode"), INVALID),
            Self::LogLevel(_) => (key!("log_level"), INVALID),
            Self::UiAndUiDir => (key!("ui_dir"), "it contradicts ui"),
            Self::GossipKeyEncoding { .. } | Self::GossipKeyLength(_) => (key!("encrypt"), INVALID),
            Self::NodeMeta { .. } => (key!("node_meta"), INVALID),
            Self::AdvertiseAny => (key!("advertise_addr"), INVALID),
            Self::NoLanPort => (key!("ports.serf_lan"), INVALID),
            Self::PortConflict { .. } => ("ports", "two listeners have the same port"),
            Self::SocketMode(_) => (key!("unix_sockets.mode"), INVALID),
            Self::Negative { key, .. }
            | Self::TooLarge { key, .. }
            | Self::NegativeDuration { key }
            | Self::Address { key, .. }
            | Self::ListenAddress { key, .. }
            | Self::Port { key, .. }
            | Self::SocketOwner { key, .. } => (key, INVALID),
            Self::ServiceMeta { index, .. } => {
                return Fault::of_definition(Definition::Service, index, "its meta is invalid");
            }
            Self::Weight { index, .. } => {
                return Fault::of_definition(Definition::Service, index, "its weights are invalid");
            }
        };
        Fault::of_key(key, problem)
    }
}

/// The first [`SHOWN_MAX`] errors, and the number of all.
#[derive(Debug)]
pub struct Summary<E> {
    first: Vec<E>,
    count: usize,
}

impl<E> Summary<E> {
    /// Takes only the errors that are shown from the iterator.
    pub fn new(errors: impl IntoIterator<Item = E, IntoIter: ExactSizeIterator>) -> Self {
        let errors = errors.into_iter();
        Self { count: errors.len(), first: errors.take(SHOWN_MAX).collect() }
    }
}

impl<E: Display> Display for Summary<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = listed(&self.first);
        if self.count <= SHOWN_MAX {
            return f.write_str(&list);
        }
        write!(f, "{}\n{} errors in all\n\n", list.trim_end(), self.count)
    }
}

/// Several errors in Consul's format: `2 errors occurred:`, then one line each.
pub fn listed(errors: &[impl Display]) -> String {
    uwasa_consul_core::http::listed(&errors.iter().map(ToString::to_string).collect::<Vec<_>>())
}
