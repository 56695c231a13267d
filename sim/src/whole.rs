//! The whole simulator: the commands with the servers plugged in.

use uwasa_sim_commands::program::Program;
use uwasa_sim_library::LIBRARY;
use uwasa_sim_servers::{AgentFiles, ServerPlugin};

pub(crate) const COMMIT: &str = uwasa_commit::commit!();

pub(crate) static WHOLE: Program = Program {
    commit: COMMIT,
    library: &LIBRARY,
    plugin: Some(&ServerPlugin),
    translator: Some(&AgentFiles),
};
