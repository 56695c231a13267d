//! The search for bugs: random scenarios, shrinking, and capsules that reproduce a failure.

pub(crate) mod capsule;
pub(crate) mod shrink;
pub(crate) mod swarm;
