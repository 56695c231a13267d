//! Connects the engine to its listeners, and runs seeds in parallel.

pub(crate) mod runner;
