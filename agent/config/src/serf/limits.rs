//! Deprecated keys, and the limits of durations.

use uwasa_core::config::settings::RETIRED;

use super::{Config, SECOND};
use crate::go::duration;

/// Longest age of members that the core keeps, in nanoseconds: 30 days.
const AGE_MAX: i64 = 30 * 24 * 3_600 * SECOND;

/// Carries out what old keys mean, and keeps numbers within their limits; gives the warnings about it.
pub fn settle(config: &mut Config) -> Vec<String> {
    let mut warnings = Vec::new();
    if !config.role.is_empty() {
        warnings.push("Deprecation warning: 'Role' has been replaced with 'Tags'".to_owned());
        config.tags.insert("role".into(), config.role.clone());
    }
    for (name, value) in [
        ("RetryInterval", &mut config.retry_interval),
        ("BroadcastTimeout", &mut config.broadcast_timeout),
    ] {
        if *value < SECOND {
            *value = SECOND;
            warnings.push(format!("Warning: '{name}' is too low. Setting to 1s"));
        }
    }
    for name in RETIRED {
        if config.gossip.remove(name).is_some() {
            warnings.push(format!("Warning: 'gossip.{name}' is retired and ignored: leave it out"));
        }
    }
    if config.rejoin_after_leave && config.snapshot_path.is_empty() {
        warnings.push("Warning: 'RejoinAfterLeave' enabled without snapshot file".into());
    }
    for (name, value) in [
        ("BroadcastTimeout", &mut config.broadcast_timeout),
        ("ReconnectInterval", &mut config.reconnect_interval),
        ("ReconnectTimeout", &mut config.reconnect_timeout),
        ("TombstoneTimeout", &mut config.tombstone_timeout),
    ] {
        if *value > AGE_MAX {
            *value = AGE_MAX;
            let limit = duration::format(AGE_MAX);
            warnings.push(format!("Warning: '{name}' is too high. Setting to {limit}"));
        }
    }
    warnings
}
