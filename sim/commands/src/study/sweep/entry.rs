//! How a row stores the figures of one event, query, departure, zone, route, kind of request or side of a split.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::values::Part;
use uwasa_sim_scenario::figures::{
    FIRST_SUSPICION, Kind, Metric, ROUTE_OUTAGE, ROUTE_REQUESTS, Subject, UNRESOLVED, of_kind,
};

#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// A departure has its host and `crash` or `leave` in place of a name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    node: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    kind: String,
    /// A zone lists the keys of its figures that are lower bounds or have no sample. A route has `true` if its outage did not end.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    unresolved: Value,
    #[serde(flatten)]
    figures: BTreeMap<String, Option<Number>>,
}

/// Only the times of zones and routes have `_s` in their keys.
fn key(metric: &Metric) -> String {
    if matches!(metric.kind, Kind::Zone | Kind::Route) {
        metric.json_key()
    } else {
        metric.key.into()
    }
}

impl Entry {
    pub(super) fn of(part: &Part) -> Self {
        let (word, name) = part.subject.words();
        let open =
            part.cells.iter().filter(|it| matches!(it.1, Sample::AtLeast(_) | Sample::Never));
        let figures = part.json().filter(|it| it.0 != UNRESOLVED);
        Self {
            name: part.host.is_empty().then(|| name.into()),
            node: part.host.clone(),
            kind: if part.host.is_empty() { "" } else { word }.into(),
            unresolved: match part.sample(ROUTE_OUTAGE) {
                _ if matches!(part.subject, Subject::Zone(_)) => open.map(|it| key(it.0)).collect(),
                Sample::AtLeast(_) => true.into(),
                Sample::Is(_) | Sample::Never | Sample::Absent => Value::Null,
            },
            figures: figures
                .map(|(metric, value)| (key(metric), value.as_number().cloned()))
                .collect(),
        }
    }

    pub(super) fn part(&self, kind: Kind) -> Part {
        let name = self.name.clone().unwrap_or_default();
        let subject = match kind {
            Kind::Event => Subject::Event(name),
            Kind::Query => Subject::Query(name),
            Kind::Zone => Subject::Zone(name),
            Kind::Route => Subject::Route(name),
            Kind::Request => Subject::Request(name),
            Kind::Side => Subject::Side(name),
            Kind::Departure if self.kind == "crash" => Subject::Crash,
            Kind::Departure => Subject::Leave,
            Kind::Pool | Kind::Moment | Kind::Failover => Subject::Pool,
        };
        let open = self.unresolved.as_array().map_or(&[][..], Vec::as_slice);
        let stored = |metric| self.figures.get(&key(metric)).map(|it| it.as_ref()?.as_f64());
        let sample = |metric: &'static Metric| {
            let is_open = open.contains(&key(metric).into())
                || metric == ROUTE_OUTAGE && self.unresolved == true;
            match stored(metric) {
                _ if metric == UNRESOLVED => open.len().into(),
                Some(None)
                    if kind == Kind::Query || metric == FIRST_SUSPICION && self.kind != "crash" =>
                {
                    Sample::Absent
                }
                // Earlier releases stored zeros for a zone without a sample, and for a route without a request.
                Some(Some(0.0))
                    if is_open
                        || metric != ROUTE_REQUESTS
                            && stored(ROUTE_REQUESTS) == Some(Some(0.0)) =>
                {
                    Sample::Never
                }
                Some(value) => Sample::from(value).unended_if(is_open),
                None => Sample::Absent,
            }
        };
        let cells = Vec::from_iter(of_kind(kind).map(|it| (it, sample(it))));
        Part::new(subject, &cells)
    }
}
