//! Clusters of our agents and Serf's, whole programs over loopback: what one side does, the other must see, and each
//! command line must work with the other's agent.
//!
//! The peer is the `serf` on PATH, used as a black box. Without it every test here is skipped with one line, unless
//! `UWASA_REQUIRE_PEER=1` demands it. `UWASA_TRANSCRIPT_BIN` names another program to be tested in place of ours.

mod commands;
mod conflicts;
mod discovery;
mod events;
mod failures;
mod ipv6;
mod keys;
mod membership;
mod monitors;
mod queries;
mod rules;
mod serfclient;
mod snapshots;
