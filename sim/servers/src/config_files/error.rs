//! Why configuration files cannot be simulated.

use std::path::PathBuf;

use thiserror::Error;
use uwasa_consul_config::consul::definitions::InvalidDefinition;
use uwasa_consul_config::consul::error::{ParseError, ValueError};
use uwasa_sim_base::input::InputError;

use super::sources::Sign;

/// Strings are the agents' own messages. None quotes a value that may be a secret.
#[derive(Debug, Error)]
pub(crate) enum ConfigError {
    #[error("{}: cannot be read: {error}", path.display())]
    Read { path: PathBuf, error: InputError },
    #[error("{}: has no .json or .hcl file: name the agent's configuration directory", .0.display())]
    EmptyDirectory(PathBuf),
    #[error("{}: is TOML, not an agent's JSON or HCL: name a scenario without --config-file", .0.display())]
    Toml(PathBuf),
    #[error("the files are for two different agents: {serf}, and {consul}; give the files of one")]
    TwoAgents { serf: Sign, consul: Sign },
    #[error(
        "{sign}, but a scenario with servers simulates consul: give the files of consul, or a scenario without servers"
    )]
    SerfWithServers { sign: Sign },
    #[error("{}: invalid serf configuration: {}", path.display(), problems.join("\n"))]
    SerfFile { path: PathBuf, problems: Vec<String> },
    #[error("{files}: invalid serf configuration: {}", problems.join("\n"))]
    SerfValues { files: String, problems: Vec<String> },
    #[error("{}: invalid consul configuration: {error}", path.display())]
    ConsulFile { path: PathBuf, error: Box<ParseError> },
    #[error("{files}: invalid consul configuration: {error}")]
    ConsulValue { files: String, error: Box<ValueError> },
    #[error("{files}: invalid consul configuration: {error}")]
    Definition { files: String, error: InvalidDefinition },
    #[error(
        "{files}: bootstrap_expect is {expect}, but the scenario has servers = {servers}, which would never bootstrap: \
         add --set servers={expect}"
    )]
    TooFewServers { files: String, expect: u64, servers: u64 },
}
