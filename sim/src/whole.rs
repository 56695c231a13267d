//! The whole simulator: the commands with the servers plugged in.

use uwasa_sim_commands::program::Program;
use uwasa_sim_library::LIBRARY;
use uwasa_sim_real::Runner;
use uwasa_sim_servers::{AgentFiles, ServerPlugin};

#[cfg(not(feature = "mutants"))]
pub(crate) const COMMIT: &str = uwasa_commit::commit!();
/// The released `capsule::COMMIT` keeps the commit in this library. Its tests are not to be rebuilt after every commit.
#[cfg(feature = "mutants")]
pub(crate) const COMMIT: &str = match option_env!("UWASA_COMMIT") {
    Some(commit) => commit,
    None => "unknown",
};

pub(crate) static WHOLE: Program = Program {
    commit: COMMIT,
    library: &LIBRARY,
    plugin: Some(&ServerPlugin),
    translator: Some(&AgentFiles),
    real: Some(&Runner(&ServerPlugin)),
};
