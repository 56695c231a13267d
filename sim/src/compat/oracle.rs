//! The released module `oracle`.

pub use crate::check::oracle::*;
pub use crate::results::failover::Outages;
