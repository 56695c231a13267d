//! The released API: former paths, entry points and types, as adapters over today's. No other module uses it.

#![allow(clippy::disallowed_methods, reason = "adapters parse a scenario's text again")]
#![allow(missing_docs, reason = "hidden from the API documentation")]

pub mod capsule;
pub(crate) mod check;
pub mod compare;
pub mod expect;
pub mod fact;
pub mod history;
mod methods;
pub mod metrics;
pub mod oracle;
pub mod outcome;
pub mod papers;
pub mod play;
pub(crate) mod report;
pub mod run;
pub mod runner;
pub(crate) mod scenario;
pub mod shrink;
pub mod swarm;
pub mod sweep;
pub mod tune;
pub mod world;

pub mod analytic {
    pub use crate::results::analytic::*;
}

pub mod digest {
    pub use crate::engine::digest::*;
}

pub mod net {
    pub use crate::engine::net::{EngineEvent as Happening, *};
}

pub mod why {
    pub use crate::report::why::*;
}

pub use crate::base::{folder, input};
pub use crate::engine::net::{echo, hazards, queue, streams, topology};
pub use crate::engine::world::disk;
