//! `servers.allow`, `servers.history` and `servers.autopilot`.

use std::time::Duration;

use uwasa_consul_types::AutopilotConfig;

use super::read::SERVERS_MAX;
use crate::Nanos;
use crate::field::Field;
use crate::problem::Problems;

/// Damage that a scenario declares, because its operator causes it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Damage {
    /// A new cluster lacks writes that the last one has committed.
    DataLoss,
    /// Servers of two clusters run at once.
    SplitBrain,
}

pub(super) fn allowed(field: &Field<'_>, problems: &mut Problems<'_>) -> Vec<Damage> {
    let words = [("data_loss", Damage::DataLoss), ("split_brain", Damage::SplitBrain)];
    let list = field.list("a list such as [\"data_loss\"]", problems).unwrap_or_default();
    list.iter().filter_map(|it| it.word(&words, problems)).collect()
}

/// The retention, and the most bytes.
pub(super) fn history(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<(Nanos, u64)> {
    let mut table = field.table("a table such as { retention = \"30s\" }", problems)?;
    let time = table.required("retention", "retention = \"30s\"", problems);
    let time = time.and_then(|it| it.positive(problems));
    let bytes = table.field("max_size").and_then(|it| it.size(problems));
    table.finish(&[], problems);
    Some((time?, bytes.unwrap_or(1 << 30)))
}

pub(super) fn autopilot(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<AutopilotConfig> {
    let mut table = field.table("a table such as { min_quorum = 3 }", problems)?;
    let mut config = AutopilotConfig::default();
    if let Some(on) = table.field("cleanup_dead_servers").and_then(|it| it.boolean(problems)) {
        config.cleanup_dead_servers = on;
    }
    let mut number = |key, high| table.field(key)?.integer(0, high, problems);
    config.min_quorum = number("min_quorum", SERVERS_MAX).unwrap_or(config.min_quorum);
    config.max_trailing_logs =
        number("max_trailing_logs", u32::MAX.into()).unwrap_or(config.max_trailing_logs);
    for (key, time) in [
        ("server_stabilization_time", &mut config.server_stabilization_time),
        ("last_contact_threshold", &mut config.last_contact_threshold),
    ] {
        *time = table
            .field(key)
            .and_then(|it| it.duration(problems))
            .map_or(*time, Duration::from_nanos);
    }
    table.finish(&[], problems);
    Some(config)
}
