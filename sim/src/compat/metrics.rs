//! The released module `metrics`.

pub use uwasa_sim_engine::results::metrics::{
    Aftermath, ClusterSize, ConvergencePoint, CoordinateErrors, CoordinateSample, Departure,
    EventSpread, FalseFailure, Invariant, QuerySpread, Replies, Route, SeedResult, Standing,
    Totals, Verdict, Violation, Writes, impact, servers,
};
