//! The released API: former paths, entry points and types, as adapters over today's. No other module uses it.

#![allow(clippy::disallowed_methods, reason = "adapters parse a scenario's text again")]
#![allow(missing_docs, reason = "hidden from the API documentation")]

pub(crate) mod check;
pub mod compare;
pub mod expect;
pub mod fact;
pub mod history;
pub mod metrics;
pub mod oracle;
pub mod outcome;
pub(crate) mod report;
pub mod runner;
pub(crate) mod scenario;
pub mod swarm;
pub mod sweep;
pub mod tune;
pub mod world;

pub mod analytic {
    pub use crate::results::analytic::*;
}

pub mod capsule {
    pub use crate::search::capsule::*;
}

pub mod digest {
    pub use crate::engine::digest::*;
}

pub mod net {
    pub use crate::engine::net::{EngineEvent as Happening, *};
}

pub mod papers {
    pub use crate::study::papers::*;
}

pub mod shrink {
    pub use crate::search::shrink::*;
}

pub mod why {
    pub use crate::report::why::*;
}

pub use crate::base::{folder, input};
pub use crate::engine::net::{echo, hazards, queue, streams, topology};
pub use crate::engine::world::disk;
