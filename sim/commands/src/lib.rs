//! The commands of `sim`. A program hands them its servers, or none.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]
#![cfg_attr(
    target_arch = "wasm32",
    allow(dead_code, unused_imports, reason = "only the command line uses them")
)]

#[cfg(not(target_arch = "wasm32"))]
pub mod cli;
pub mod program;
pub mod study;
#[cfg(test)]
mod testing;
