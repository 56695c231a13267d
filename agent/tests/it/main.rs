//! The integration tests of the agent, in one executable.
//!
//! Tests here run in parallel in one process. Two executables stay apart: `transcripts` has its own harness, and
//! `attacks` raises process limits and needs the whole machine.

#[cfg(target_os = "linux")]
mod accidents;
#[cfg(target_os = "linux")]
mod agent_swarm;
#[cfg(target_os = "linux")]
mod client;
#[cfg(target_os = "linux")]
#[path = "../transcripts/data.rs"]
mod data;
#[cfg(target_os = "linux")]
mod discover;
#[cfg(target_os = "linux")]
mod frame;
#[cfg(target_os = "linux")]
mod handlers;
#[cfg(target_os = "linux")]
mod hints;
#[cfg(target_os = "linux")]
mod misread;
#[cfg(target_os = "linux")]
mod mixed;
mod portable;
#[cfg(target_os = "linux")]
mod service;
#[cfg(target_os = "linux")]
mod startup;
#[cfg(target_os = "linux")]
mod telemetry;
#[cfg(target_os = "linux")]
mod walkthroughs;
#[cfg(target_os = "linux")]
mod world;

#[cfg(not(target_os = "linux"))]
#[test]
#[ignore = "needs Linux: many loopback addresses, /proc and namespaces"]
fn all_modules_but_portable() {}
