//! The words for what a run measured, which verdicts, the terminal, the report and `sim why` share.

use uwasa_core::collections::Order as _;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_base::trimmed;
use uwasa_sim_scenario::{Measure, Scale, named, short};

use super::metrics::impact::{HolderStop, LostLock, SessionCause};
use super::statistic::Sample;

/// A figure with its unit, or `never`.
#[must_use]
pub fn figure(value: Option<f64>, decimals: usize, unit: &str) -> String {
    value.map_or_else(|| "never".into(), |value| format!("{value:.decimals$}{unit}"))
}

/// The word that scenario files and reports use for a member state.
#[must_use]
pub const fn state_word(state: Option<MemberState>) -> &'static str {
    match state {
        Some(MemberState::Alive) => "alive",
        Some(MemberState::Suspect) => "suspect",
        Some(MemberState::Dead) => "failed",
        Some(MemberState::Left) => "left",
        None => "unknown",
    }
}

/// The word that scenario files and reports use for a status.
#[must_use]
pub const fn status_word(status: Option<MemberStatus>) -> &'static str {
    match status {
        Some(status) => status.as_str(),
        None => "gone",
    }
}

/// `4.2 ms`, `310 ms` or `1.25 s`.
pub fn latency(seconds: f64) -> String {
    match seconds {
        ..0.1 => format!("{:.1} ms", 1e3 * seconds),
        0.1..1.0 => format!("{:.0} ms", 1e3 * seconds),
        _ => format!("{seconds:.2} s"),
    }
}

/// `61.2 s`, `≥ 61.2 s`, `4.2 ms`, `2`, `2 of 5`, `0.3 %` or `no data`. `clients` is the number of clients that can be affected.
pub fn of_clients(measure: Measure, sample: Sample, clients: f64) -> String {
    let Some(value) = sample.value() else { return "no data".into() };
    match measure.scale() {
        Scale::Count => value.to_string(),
        Scale::Share if measure == Measure::ClientsAffected => {
            format!("{:.0} of {clients}", value * clients)
        }
        Scale::Share => format!("{} %", trimmed(100.0 * value, 4)),
        Scale::Latency => latency(value),
        Scale::Outage if matches!(sample, Sample::AtLeast(_)) => format!("≥ {}", span(value)),
        Scale::Outage => span(value),
    }
}

/// A length of time in microseconds, with at least two significant digits from 10 ms on.
pub fn length(micros: u64) -> String {
    span(micros as f64 / 1e6)
}

fn span(seconds: f64) -> String {
    let decimals = match seconds {
        0.0 => 0,
        ..0.1 => 3,
        0.1..10.0 => 2,
        _ => 1,
    };
    format!("{seconds:.decimals$} s")
}

impl HolderStop {
    /// Why the holder stopped, with the holder as "it".
    pub fn words(&self) -> String {
        match self {
            Self::HostOff => "its host went down".into(),
            Self::NoAgent => "its agent exited".into(),
            Self::NotRenewed => "it could not renew its session for a whole TTL".into(),
            Self::MonitorFailed(error) => {
                format!("its watch on the key failed ({})", short(error, 60))
            }
            Self::Revoked => "it saw that the lock was gone".into(),
            Self::Finished => "it finished, unaware of the loss".into(),
        }
    }
}

impl SessionCause {
    /// Why the session ended.
    pub fn words(&self) -> String {
        match self {
            Self::Destroyed => "its client destroyed it".into(),
            Self::Expired => "its TTL expired".into(),
            Self::NodeGone => "its node was deregistered".into(),
            Self::CheckRemoved(check) => format!("{} was deregistered", named(check)),
            Self::CheckCritical(check) => format!("{} became critical", named(check)),
        }
    }
}

impl LostLock {
    /// Why it was lost: what happened to the holder and to its session, in order of time.
    pub fn why(&self) -> String {
        let stopped = self.stopped.as_ref().map(|(at, stop)| (*at, stop.words()));
        let ended = self.session_ended.as_ref();
        let ended =
            ended.map(|(at, cause)| (*at, format!("its session ended because {}", cause.words())));
        let mut steps: Vec<(u64, String)> = ended.into_iter().chain(stopped).collect();
        steps.order_by_key(|(at, _)| *at);
        if steps.first().is_none_or(|(at, _)| *at > self.at) {
            steps.insert(0, (self.at, "the servers freed the key".into()));
        }
        let step = |(at, text): (u64, String)| match at - self.at {
            0 => text,
            later => format!("{} later {text}", length(later)),
        };
        let mut text = steps.into_iter().map(step).collect::<Vec<_>>().join("; ");
        if self.stopped.is_none() {
            text.push_str("; it still worked when the run ended");
        }
        text
    }

    /// Who lost it when, and who got it next. `host` describes a host.
    pub fn movement(&self, host: impl Fn(u32) -> String) -> String {
        let next = self.next.map_or("nobody acquired it again".to_owned(), |(_, next)| {
            format!("{} acquired it {} later", host(next), length(self.handover))
        });
        format!(
            "{} lost \"{}\" at {}, and {next}",
            host(self.host),
            named(&self.key),
            length(self.at)
        )
    }
}
