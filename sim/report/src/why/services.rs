//! Why lookups of a service gave a dead or unreachable instance, withheld a healthy one, or failed.

use std::ops::RangeInclusive;

use uwasa_core::collections::Order as _;
use uwasa_sim_base::last_micro;
use uwasa_sim_engine::results::metrics::impact::Outage;
use uwasa_sim_engine::results::metrics::servers::{Change, Event, Status};
use uwasa_sim_engine::results::words::length;
use uwasa_sim_scenario::in_zone;

use super::Line;
use super::chain::{Choice, Run, first};

/// The wrong answers about `service`, and the causes of one period of them: by default the longest.
///
/// A period that joins those of several instances is listed before them, and is not explained: no single chain causes it.
pub fn text(run: Run<'_>, service: u32, choice: Choice) -> String {
    let (name, impact) = (&run.servers.services[service as usize], &run.servers.impact);
    let is_asked =
        |it: &&Outage| it.service == *name && choice.zone.is_none_or(|zone| zone == it.zone);
    let with_parts = |it: &Outage| Vec::from_iter([it.clone()].into_iter().chain(it.by_instance()));
    let mut all = Vec::from_iter(impact.outages.iter().filter(is_asked).flat_map(with_parts));
    all.order_by_key(|it| it.from);
    if all.is_empty() {
        let zone = choice.zone.map(|zone| in_zone(impact.zone_name(zone))).unwrap_or_default();
        let heading = format!("No lookup of service \"{name}\"{zone} was wrong or failed.");
        return run.text(&heading, &[], None, Vec::new());
    }
    let entry = |it: &Outage| {
        let instance = instances(run, it).map(|it| format!(" {it}")).unwrap_or_default();
        let (zone, time) = (in_zone(impact.zone_name(it.zone)), length(it.until - it.from));
        let least = if it.unresolved { "at least " } else { "" };
        Line {
            at: it.from,
            text: format!("{}{instance}{zone} for {least}{time}", it.measure.label()),
        }
    };
    let list: Vec<Line> = all.iter().map(entry).collect();
    // Of those that cover the time the longest, or else the one that ended last before it.
    let at = choice.at.map(last_micro);
    let single = all.iter().enumerate().filter(|(_, it)| it.instances.is_empty());
    let begun = single.filter(|(_, it)| at.is_none_or(|at| it.from <= at));
    let rank = |it: &Outage| (at.map(|at| it.until.min(at)), it.longest);
    let chosen = begun.max_by_key(|(_, it)| rank(it));
    let causes = chosen.map(|(_, it)| causes(run, service, it)).unwrap_or_default();
    let heading = format!("Wrong answers about service \"{name}\":");
    let text = run.text(&heading, &list, chosen.map(|(index, _)| index), causes);
    match (chosen, choice.at) {
        (None, Some(at)) => format!("{text}\nNo lookup had been wrong by {}.\n", length(at)),
        _ => text,
    }
}

/// The instances of an outage, in brackets. `None`: the lookups failed.
fn instances(run: Run<'_>, outage: &Outage) -> Option<String> {
    let first = outage.instance?;
    Some(match outage.last_instance.filter(|last| *last != first) {
        _ if !outage.instances.is_empty() => {
            format!("(the {} periods that follow, together)", outage.instances.len())
        }
        // A history of 0.2.0 or earlier has only the joined period.
        Some(last) => format!("(first {}, last {})", run.name(first), run.name(last)),
        None => format!("({})", run.name(first)),
    })
}

fn causes(run: Run<'_>, service: u32, outage: &Outage) -> Vec<Line> {
    let period = run.period(outage.from, outage.until);
    let client = run.name(outage.host);
    let mut lines = run.context(&period);
    lines.extend(run.host_lines(outage.host, &period));
    let symptom = instances(run, outage).unwrap_or_else(|| format!("with \"{}\"", outage.error));
    // Of several instances, the last one explains how long it took.
    if let Some(host) = outage.last_instance {
        if host != outage.host {
            lines.extend(run.host_lines(host, &period));
        }
        // An instance can be withheld because of a failure that is long past.
        let since = failing_since(run, service, host, *period.start())..=outage.until;
        lines.extend(run.serf_health(host, &since));
        lines.extend(instance_lines(run, service, host, &since));
    }
    let text = format!("on {client}, {} {symptom}", outage.measure.label());
    lines.push(Line { at: outage.from, text });
    lines.push(Line { at: outage.until, text: ending(run, service, outage) });
    lines
}

/// How an outage ended.
fn ending(run: Run<'_>, service: u32, outage: &Outage) -> String {
    let (client, time) = (run.name(outage.host), length(outage.longest));
    let is_quorum =
        |it: &&Event| it.host == outage.host && matches!(it.change, Change::ReachesQuorum(_));
    let cut_off = |it: &Event| it.change == Change::ReachesQuorum(false);
    let at_start = run.events(&(0..=outage.from)).iter().rfind(is_quorum).is_some_and(cut_off);
    let stale = if at_start && outage.instance.is_some() {
        "; without a quorum, its answers came from stale state or a cache"
    } else {
        ""
    };
    let service = &run.servers.services[service as usize];
    if outage.unresolved {
        format!("the last lookup of {service} on {client} is still wrong, after {time}{stale}")
    } else {
        format!("this ends for {client} after {time}{stale}")
    }
}

/// When the catalog's last failure of an instance began, if it lasted at `at`; otherwise `at`.
#[expect(clippy::wildcard_enum_match_arm, reason = "other changes are not about the catalog")]
fn failing_since(run: Run<'_>, service: u32, host: u32, at: u64) -> u64 {
    let listed = |event: &Event| match event.change {
        Change::Listed(found, status) if (found, event.host) == (service, host) => {
            Some((event.at, status))
        }
        _ => None,
    };
    let failing = run.events(&(0..=at)).iter().rev().filter_map(listed);
    failing
        .take_while(|(_, status)| *status != Some(Status::Passing))
        .last()
        .map_or(at, |(since, _)| since)
}

/// The way of an instance's health from its process through its agent into the catalog.
#[expect(clippy::wildcard_enum_match_arm, reason = "other changes are not about instances")]
fn instance_lines(
    run: Run<'_>,
    service: u32,
    host: u32,
    period: &RangeInclusive<u64>,
) -> Vec<Line> {
    let (name, host_name) = (&run.servers.services[service as usize], run.name(host));
    let line = |event: &Event| {
        let text = match event.change {
            Change::Instance(found, status) if found == service => {
                let is = match status {
                    Status::Passing => "is healthy",
                    Status::Warning => "is degraded",
                    Status::Critical => "is down",
                };
                format!("{name} on {host_name} {is}")
            }
            Change::Checked(found, status) if found == service => {
                format!("the agent on {host_name} sets the check of {name} to {}", status.word())
            }
            Change::Listed(found, status) if found == service => match status {
                Some(status) => {
                    format!("the catalog lists {name} on {host_name} as {}", status.word())
                }
                None => format!("the catalog drops {name} on {host_name}"),
            },
            _ => return None,
        };
        Some(Line { at: event.at, text })
    };
    first(run.events(period).iter().filter(|it| it.host == host).filter_map(line))
}
