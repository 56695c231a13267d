//! The released API: former paths, entry points and types, as adapters over today's. No other module uses it.

#![allow(clippy::disallowed_methods, reason = "adapters parse a scenario's text again")]
#![allow(missing_docs, reason = "hidden from the API documentation")]

pub mod capsule;
pub(crate) mod check;
pub mod compare;
pub mod expect;
pub mod fact;
pub mod history;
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
    pub use uwasa_sim_engine::results::analytic::{
        DetectionFloor, RandomPhase, SerfCurve, expected_misses, push_pull_period, transmit_limit,
    };
}

pub mod digest {
    pub use uwasa_sim_engine::digest::Digest;
}

pub mod engine {
    pub use uwasa_sim_engine::net;
}

pub mod net {
    pub use uwasa_sim_engine::net::{
        Backlog, EngineEvent as Happening, EngineEvent, Fabric, Fate, LOOPBACK_DELAY, Packet,
        Packets, Posted, Power, Presence, Sending, Uplinks, Waiting, draw_delay, draw_fate,
        draw_latency, echo, hazards, queue, streams, topology,
    };
}

pub mod why {
    pub use uwasa_sim_report::why::{Answer, Change, Line, Why, leaders, seconds, word};
}

pub use uwasa_sim_base::{folder, input};
pub use uwasa_sim_engine::net::{echo, hazards, queue, streams, topology};
pub use uwasa_sim_engine::world::disk;
