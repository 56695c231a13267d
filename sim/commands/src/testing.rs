//! What tests hand to the commands.

use uwasa_sim_library::LIBRARY;
use uwasa_sim_servers::{AgentFiles, ServerPlugin};

use crate::program::Program;

pub(crate) static PROGRAM: Program = Program {
    commit: "unknown",
    library: &LIBRARY,
    plugin: Some(&ServerPlugin),
    with_model: None,
    translator: Some(&AgentFiles),
    real: None,
};
