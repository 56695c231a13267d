//! Measures and objectives in words.

use uwasa_sim_base::{limit_text, percent};

use super::{Measure, Objective, Scale};
use crate::named;

impl Measure {
    /// Of a latency, the kind of its requests in the names of figures: `write`, `dns`.
    pub fn request(self) -> Option<&'static str> {
        self.key().strip_suffix("_latency")
    }

    /// The label of its figure.
    pub const fn label(self) -> &'static str {
        match self {
            Self::WritesUnavailable => "writes were unavailable",
            Self::LocksLost => "locks lost by their holder",
            Self::LockHandover => "until a lost lock was acquired again",
            Self::DnsDead => "DNS gave a dead instance",
            Self::DnsUnreachable => "DNS gave an unreachable instance",
            Self::DnsWithheld => "DNS withheld a healthy instance",
            Self::DnsFailed => "DNS lookups failed",
            Self::HttpDead => "HTTP gave a dead instance",
            Self::HttpUnreachable => "HTTP gave an unreachable instance",
            Self::HttpWithheld => "HTTP withheld a healthy instance",
            Self::HttpFailed => "HTTP lookups failed",
            Self::ReadsUnavailable => "reads were unavailable",
            Self::WatchesUnavailable => "watches failed or lagged",
            Self::FewestInstances => "fewest instances that a watcher saw",
            Self::ClientsAffected => "clients affected",
            Self::RequestsFailed => "requests that failed",
            Self::WriteLatency => "writes",
            Self::ReadLatency => "reads",
            Self::WatchLatency => "watch updates",
            Self::DnsLatency => "DNS lookups",
            Self::HttpLatency => "HTTP lookups",
        }
    }

    /// The rows of a table of zones. Latencies and failures have the table of requests.
    pub fn headlines() -> impl Iterator<Item = Self> {
        Self::ALL
            .iter()
            .copied()
            .filter(|it| it.scale() != Scale::Latency && *it != Self::RequestsFailed)
    }
}

impl Objective {
    /// `writes in zone b are unavailable for at most 5 s`.
    pub fn words(&self) -> String {
        let bound = |value: u64| {
            if self.measure.is_count() {
                value.to_string()
            } else if self.measure.scale() == Scale::Share {
                format!("{} %", value as f64 / 1e4)
            } else {
                limit_text(value)
            }
        };
        let bounds = match (self.at_least.map(bound), self.at_most.map(bound)) {
            (Some(low), Some(high)) if low == high => format!("exactly {low}"),
            (Some(low), Some(high)) => format!("{low} to {high}"),
            (Some(low), None) => format!("at least {low}"),
            (None, high) => format!("at most {}", high.unwrap_or_default()),
        };
        let zone = self.zone.as_deref().map(in_zone).unwrap_or_default();
        let subject = |kind: &str| {
            self.subject
                .as_ref()
                .map_or(format!("any {kind}"), |it| format!("{kind} \"{}\"", named(it)))
        };
        let via = if Measure::of_lookups(true).contains(&self.measure) { "DNS" } else { "HTTP" };
        let answers =
            |does: &str| format!("{via}{zone} {does} of {} for {bounds}", subject("service"));
        match self.measure {
            Measure::WritesUnavailable => {
                format!("the longest wait of a client{zone} for a write is {bounds}")
            }
            Measure::LocksLost => {
                format!("losses of {} by holders{zone}: {bounds}", subject("lock"))
            }
            Measure::LockHandover => {
                format!("{} that is lost{zone} is acquired again after {bounds}", subject("lock"))
            }
            Measure::DnsDead | Measure::HttpDead => answers("gives a dead instance"),
            Measure::DnsUnreachable | Measure::HttpUnreachable => {
                answers("gives an unreachable instance")
            }
            Measure::DnsWithheld | Measure::HttpWithheld => answers("withholds a healthy instance"),
            Measure::DnsFailed | Measure::HttpFailed => answers("fails lookups"),
            Measure::ReadsUnavailable => format!("reads{zone} are unavailable for {bounds}"),
            Measure::WatchesUnavailable => format!("watches{zone} fail or lag for {bounds}"),
            Measure::FewestInstances => format!(
                "fewest instances of {} that a watcher{zone} sees: {bounds}",
                subject("service")
            ),
            Measure::ClientsAffected => format!("{bounds} of the clients{zone} are affected"),
            Measure::RequestsFailed => format!("{bounds} of the requests{zone} fail"),
            Measure::WriteLatency
            | Measure::ReadLatency
            | Measure::WatchLatency
            | Measure::DnsLatency
            | Measure::HttpLatency => {
                let (quantile, kind) = (percent(self.quantile_ppm), self.measure.label());
                format!("the {quantile} quantile of the latency of {kind}{zone} is {bounds}")
            }
        }
    }
}

/// ` in zone a`, or nothing in a scenario without regions.
pub fn in_zone(name: &str) -> String {
    if name == NO_REGION { String::new() } else { format!(" in zone {}", named(name)) }
}

/// The name of the only region of a scenario that defines none.
pub const NO_REGION: &str = "default";
