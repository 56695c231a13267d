//! Renders and compresses large responses off the Tokio workers, and sends them under a byte budget, so that reads starve
//! neither Raft nor gossip. `uwasa_consul_core::egress` has the policy.

mod gzip;
mod paced;
mod pool;
mod recipient;

pub(crate) use gzip::compress;
pub(crate) use paced::{Paced, STALL_CHECK_INTERVAL, STALL_TIME, take_turn};
pub(crate) use pool::RenderPool;
pub(crate) use recipient::Recipient;
