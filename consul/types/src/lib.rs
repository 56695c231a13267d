//! The plain types of `uwasa-consul-core` that the simulator's scenarios, facts and results name.
//!
//! They lie below the catalog, so that a simulation without servers need not compile it. Use them by their paths there.

mod acl;
mod autopilot;
mod election;
mod item;
mod join;
mod mutant;
mod session;

pub use acl::{DefaultPolicy, DownPolicy};
pub use autopilot::AutopilotConfig;
pub use election::{Ballot, LogId, Vote};
pub use item::Item;
pub use join::{Contact, JoinSchedule, JoinStatus, PoolJoins};
pub use mutant::Mutant;
pub use session::SessionEnd;
