//! Why an agent cannot start, reload or go on.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;

use thiserror::Error;
use tokio::task::JoinError;
use uwasa_agent::agent::AgentError;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::metrics::TelemetryError;

use crate::config::fault::{Definition, Fault, INVALID_DEFINITION};
use crate::config::{LoadError, NoPrivateAddress};
use crate::connections::ListenError;
use crate::dns::DnsError;
use crate::driver::StartError;
use crate::gossip::GossipError;
use crate::storage::{local_state, takeover};
use crate::tls::TlsError;
use crate::watch::WatchError;

#[derive(Debug, Error)]
pub(super) enum DaemonError {
    #[error(transparent)]
    Config(#[from] LoadError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Watch(#[from] WatchError),
    #[error("Failed to register service \"{name}\": {why}")]
    Service { index: usize, name: String, why: Cow<'static, str> },
    #[error("Failed to register check '{id}': {why}")]
    Check { index: usize, id: String, why: Cow<'static, str> },
    #[error(transparent)]
    Telemetry(#[from] TelemetryError),
    #[error("cannot handle signals: {0}")]
    Signals(io::Error),
    #[error("cannot write the pid_file {}: {}", path.display(), os_text(error))]
    PidFile { path: PathBuf, error: io::Error },
    #[error("{key}: cannot write to {}: {}", dir.display(), os_text(error))]
    Unwritable { key: &'static str, dir: PathBuf, error: io::Error },
    #[error(transparent)]
    Advertise(#[from] NoPrivateAddress),
    #[error("failed to setup node ID: \"{0}\" is no UUID of 36 characters")]
    InvalidNodeId(String),
    #[error("cannot read {}: {why}: restore the file, or delete it to get a new node ID", path.display())]
    ReadNodeId { path: PathBuf, why: String },
    #[error("cannot write {}: {}", path.display(), os_text(error))]
    WriteNodeId { path: PathBuf, error: io::Error },
    #[error(transparent)]
    LocalState(#[from] local_state::Error),
    #[error(transparent)]
    Takeover(#[from] takeover::TakeoverError),
    #[error(transparent)]
    Tokens(#[from] crate::agent::tokens::TokensError),
    #[error(transparent)]
    Server(#[from] StartError),
    #[error(transparent)]
    Gossip(#[from] GossipError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Dns(#[from] DnsError),
    /// The agent's own node cannot be registered.
    #[error(
        "start_join_wan and retry_join_wan are for servers: start with -server, or leave them out"
    )]
    WanOnClient,
    #[error(transparent)]
    Join(AgentError),
    #[error("nobody answered {attempts} attempts to join {}", seeds.join(", "))]
    RetryJoin { attempts: u64, seeds: Vec<String> },
    #[error("another living agent is called {0} too: give one of them another -node")]
    NameConflict(String),
    #[error(
        "this agent can use none of the servers, which run HashiCorp Consul, and has left the cluster so that they do not offer its \
         services unchecked. The log above has the cause: correct it, or put Consul's program back"
    )]
    Stranded,
    #[error(transparent)]
    Task(#[from] JoinError),
}

impl DaemonError {
    /// Why a reload has failed, for the log. The error's own text may quote values of the configuration.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other errors arise only at the start")]
    pub(super) fn faults(&self) -> Vec<Fault> {
        let (kind, index, why) = match self {
            Self::Config(error) => return error.faults(),
            Self::Tls(error) => return error.faults(),
            Self::Dns(DnsError::Recursor { .. }) => {
                return vec![Fault::of_key(
                    "recursors",
                    "an entry is no address, or does not resolve",
                )];
            }
            Self::Service { index, why, .. } => (Definition::Service, index, why),
            Self::Check { index, why, .. } => (Definition::Check, index, why),
            Self::Watch(WatchError::Definition { index, .. }) => {
                (Definition::Watch, index, &Cow::Borrowed(INVALID_DEFINITION))
            }
            _ => return vec![Fault::new("the agent has met an internal error")],
        };
        let problem = if let Cow::Borrowed(fixed) = why { fixed } else { INVALID_DEFINITION };
        vec![Fault::of_definition(kind, *index, problem)]
    }
}
