//! The files of `scenarios/`. Only programs depend on this crate, so an edit of one rebuilds little.

use uwasa_sim_scenario::Library;

/// The built-in scenarios.
pub static LIBRARY: Library = include!(concat!(env!("OUT_DIR"), "/library.rs"));
