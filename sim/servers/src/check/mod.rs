//! The invariants of servers, checked during a run.

#![allow(clippy::wildcard_enum_match_arm, reason = "a checker picks the facts that it wants")]

mod acl;
mod api;
mod invariants;
pub(super) mod server;
pub(super) mod wan;
