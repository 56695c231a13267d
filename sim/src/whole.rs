//! The whole simulator: the commands with the servers plugged in.

use crate::program::Program;
use crate::scenario::Library;
use crate::servers::{AgentFiles, ServerPlugin};

static LIBRARY: Library = include!(concat!(env!("OUT_DIR"), "/library.rs"));

pub(crate) const COMMIT: &str = uwasa_commit::commit!();

pub(crate) static WHOLE: Program = Program {
    commit: COMMIT,
    library: &LIBRARY,
    plugin: Some(&ServerPlugin),
    translator: Some(&AgentFiles),
};
