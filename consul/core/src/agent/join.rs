//! When an agent tries to join a gossip pool.

pub use uwasa_consul_types::JoinSchedule;
pub use uwasa_consul_types::{Contact, JoinStatus, PoolJoins};
