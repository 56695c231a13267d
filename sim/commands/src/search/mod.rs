//! The search for bugs: random scenarios, shrinking, and capsules that reproduce a failure.

pub mod capsule;
pub mod shrink;
pub mod swarm;
