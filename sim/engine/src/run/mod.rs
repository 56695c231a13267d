//! Connects the engine to its listeners, and runs seeds in parallel.

pub(crate) mod memory;
pub(crate) mod monitor;
pub(crate) mod plugin;
pub(crate) mod runner;
mod seed;

pub use seed::{Options, Simulation, run};

pub use crate::results::Run;
