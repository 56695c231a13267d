//! The autopilot configuration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// When autopilot promotes and removes servers, and when it calls them healthy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct AutopilotConfig {
    /// Failed voters are removed once others have replaced them.
    pub cleanup_dead_servers: bool,
    /// A server that was silent for longer is unhealthy. Two election timeouts are always allowed.
    pub last_contact_threshold: Duration,
    /// Most committed entries that a healthy server may lack.
    pub max_trailing_logs: u64,
    /// No failed voter is removed if fewer than this would remain.
    pub min_quorum: u64,
    /// How long a new server must be in contact before it votes.
    pub server_stabilization_time: Duration,
}

impl Default for AutopilotConfig {
    fn default() -> Self {
        Self {
            cleanup_dead_servers: true,
            last_contact_threshold: Duration::from_millis(200),
            max_trailing_logs: 250,
            min_quorum: 0,
            server_stabilization_time: Duration::from_secs(10),
        }
    }
}
