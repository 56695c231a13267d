//! The rules for values that hold on every machine.

use uwasa_consul_core::local::{ServiceSpec, check_meta};

use super::RawConfig;
use super::declare::key;
use super::error::ValueError;
use uwasa_agent_config::go::base64;

/// Checks the ranges of numbers and durations, and the mode of the rate limits.
pub fn numbers(raw: &RawConfig) -> Result<(), ValueError> {
    if let Some(multiplier) = raw.numbers.get(key!("performance.raft_multiplier"))
        && !(1..=10).contains(multiplier)
    {
        return Err(ValueError::RaftMultiplier(*multiplier));
    }
    let mode = raw.text(key!("limits.request_limits.mode"));
    if !["", "disabled", "permissive", "enforcing"].contains(&mode) {
        return Err(ValueError::RequestLimitsMode(mode.to_owned()));
    }
    // For these a negative value means off, none or unlimited.
    let is_signed = |name: &str| {
        name.starts_with("ports.")
            || [
                key!("log_rotate_max_files"),
                key!("limits.rpc_rate"),
                key!("limits.request_limits.read_rate"),
                key!("limits.request_limits.write_rate"),
                key!("telemetry.prometheus_retention_time"),
            ]
            .contains(&name)
    };
    for (&name, &number) in &raw.numbers {
        if number < 0 && !is_signed(name) {
            return Err(ValueError::Negative { key: name, value: number });
        }
        let is_32_bit = name.starts_with("gossip_") || name.starts_with("dns_config.soa.");
        if is_32_bit && u32::try_from(number).is_err() {
            return Err(ValueError::TooLarge { key: name, value: number });
        }
    }
    match raw.durations.iter().find(|(name, nanos)| **nanos < 0 && !is_signed(name)) {
        Some((key, _)) => Err(ValueError::NegativeDuration { key }),
        None => Ok(()),
    }
}

/// Checks `encrypt`.
pub fn gossip_key(raw: &RawConfig) -> Result<(), ValueError> {
    let key = raw.text(key!("encrypt"));
    if !key.is_empty() {
        let bytes =
            base64::decode(key).map_err(|reason| ValueError::GossipKeyEncoding { reason })?;
        if ![16, 24, 32].contains(&bytes.len()) {
            return Err(ValueError::GossipKeyLength(bytes.len()));
        }
    }
    Ok(())
}

/// Checks the metadata and weights of services. Other problems are reported when the agent starts.
pub fn services(raw: &RawConfig) -> Result<(), ValueError> {
    for (index, ServiceSpec { service, .. }) in raw.services.iter().enumerate() {
        check_meta(&service.meta).map_err(|reason| ValueError::ServiceMeta {
            index,
            service: service.name.clone(),
            reason,
        })?;
        let weights = service.weights;
        for (status, weight, minimum) in
            [("Passing", weights.passing, 1), ("Warning", weights.warning, 0)]
        {
            if !(minimum..=65_535).contains(&weight) {
                return Err(ValueError::Weight {
                    index,
                    service: service.name.clone(),
                    status,
                    minimum,
                });
            }
        }
    }
    Ok(())
}
