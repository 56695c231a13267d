//! Who was called failed in the recorded run although it was alive.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::{counted, grouped};
use uwasa_sim_engine::results::history::document::{Document, view};
use uwasa_sim_scenario::{Scenario, named};

use super::answers::Answer;

/// Most regions, nodes and rows of neighbours that are named.
const NAMED: usize = 3;

/// For each member that was called failed while its process lived, who said so.
fn accusers(document: &Document) -> BTreeMap<u32, BTreeSet<u32>> {
    let mut lives: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
    for &(host, start, end, _) in &document.lives {
        lives.entry(host).or_default().push((start, end));
    }
    let alive = |host: u32, at: u64| {
        lives.get(&host).is_some_and(|all| all.iter().any(|&(from, to)| from <= at && at < to))
    };
    let rows = &document.rows;
    let mut found: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    let mut now: u64 = 0;
    for (index, step) in rows.at.iter().enumerate() {
        now += step;
        let (observer, subject) = (rows.node[index], rows.subject[index]);
        let members = observer < document.members && (1..=document.members).contains(&subject);
        if rows.view[index] == view::FAILED && members && alive(subject - 1, now) {
            found.entry(subject - 1).or_default().insert(observer);
        }
    }
    found
}

/// The answer to "who was called dead?".
pub(super) fn answer(scenario: &Scenario, document: &Document) -> Answer {
    let found = accusers(document);
    let others = document.members.saturating_sub(1) as usize;
    let run = format!("Seed {}, the recorded run", document.seed);
    let whole = if document.omitted.is_empty() { "" } else { "; its history is incomplete" };
    if found.is_empty() {
        let note = format!("{run}{whole}.");
        return Answer::new("0 nodes", "declared failed while alive", note);
    }
    let (most, some): (Vec<_>, Vec<_>) =
        found.iter().partition(|(_, observers)| 2 * observers.len() > others);
    let count = |members: &[(&u32, &BTreeSet<u32>)]| {
        let all = members.len() == document.members as usize;
        let which = if all { "all " } else { "" };
        format!("{which}{}", counted(members.len(), "node"))
    };
    let by = |members: &[(&u32, &BTreeSet<u32>)]| {
        let by = members.iter().map(|(_, observers)| observers.len()).max().unwrap_or(0);
        grouped(by as u64)
    };
    if most.is_empty() {
        let names = names(scenario, &some);
        let note = format!("{names}; each by at most {} others. {run}{whole}.", by(&some));
        return Answer::new(&count(&some), "declared failed by some nodes while alive", note);
    }
    let mut note = format!("{}. ", names(scenario, &most));
    if !some.is_empty() {
        note.push_str(&format!("{} more by at most {} others. ", some.len(), by(&some)));
    }
    note.push_str(&format!("{run}{whole}."));
    Answer::new(&count(&most), "declared failed by most nodes while alive", note)
}

/// `all of region c, host3 to host5`: whole regions first, then neighbours in the order of the scenario, most first.
fn names(scenario: &Scenario, members: &[(&u32, &BTreeSet<u32>)]) -> String {
    let mut left: BTreeSet<u32> = members.iter().map(|(member, _)| **member).collect_tree();
    let mut words = Vec::new();
    let regions = &scenario.network.regions;
    for (region, name) in (0_u16..).zip(regions).filter(|_| regions.len() > 1) {
        let within = (0_u32..).zip(scenario.members()).filter(|(_, spec)| spec.region == region);
        let within: BTreeSet<u32> = within.map(|(member, _)| member).collect_tree();
        if !within.is_empty() && within.is_subset(&left) {
            left.retain(|member| !within.contains(member));
            words.push(format!("all {} of region {}", within.len(), named(name)));
        }
    }
    let mut spans: Vec<(u32, u32)> = Vec::new();
    for member in left {
        match spans.last_mut() {
            Some(last) if last.1 + 1 == member => last.1 = member,
            _ => spans.push((member, member)),
        }
    }
    spans.order_by_key(|(first, last)| std::cmp::Reverse(last - first));
    let node = |member: u32| named(scenario.node_name(member));
    words.extend(spans.into_iter().map(|(first, last)| {
        if first == last { node(first) } else { format!("{} to {}", node(first), node(last)) }
    }));
    let more = words.len().saturating_sub(NAMED);
    words.truncate(NAMED);
    let others = if more > 0 { " and others" } else { "" };
    format!("{}{others}", words.join(", "))
}
