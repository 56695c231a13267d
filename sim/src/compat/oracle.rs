//! The released module `oracle`.

pub use uwasa_sim_engine::check::oracle::{
    Asked, ByteSeries, Coordinates, Curve, Events, Gone, Matrix, NodeSet, Oracle, Queries, Reach,
    Sent, Sighting, Within,
};
pub use uwasa_sim_engine::results::failover::Outages;
