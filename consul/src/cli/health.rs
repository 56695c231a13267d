//! `health`: the services, the instances of one, and the times at which they were out of DNS.

use chrono::{DateTime, NaiveDateTime, TimeDelta};
use uwasa_agent::go::columns;
use uwasa_agent::log::utc_offset_at;
use uwasa_consul_core::health::{Instance, Outage, Report, Service};
use uwasa_core::text::shown;

use super::api::{ApiError, id_path};
use super::call::{Call, CommandResult};
use super::error::Context as _;
use super::{say, text, warn};

const HOUR: TimeDelta = TimeDelta::hours(1);

pub(super) fn run(call: &Call) -> CommandResult {
    let (service, is_json) = (call.optional()?, call.wants_json()?);
    let since = call.number("since").map(uwasa_core::duration::format);
    let mut query = Vec::from_iter(since.as_deref().map(|it| ("since", it)));
    query.extend(call.is("passing").then_some(("passing", "1")));
    let report = call.api.get::<Report>(&id_path("/v1/uwasa/health/", service), &query);
    let context = match &report {
        Err(ApiError::Status(error)) if error.status == 404 => {
            "This agent cannot report the health of services; ask one of Uwasa 0.3.0 or later"
        }
        _ => "Error querying the health of services",
    };
    let report = report.context(context)?;
    let is_unknown = !service.is_empty() && report.services.is_empty();
    if is_json {
        text::say_json(&report);
    } else if !is_unknown {
        let window = call.number("since").map(TimeDelta::nanoseconds);
        say(&Page { report: &report, now: local(&report.now) }.text(service.is_empty(), window));
    }
    if is_unknown {
        warn(&format!(
            "The service {service:?} has no instance that this token may read, and has had none lately. A longer -since looks further back."
        ));
    }
    Ok(is_unknown.into())
}

/// A time of the report in the zone of this process.
fn local(time: &str) -> NaiveDateTime {
    let time = DateTime::parse_from_rfc3339(time).unwrap_or_default();
    time.naive_utc() + TimeDelta::seconds(utc_offset_at(time.timestamp()))
}

/// A length of time, as exact as a reader needs it: `0.4s`, `6s` or `1h2m3s`.
fn length(seconds: f64) -> String {
    if seconds < 0.95 {
        return format!("{:.1}s", seconds.max(0.1));
    }
    let whole = std::time::Duration::try_from_secs_f64(seconds.round()).unwrap_or_default();
    uwasa_core::duration::format(i64::try_from(whole.as_nanos()).unwrap_or(i64::MAX))
}

struct Page<'a> {
    report: &'a Report,
    now: NaiveDateTime,
}

impl Page<'_> {
    /// `window`: the outages of this time were asked for.
    fn text(&self, is_of_all: bool, window: Option<TimeDelta>) -> String {
        let Report { services, instances, outages, known_since, known_since_reason, .. } =
            self.report;
        let mut lines = vec![match window {
            _ if services.is_empty() => "There is no service that this token may read.".to_owned(),
            Some(window) if outages.is_empty() && self.now - local(known_since) < window => {
                let server = shown(&self.report.server, "");
                format!(
                    "No instance was out of DNS since {}, but {server} knows nothing earlier.",
                    self.time(known_since)
                )
            }
            Some(_) if outages.is_empty() => "No instance was out of DNS.".to_owned(),
            Some(_) => self.outages(outages, is_of_all),
            None if is_of_all => self.services(services),
            None => self.instances(instances),
        }];
        if let Some(at) = self.report.restored_at.as_deref().map(|it| self.time(it)) {
            lines.push(format!("A backup was restored at {at}. What it has changed counts as an outage only after 30 s."));
        }
        for service in services {
            let until = service.incomplete_until.as_deref();
            if let Some(until) = until.filter(|it| self.now - local(it) < window.unwrap_or(HOUR)) {
                let (name, until) = (shown(&service.name, ""), self.time(until));
                lines.push(format!(
                    "{name} changes so often that some changes before {until} were dropped."
                ));
            }
        }
        let since = local(known_since).format("%F %R");
        lines.push(format!("Known since {since}, {}.", shown(known_since_reason, "")));
        lines.join("\n")
    }

    /// The time of day, with the date unless that is today's.
    fn time(&self, time: &str) -> String {
        let time = local(time);
        time.format(if time.date() == self.now.date() { "%T" } else { "%F %T" }).to_string()
    }

    fn last_change(&self, time: Option<&str>) -> String {
        time.map_or_else(|| "-".to_owned(), |it| self.time(it))
    }

    fn services(&self, services: &[Service]) -> String {
        let row = |it: &Service| {
            let (healthy, last) =
                (format!("{} of {}", it.healthy, it.instances), it.last_change.as_deref());
            vec![it.name.clone(), healthy, it.changes.to_string(), self.last_change(last)]
        };
        table(&["Service", "Healthy", "Changes in 1h", "Last change"], services.iter().map(row))
    }

    fn instances(&self, instances: &[Instance]) -> String {
        let row = |it: &Instance| {
            let (status, last) =
                (it.status.as_str().to_owned(), self.last_change(it.last_change.as_deref()));
            vec![
                it.node.clone(),
                it.id.clone(),
                status,
                it.changes.to_string(),
                last,
                it.why.clone(),
            ]
        };
        table(
            &["Node", "ID", "Status", "Changes in 1h", "Last change", "Why"],
            instances.iter().map(row),
        )
    }

    fn outages(&self, outages: &[Outage], is_of_all: bool) -> String {
        let row = |it: &Outage| {
            let node = if it.id == it.service {
                it.node.clone()
            } else {
                format!("{} ({})", it.node, it.id)
            };
            let start =
                it.start.as_deref().map_or_else(|| "earlier".to_owned(), |at| self.time(at));
            let over = if it.start.is_none() { "over " } else { "" };
            let lasts = if it.end.is_none() { " so far" } else { "" };
            let cells = [
                it.service.clone(),
                node,
                start,
                format!("{over}{}{lasts}", length(it.seconds)),
                it.why.clone(),
            ];
            cells[usize::from(!is_of_all)..].to_vec()
        };
        let head = ["Service", "Node", "Out of DNS", "For", "Why"];
        table(&head[usize::from(!is_of_all)..], outages.iter().map(row))
    }
}

fn table(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let head = head.iter().map(|it| (*it).to_owned()).collect();
    let text = columns::of_cells(&Vec::from_iter([head].into_iter().chain(rows)));
    Vec::from_iter(text.lines().map(str::trim_end)).join("\n")
}
