//! What a scenario does to its world, as short names on a time axis and as sentences.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{grouped, seconds, trimmed};
use uwasa_sim_scenario::{Act, Nanos, Scenario, acts};

use super::chart::Flag;

/// Most acts of one kind that are drawn one by one. More of them that follow each other are one span with their count.
const SINGLES_MAX: usize = 3;
/// Most acts of one kind that are drawn one by one if they are far apart.
const SCATTERED_MAX: usize = 8;
/// A gap so many times longer than those before it ends a row of acts.
const GAP: u64 = 4;

/// Everything that the scenario does, in order of time. What lasts is a span; what happens at the same time shares one
/// flag; what is repeated is one span with its count.
pub(super) fn of(scenario: &Scenario) -> Vec<Flag> {
    let mut kinds: Vec<(&str, Vec<Act>)> = Vec::new();
    for mut act in acts(scenario) {
        if let Some(times) = act.times {
            act.label = format!("{}, {} times", act.label, grouped(times));
        }
        if !act.end.is_empty() {
            act.until = Some(act.until.unwrap_or(scenario.duration).min(scenario.duration));
        }
        match kinds.iter_mut().find(|(kind, _)| *kind == act.kind) {
            Some((_, same)) => same.push(act),
            None => kinds.push((act.kind, vec![act])),
        }
    }
    let mut acts: Vec<Act> = kinds.into_iter().flat_map(|(_, same)| joined(same)).collect();
    acts.order_by_key(|act| act.at);
    let mut flags: Vec<(Nanos, Option<Nanos>, String)> = Vec::new();
    for Act { at, until, label, .. } in acts {
        match flags.last_mut() {
            Some(last) if (last.0, last.1) == (at, until) => {
                last.2 = format!("{}, {label}", last.2);
            }
            _ => flags.push((at, until, label)),
        }
    }
    let flag = |(at, until, label): (Nanos, Option<Nanos>, String)| Flag {
        label,
        x: seconds(at),
        until: until.map(seconds),
    };
    flags.into_iter().map(flag).collect()
}

/// Acts of one kind, with those that follow each other as one.
fn joined(mut acts: Vec<Act>) -> Vec<Act> {
    acts.order_by_key(|act| act.at);
    let mut rows: Vec<Vec<Act>> = Vec::new();
    for act in acts {
        match rows.last_mut() {
            Some(row) if continues(row, &act) => row.push(act),
            _ => rows.push(vec![act]),
        }
    }
    let scattered: usize = rows.iter().map(Vec::len).filter(|len| *len <= SINGLES_MAX).sum();
    if scattered > SCATTERED_MAX {
        return vec![one_span(&rows.into_iter().flatten().collect::<Vec<_>>())];
    }
    let one = |row: Vec<Act>| if row.len() > SINGLES_MAX { vec![one_span(&row)] } else { row };
    rows.into_iter().flat_map(one).collect()
}

/// Whether `act` comes about as long after the last of the row as those came after each other.
fn continues(row: &[Act], act: &Act) -> bool {
    let [first, .., last] = row else { return true };
    let steps = u64::try_from(row.len() - 1).unwrap_or(u64::MAX);
    act.at - last.at <= GAP * ((last.at - first.at) / steps).max(1)
}

fn one_span(row: &[Act]) -> Act {
    let start = row.first().map_or(0, |act| act.at);
    let end = row.iter().map(|act| act.until.unwrap_or(act.at)).max().unwrap_or(start);
    let kind = row.first().map_or("", |act| act.kind);
    let count = row.iter().map(|act| act.count).sum::<u64>();
    let label = format!("{} {kind}", grouped(count));
    Act { at: start, until: Some(end), label, end: "", kind, count, times: None }
}

/// The same as a sentence for the caption; empty if nothing happens.
pub(super) fn in_words(scenario: &Scenario) -> String {
    const MOST: usize = 24;
    let flags = of(scenario);
    if flags.is_empty() {
        return String::new();
    }
    let when = |flag: &Flag| match flag.until {
        Some(until) if until > flag.x => {
            format!("{} to {}\u{a0}s", trimmed(flag.x, 3), trimmed(until, 3))
        }
        _ => format!("{}\u{a0}s", trimmed(flag.x, 3)),
    };
    let named = flags.iter().take(MOST);
    let parts: Vec<String> = named.map(|flag| format!("{}: {}", when(flag), flag.label)).collect();
    let more = flags.len().saturating_sub(MOST);
    let more = if more > 0 { format!("; and {more} more") } else { String::new() };
    format!(" In order: {}{more}.", parts.join("; "))
}
