//! `/v1/operator/autopilot/configuration`.

use std::time::Duration;

use super::body::unsupported;
use super::{Ask, Outcome, Response};
use crate::api::{Mutation, Operator};
use crate::entry::AutopilotConfig;
use crate::fields::Fields;

pub(super) fn configuration(ask: &mut Ask<'_>) -> Outcome {
    if ask.method == "GET" {
        return ask.operator(Operator::Autopilot);
    }
    let wrong =
        |text| Response::text(400, format!("Error parsing cas value: {text:?} is no index"));
    let expected =
        ask.params.get("cas").map(|text| text.parse().map_err(|_| wrong(text))).transpose()?;
    ask.write(Mutation::SetAutopilot(ask.fields(true, read)?, expected))
}

/// A field that is absent gets its default.
fn read(fields: &mut Fields) -> AutopilotConfig {
    let mut config = AutopilotConfig::default();
    for name in ["RedundancyZoneTag", "DisableUpgradeMigration", "UpgradeVersionTag"] {
        unsupported(
            fields,
            name,
            "there are no redundancy zones or upgrade migrations; leave it out",
        );
    }
    for name in ["create_index", "modify_index"] {
        fields.take(name);
    }
    let mut duration = |name: &str| {
        let nanos = u64::try_from(fields.duration(name)?);
        nanos
            .inspect_err(|_| fields.wrong(name, "must not be negative"))
            .ok()
            .map(Duration::from_nanos)
    };
    config.last_contact_threshold =
        duration("LastContactThreshold").unwrap_or(config.last_contact_threshold);
    config.server_stabilization_time =
        duration("ServerStabilizationTime").unwrap_or(config.server_stabilization_time);
    config.cleanup_dead_servers =
        fields.boolean("CleanupDeadServers").unwrap_or(config.cleanup_dead_servers);
    config.max_trailing_logs =
        fields.natural("MaxTrailingLogs").unwrap_or(config.max_trailing_logs);
    config.min_quorum = fields.natural("MinQuorum").unwrap_or(config.min_quorum);
    config
}
