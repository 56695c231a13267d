//! Why a configuration is rejected. Where Consul has the same error, `Display` gives its text.

use std::io;
use std::path::PathBuf;

use thiserror::Error;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::go::flags::FlagError;
use uwasa_consul_config::consul::acl::AclError;
use uwasa_consul_config::consul::error::{ParseError, listed};
pub(super) use uwasa_consul_config::consul::error::{SHOWN_MAX, Summary, ValueError};
use uwasa_consul_config::consul::template::TemplateError;

use super::declare::key;
use super::fault::{Fault, INVALID, INVALID_DEFINITION};
use crate::watch::WatchError;

/// Why `consul agent` cannot load its configuration.
#[derive(Debug, Error)]
pub(crate) enum LoadError {
    /// The command's help follows this one.
    #[error(transparent)]
    Flags(#[from] FlagError),
    #[error(transparent)]
    Problem(#[from] ConfigError),
}

/// Why a set of files and flags is invalid.
#[derive(Debug, Error)]
pub(crate) enum ConfigError {
    #[error(
        "{key} cannot be {value:?}: use letters, digits, -, _ and /, outside /v1/, as in \"/consul/\""
    )]
    UiPath { key: &'static str, value: String },
    // Consul's message lacks the closing quote too.
    #[error("-config-format must be either 'hcl' or 'json")]
    Format,
    #[error("config: Open failed on {0}. open {0}: {1}", path.display(), os_text(error))]
    Open { path: PathBuf, error: io::Error },
    #[error("failed to parse {}: {}", path.display(), os_text(error))]
    Read { path: PathBuf, error: io::Error },
    #[error("failed to parse {}: {error}", path.display())]
    Parse { path: PathBuf, error: ParseError },
    #[error("invalid service in {}: {errors}", path.display())]
    Services { path: PathBuf, errors: Summary<DefinitionError> },
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    Acl(#[from] AclError),
    #[error(transparent)]
    Template(#[from] TemplateError),
    #[error("{}", listed(.0))]
    Unenforced(Vec<ProtectionError>),
    #[error("{0}")]
    Tls(Summary<TlsConflict>),
}

impl LoadError {
    /// Whether the fault lies in the text of one file, so that `consul validate` finds it without the agent's flags and host.
    pub(crate) const fn is_within_file(&self) -> bool {
        matches!(self, Self::Problem(ConfigError::Parse { .. } | ConfigError::Services { .. }))
    }

    /// The problems for the log.
    pub(crate) fn faults(&self) -> Vec<Fault> {
        let Self::Problem(problem) = self else { return vec![Fault::new("a flag is invalid")] };
        vec![match problem {
            ConfigError::UiPath { key, .. } => Fault::of_key(key, INVALID),
            ConfigError::Format => Fault::of_key(key!("config_format"), INVALID),
            ConfigError::Open { path, error } | ConfigError::Read { path, error } => {
                Fault::of_file(path, unreadable(error))
            }
            ConfigError::Parse { path, error } => return error.faults(path),
            ConfigError::Services { path, .. } => Fault::of_file(path, INVALID_DEFINITION),
            ConfigError::Value(error) => error.fault(),
            ConfigError::Acl(error) => error.fault(),
            ConfigError::Template(error) => error.fault(),
            ConfigError::Unenforced(all) => {
                return all.iter().map(ProtectionError::fault).collect();
            }
            ConfigError::Tls(_) => Fault::new("the TLS settings contradict each other"),
        }]
    }
}

/// The problem of a file that cannot be read, for the log.
pub(crate) fn unreadable(error: &io::Error) -> &'static str {
    if error.kind() == io::ErrorKind::NotFound {
        "the file does not exist"
    } else if error.kind() == io::ErrorKind::PermissionDenied {
        "the agent's user may not read the file"
    } else {
        "the file cannot be read"
    }
}

/// A protective setting that the agent would not enforce.
#[derive(Debug, Error)]
pub(crate) enum ProtectionError {
    #[error("{key} cannot be enforced: {reason}")]
    Unsupported { key: &'static str, reason: &'static str },
    #[error(
        "http_config.allow_write_http_from: \"{0}\" is not in CIDR notation: write a network as 10.0.0.0/8, and one address as 10.0.0.1/32"
    )]
    Network(String),
    #[error(
        "http_config.block_endpoints: {0:?} would block nothing: use a path prefix without wildcards, such as /v1/kv"
    )]
    Endpoint(String),
    #[error("http_config.response_headers: {name:?} = {value:?} is not a valid HTTP header")]
    Header { name: String, value: String },
}

impl ProtectionError {
    const fn fault(&self) -> Fault {
        match *self {
            Self::Unsupported { key, reason } => Fault::of_key(key, reason),
            Self::Network(_) => Fault::of_key(key!("http_config.allow_write_http_from"), INVALID),
            Self::Endpoint(_) => Fault::of_key(key!("http_config.block_endpoints"), INVALID),
            Self::Header { .. } => Fault::of_key(key!("http_config.response_headers"), INVALID),
        }
    }
}

/// TLS settings that are incomplete or contradictory, whatever their files hold.
#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum TlsConflict {
    #[error(
        "{key} needs ca_file or ca_path: set one to the CA that signs the certificates of peers"
    )]
    NoCa { key: &'static str },
    #[error("{key} needs {missing}: set both the certificate and its private key")]
    HalfPair { key: &'static str, missing: &'static str },
    #[error(
        "{key} cannot be {value:?}: it must list a suite with ECDHE and AES-GCM or ChaCha20, since no other is offered"
    )]
    Ciphers { key: &'static str, value: String },
    #[error(
        "{key} cannot be {value:?}: name at least one of X25519, P256 and P384; there is no post-quantum key exchange"
    )]
    Curves { key: &'static str, value: String },
    #[error("{key} cannot be \"{value}\": use tls12 or tls13")]
    Version { key: &'static str, value: String },
    #[error(
        "{key} needs cert_file and key_file: a server needs its own certificate to accept TLS connections"
    )]
    NoServerCertificate { key: &'static str },
    #[error("ports.https needs cert_file and key_file: {key} is enforced only over HTTPS")]
    NoHttpsToVerify { key: &'static str },
    #[error(
        "ports.https needs cert_file and key_file: HTTP is off, so the agent would have no API"
    )]
    NoApi,
}

impl TlsConflict {
    /// The problem for the log.
    pub(crate) const fn fault(&self) -> Fault {
        match *self {
            Self::NoCa { key } => Fault::of_key(key, "it needs ca_file or ca_path"),
            Self::HalfPair { key, .. }
            | Self::NoServerCertificate { key }
            | Self::NoHttpsToVerify { key } => Fault::of_key(key, NEEDS_PAIR),
            Self::NoApi => Fault::of_key(key!("ports.https"), NEEDS_PAIR),
            Self::Ciphers { key, .. } | Self::Curves { key, .. } | Self::Version { key, .. } => {
                Fault::of_key(key, INVALID)
            }
        }
    }
}

const NEEDS_PAIR: &str = "both cert_file and key_file are needed";

/// Why an agent would reject a service, check or watch of its configuration.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum DefinitionError {
    #[error("Service name missing")]
    NoServiceName,
    #[error("service {name:?}: {reason}")]
    Service { name: String, reason: String },
    #[error("CheckID missing: a check needs a name or an id")]
    NoCheckId,
    #[error("check {id:?}: {reason}")]
    Check { id: String, reason: String },
    #[error(transparent)]
    Watch(WatchError),
}
