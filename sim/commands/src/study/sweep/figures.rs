//! The figures of a set of runs for people: their names and amounts, and which of them differ most between sets.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::count;
use uwasa_sim_engine::results::metric_table::{
    BY_DEGRADED, BY_HEALTHY, BYTE_RATE, FALSE_FAILED, FALSE_FAILURES, RECOVERY, Unit,
};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_report::expectations::brief;
use uwasa_sim_scenario::{Measure, NO_REGION, Scale, in_zone};

use super::goals::Goals;
use super::series::{
    BROKEN, DATAGRAM_RATE, FAILOVER, HELD, MEMBERS_SEEN, Name, Scope, Series, Subject, UNRESOLVED,
    is_more_better, pool_metrics,
};

/// A figure whose medians differ by less than this share does not count as varying.
const SPREAD_MIN: f64 = 0.1;

/// One figure over a set of runs.
#[derive(Clone)]
pub(crate) struct Figure {
    pub(crate) name: Name,
    pub(crate) unit: Unit,
    pub(crate) quantiles: Quantiles,
    /// Whether an outage had not ended when some run did.
    pub(crate) is_lower_bound: bool,
}

impl Figure {
    /// The series that measure something. Verdicts are goals, and the member count over time is no single figure.
    pub(crate) fn all(series: &[Series]) -> Vec<Self> {
        let is_figure = |it: &&Series| {
            let key = it.name.key.as_str();
            ![HELD, BROKEN, UNRESOLVED].contains(&key) && !key.starts_with(MEMBERS_SEEN)
        };
        let figure = |it: &Series| Self {
            name: it.name.clone(),
            unit: it.unit,
            quantiles: Quantiles::of(it.samples.iter().copied()),
            is_lower_bound: it.is_lower_bound,
        };
        series.iter().filter(is_figure).map(figure).collect()
    }

    pub(crate) fn find<'a>(all: &'a [Self], name: &Name) -> Option<&'a Self> {
        all.iter().find(|it| it.name == *name)
    }

    /// The median with its unit. It says so if some runs have no value although the median has one.
    pub(crate) fn median(&self) -> String {
        let Quantiles { median, never, seeds, .. } = self.quantiles;
        let sign = if self.is_lower_bound && median.is_some() { "≥ " } else { "" };
        let text = format!("{sign}{}", brief(median, self.unit));
        if never > 0 && median.is_some() {
            return format!("{text} ({} in {never} of {seeds})", brief(None, self.unit));
        }
        text
    }
}

impl Name {
    /// The name for a column: that of `table.csv`, without the zone of a scenario that has no regions.
    pub(crate) fn short(&self) -> String {
        match &self.subject {
            Subject::Zone(zone) if zone == NO_REGION => {
                Self { subject: Subject::Pool, ..self.clone() }.to_string()
            }
            _ if self.key == BYTE_RATE.key && self.scope == Scope::Run => "B/s per node".into(),
            Subject::Zone(_)
            | Subject::Pool
            | Subject::Event(_)
            | Subject::Query(_)
            | Subject::Crash
            | Subject::Leave
            | Subject::Route(_) => self.to_string(),
        }
    }

    /// What the figure measures, for a heading.
    pub(crate) fn title(&self) -> String {
        let key = self.key.as_str();
        let who = match key {
            "first" => Some("the first node"),
            "t50" => Some("half of the nodes"),
            "t95" => Some("95 % of the nodes"),
            "t99" => Some("99 % of the nodes"),
            "t100" => Some("all nodes"),
            _ => None,
        };
        let measure = Measure::ALL.iter().find(|it| it.key() == key);
        let title = match (&self.subject, who, measure) {
            (Subject::Event(name), Some(who), _) => {
                format!("time until event \"{name}\" reaches {who}")
            }
            (Subject::Crash, Some(who), _) => format!("time until a crash is known to {who}"),
            (Subject::Leave, Some(who), _) => format!("time until a leave is known to {who}"),
            (Subject::Zone(zone), _, Some(it)) if it.scale() == Scale::Latency => {
                format!("latency of {}{}, 99th percentile", it.label(), in_zone(zone))
            }
            (Subject::Zone(zone), _, Some(it)) => format!("{}{}", it.label(), in_zone(zone)),
            _ if key == DATAGRAM_RATE => "datagrams sent per node and second".into(),
            _ if key == FAILOVER => "time from the loss of a leader to the next write".into(),
            _ => match pool_metrics().into_iter().flatten().find(|it| it.key == key) {
                Some(metric) => metric.label.into(),
                None => return self.to_string(),
            },
        };
        match &self.scope {
            Scope::Run => capitalized(&title),
            Scope::Datacenter(name) => format!("{} (datacenter {name})", capitalized(&title)),
            Scope::Wan => format!("{} (WAN pool)", capitalized(&title)),
        }
    }

    pub(crate) fn is_more_better(&self) -> bool {
        is_more_better(&self.key)
    }

    /// Figures of one family tell the same story, such as the times until half and until all nodes know of a crash.
    fn family(&self) -> &str {
        let key = self.key.as_str();
        match &self.subject {
            Subject::Event(_) if key.starts_with('t') => "event",
            Subject::Event(_) => BYTE_RATE.key,
            Subject::Crash => "crash",
            Subject::Leave => "leave",
            Subject::Pool if key == DATAGRAM_RATE => BYTE_RATE.key,
            Subject::Pool if [FALSE_FAILED.key, BY_HEALTHY.key, BY_DEGRADED.key].contains(&key) => {
                FALSE_FAILURES.key
            }
            Subject::Pool | Subject::Query(_) | Subject::Zone(_) | Subject::Route(_) => key,
        }
    }

