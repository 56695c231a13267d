//! When an agent tries to join a gossip pool.

pub use uwasa_server_types::JoinSchedule;
pub use uwasa_server_types::{Contact, JoinStatus, PoolJoins};
