//! What verifies Uwasa itself, and not a user's cluster. Only the whole `sim` links this crate. Its README.md has an overview.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

mod audit;
pub mod cli;
pub mod generate;
mod overlay;
pub mod papers;
