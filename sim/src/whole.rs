//! The whole simulator: the commands with the servers and the model of gossip plugged in.

use uwasa_sim_commands::program::Program;
use uwasa_sim_library::LIBRARY;
use uwasa_sim_model::WithModel;
use uwasa_sim_real::Runner;
use uwasa_sim_servers::{AgentFiles, ServerPlugin};

cfg_select! {
    // Tests are built with `mutants`. They do without the commit, so that they are not rebuilt after each one.
    feature = "mutants" => {
        // Cargo would report the dependency as unused.
        use uwasa_commit as _;

        const COMMIT: &str = match option_env!("UWASA_COMMIT") {
            Some(commit) => commit,
            None => "unknown",
        };
    }
    _ => {
        const COMMIT: &str = uwasa_commit::commit!();
    }
}

pub(crate) static WHOLE: Program = Program {
    commit: COMMIT,
    library: &LIBRARY,
    plugin: Some(&ServerPlugin),
    with_model: Some(&WithModel(&ServerPlugin)),
    translator: Some(&AgentFiles),
    real: Some(&Runner(&ServerPlugin)),
};
