//! The integration tests of the agent, in one executable.
//!
//! Tests here run in parallel in one process. Two executables stay apart: `transcripts` has its own harness, and
//! `attacks` raises process limits and needs the whole machine.

mod accidents;
mod agent_swarm;
mod client;
#[path = "../transcripts/data.rs"]
mod data;
mod discover;
mod frame;
mod handlers;
mod mixed;
mod service;
mod startup;
mod telemetry;
mod walkthroughs;
mod world;
