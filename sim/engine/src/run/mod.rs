//! Connects the engine to its listeners, and runs seeds in parallel.

pub mod judge;
pub mod memory;
pub mod monitor;
pub mod plugin;
pub mod real;
pub mod runner;
mod seed;

pub use seed::{Options, Simulation, run};

pub use crate::results::Run;