    /// Of figures that vary about equally, people ask first what clients saw, then for the time to recover, and then for
    /// the usual one of a family.
    fn weight(&self) -> f64 {
        match self.subject {
            Subject::Zone(_) if self.key == Measure::ClientsAffected.key() => 1.0,
            Subject::Zone(_) | Subject::Route(_) => 3.0,
            _ if self.key == RECOVERY.key => 2.0,
            _ if [FALSE_FAILURES.key, BYTE_RATE.key, FAILOVER, "t100"].contains(&&*self.key) => 1.5,
            Subject::Pool
            | Subject::Event(_)
            | Subject::Query(_)
            | Subject::Crash
            | Subject::Leave => 1.0,
        }
    }
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// The figures whose medians differ most between some sets of runs, one of each family, the most varying first. A figure
/// that only repeats that of an expectation is left out.
pub(crate) fn varying(sets: &[(&Goals, &[Figure])], most: usize) -> Vec<Name> {
    let mut names: Vec<&Name> = Vec::new();
    for it in sets.iter().flat_map(|(_, figures)| *figures) {
        names.extend((!names.contains(&&it.name)).then_some(&it.name));
    }
    let (mut scored, mut taken) = (Vec::new(), Vec::new());
    for name in names {
        let own = Vec::from_iter(sets.iter().filter_map(|(_, all)| Figure::find(all, name)));
        let spread = spread(&own);
        if spread < SPREAD_MIN {
            continue;
        }
        let repeats = |kind| {
            let expected = sets.iter().filter_map(|(goals, _)| Some(goals.get(kind)?.quantiles()));
            expected.eq(own.iter().map(|it| it.quantiles.clone()))
        };
        if sets[0].0.expectations().any(|it| repeats(it.kind)) {
            taken.push(name.family());
        }
        scored.push((spread * name.weight(), name));
    }
    scored.order_by(|a, b| b.0.total_cmp(&a.0));
    let mut chosen = Vec::new();
    for (_, name) in scored {
        if chosen.len() < most && !taken.contains(&name.family()) {
            taken.push(name.family());
            chosen.push(name.clone());
        }
    }
    chosen
}

/// From 0 to 1: how much the medians differ, relative to their size and to the differences between the seeds of one set.
fn spread(sets: &[&Figure]) -> f64 {
    let lacks = |it: &&Figure| it.quantiles.never > 0 || it.is_lower_bound;
    let is_never = |it: &&Figure| it.quantiles.median.is_none();
    if sets.iter().any(is_never) && !sets.iter().all(is_never) {
        return 1.0;
    }
    let medians = || sets.iter().filter_map(|it| it.quantiles.median);
    let (Some(least), Some(most)) = (medians().reduce(f64::min), medians().reduce(f64::max)) else {
        return 0.0;
    };
    // A difference of this size hardly matters, however small the values are.
    let trifle = match sets[0].unit {
        Unit::Latency => 0.001,
        Unit::Share => 0.01,
        Unit::Seconds | Unit::Duration => 0.1,
        Unit::Count | Unit::Mean | Unit::Percent | Unit::PerSecond | Unit::BytesPerSecond => 1.0,
    };
    let widths = sets.iter().filter_map(|it| Some(it.quantiles.p90? - it.quantiles.median?));
    let (range, noise) = (most - least, widths.sum::<f64>() / count(sets.len()));
    let spread = range / (most + trifle) * range / (range + noise).max(f64::MIN_POSITIVE);
    if sets.iter().any(lacks) && !sets.iter().all(lacks) { spread.max(0.5) } else { spread }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(subject: Subject, key: &str, unit: Unit, samples: &[Option<f64>]) -> Figure {
        let name = Name { scope: Scope::Run, subject, key: key.into() };
        Figure {
            name,
            unit,
            quantiles: Quantiles::of(samples.iter().copied()),
            is_lower_bound: false,
        }
    }

    #[test]
    fn one_figure_of_each_family_varies_and_noise_does_not() {
        let set = |crash: f64, noisy: f64| {
            [
                figure(Subject::Crash, "t50", Unit::Seconds, &[Some(crash)]),
                figure(Subject::Crash, "t100", Unit::Seconds, &[Some(crash + 1.0)]),
                figure(Subject::Pool, "flaps", Unit::Count, &[Some(noisy), Some(90.0)]),
                figure(Subject::Pool, "converged_at", Unit::Seconds, &[Some(2.0)]),
            ]
        };
        let (goals, a, b) = (Goals::default(), set(5.0, 4.0), set(20.0, 6.0));
        let names = varying(&[(&goals, &a), (&goals, &b)], 5);
        assert_eq!(Vec::from_iter(names.iter().map(Name::to_string)), ["crash.t100"]);
    }

    #[test]
    fn a_median_does_not_hide_the_runs_without_an_answer() {
        let samples = [Some(0.002), Some(0.003), None];
        let it = figure(Subject::Zone("a".into()), "write_latency", Unit::Latency, &samples);
        assert_eq!(it.median(), "3 ms (no data in 1 of 3)");
    }
}
