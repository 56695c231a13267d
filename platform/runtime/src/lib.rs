//! The part of the platform layer that only the agents need. It is internal, and may change in any release.

pub mod container;
pub mod errors;
pub mod files;
pub mod host;
pub mod interfaces;
pub mod limits;
pub mod local;
pub mod net;
pub mod process;
pub mod resolver;
pub mod service;
pub mod signal;
pub mod stdout;
pub mod udp;
pub mod usage;
pub mod zone;
