//! Why a command fails. Where Consul has the same error, `Display` gives its text.

use thiserror::Error;

use super::acl::AclError;
use super::api::{ApiError, SetupError};
use super::env::EnvError;
use super::exec::ExecError;
use super::import::ImportError;
use super::kv::KvError;
use super::lock::LockError;
use super::services::ServiceError;
use super::snapshot::SnapshotError;
use super::text::DataError;
use super::tls::CertificateError;
use crate::config::ConfigError;
use crate::process::signals::SignalError;
use crate::process::{JobError, StartError};
use crate::watch::{QueryError, WatchError};

/// What a command prints to standard error before it exits with status 1.
#[derive(Debug, Error)]
pub(super) enum CliError {
    #[error(transparent)]
    Usage(#[from] UsageError),
    #[error(transparent)]
    Argument(#[from] ArgumentError),
    #[error(transparent)]
    Acl(#[from] AclError),
    #[error(transparent)]
    Claim(#[from] super::claim_clients::ClaimError),
    #[error(transparent)]
    DataDir(#[from] super::data_dir::DataDirError),
    #[error(transparent)]
    Debug(#[from] super::debug::DebugError),
    #[error(transparent)]
    Setup(#[from] SetupError),
    /// A request failed; `context` says what it was for.
    #[error("{context}: {error}")]
    Request { context: &'static str, error: ApiError },
    #[error("Error {action} {subject} maintenance: {error}")]
    Maintenance { action: &'static str, subject: &'static str, error: ApiError },
    #[error("Failed to join any nodes.")]
    NotJoined,
    #[error(
        "An agent examines only its own datacenter, and this one is in {own}. Ask an agent of {wanted}, with -http-addr"
    )]
    OtherDatacenter { own: String, wanted: String },
    #[error(
        "This agent cannot examine the datacenter. Ask one that runs Uwasa 0.2.0 or later, with -http-addr"
    )]
    NoDoctor,
    #[error("Could not find a coordinate for node \"{node}\"")]
    NoCoordinate { node: String },
    #[error(transparent)]
    ConfigFormat(ConfigError),
    #[error("Config validation failed: {0}")]
    Validation(ConfigError),
    #[error(transparent)]
    Watch(#[from] WatchError),
    #[error("Error querying Consul agent: {0}")]
    WatchQuery(QueryError),
    #[error(transparent)]
    WatchView(QueryError),
    #[error("Error executing handler: {0}")]
    HandlerStart(StartError),
    #[error("Error executing handler: {0}")]
    Handler(JobError),
    #[error(transparent)]
    Signal(#[from] SignalError),
    #[error(transparent)]
    Data(#[from] DataError),
    #[error("Error! {0}")]
    Kv(#[from] KvError),
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error("Error! {0}")]
    Undo(#[from] super::undo::UndoError),
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Login(#[from] super::login::LoginError),
    #[error(transparent)]
    Exec(#[from] ExecError),
    #[error(transparent)]
    Env(#[from] EnvError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    SnapshotAgent(#[from] super::snapshot_agent::SnapshotAgentError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// An invalid command line, after which the command's help is printed.
#[derive(Debug, Error)]
pub(super) enum UsageError {
    #[error(transparent)]
    Flag(uwasa_agent::go::flags::FlagError),
    #[error("Event name must be specified\n")]
    NoEventName,
    #[error("Too many command line arguments.\n")]
    SeveralPayloads,
    #[error("Must specify a command to execute\n")]
    NoCommand,
    /// The help alone lists the actions.
    #[error("")]
    NoKeyringAction,
    #[error("Specify at most one shell: bash, fish or zsh")]
    Shell,
    #[error("At least one address to join must be specified.\n")]
    NoJoinAddress,
    #[error("One node name must be specified.\n")]
    WhyNode,
    #[error("A single node name must be specified to force leave.\n")]
    ForceLeaveNode,
    #[error("One or two node names must be specified\n")]
    RttNodes,
    #[error("Watch type must be specified\n")]
    NoWatchType,
}

/// An invalid flag or argument. Commands that have an error type of their own keep theirs in it.
#[derive(Debug, Error)]
pub(super) enum ArgumentError {
    #[error("Too many arguments (expected {expected}, got {got})")]
    TooMany { expected: usize, got: usize },
    #[error(
        "{flag} follows the argument {argument:?} and would be ignored: consul {command} takes no arguments, \
         and a boolean flag takes its value as -flag=false"
    )]
    FlagAfterArgument { flag: String, argument: String, command: &'static str },
    #[error("The argument {0:?} would be ignored: a boolean flag takes its value as -flag=false")]
    DetachedValue(String),
    #[error("invalid value {value:?} for flag -{flag}: write it as key=value")]
    NotAPair { flag: &'static str, value: String },
    #[error("-{flag} must not be negative, but is {}", uwasa_core::duration::format(*nanos))]
    NegativeDuration { flag: &'static str, nanos: i64 },
    #[error("Failed to compile {flag} filter regexp: {reason}")]
    Filter { flag: &'static str, reason: String },
    #[error("Cannot provide tag filter without service filter.")]
    TagWithoutService,
    #[error("Failed to compile status regexp: {reason}")]
    StatusFilter { reason: String },
    #[error("Only one of -enable or -disable may be provided")]
    EnableAndDisable,
    #[error("Reason may only be provided with -enable")]
    ReasonWithoutEnable,
    #[error("Service requires either -enable or -disable")]
    ServiceWithoutAction,
    #[error("Must specify at least one config file or directory")]
    NoConfig,
    #[error("Only a single action is allowed")]
    SeveralKeyringActions,
    #[error("-local-only is for -list and -list-primary: a key changes in all pools")]
    LocalOnly,
    #[error("Error parsing relay factor: Relay factor must be in range: [0, 5]")]
    RelayFactor,
    #[error("Error found unexpected args: [{}]", .0.join(" "))]
    Unexpected(Vec<String>),
    #[error("Node names must be specified as <node name>.<datacenter> with -wan")]
    WanNodeName,
    #[error("-format={0} is not supported: use text or json")]
    WhyFormat(String),
    #[error("That agent is older than 0.3.0, and knows no -at: leave it out")]
    WhyAt,
    #[error("-ignore cannot be {given:?}: use one of {known}")]
    FindingCode { given: String, known: String },
    #[error("-format cannot be {0:?}: use pretty or json")]
    VersionFormat(String),
    #[error("-sort cannot be {0:?}: use requests, bytes, blocking or refused")]
    TopSort(String),
    #[error("-limit cannot be {0}: use 1 or more")]
    TopLimit(i64),
    #[error("-interval cannot be {0}: use 100ms or more, or leave it out to print once")]
    TopInterval(String),
    #[error("Missing DATA_DIR argument: the data directory of a server")]
    NoDataDir,
    #[error("Error removing peer: an address or id is required for the peer to remove")]
    NoPeer,
    #[error("Error removing peer: cannot give both an address and id")]
    PeerAddressAndId,
    #[error("Failed to parse passingonly flag: strconv.ParseBool: parsing \"{0}\": invalid syntax")]
    PassingOnly(String),
    #[error("configtest was replaced by: consul validate FILE…")]
    Configtest,
}

/// The context of most failed reads.
pub(super) const QUERYING: &str = "Error querying Consul agent";

/// Turns a failed request into [`CliError::Request`].
pub(super) trait Context<T> {
    fn context(self, context: &'static str) -> Result<T, CliError>;
}

impl<T> Context<T> for Result<T, ApiError> {
    fn context(self, context: &'static str) -> Result<T, CliError> {
        self.map_err(|error| CliError::Request { context, error })
    }
}
