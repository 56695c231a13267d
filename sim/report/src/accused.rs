//! Who was declared failed although it was live.

use std::collections::BTreeSet;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::{counted, grouped};
use uwasa_sim_scenario::{NodeIndex, Scenario, named};

use super::answers::Answer;

/// Most regions, nodes and rows of neighbours that are named.
const NAMED: usize = 3;

/// A member, and how many nodes have declared it failed while it was live.
type Accused = (NodeIndex, u32);

/// The answer to "who was declared failed?" in one seed.
pub(super) fn answer(scenario: &Scenario, seed: u64, found: &[Accused]) -> Answer {
    let others = scenario.members_len().saturating_sub(1);
    let run = format!("Seed {seed}");
    if found.is_empty() {
        let note = format!("{run}.");
        return Answer::new("0 nodes", "declared failed while alive", note);
    }
    let (most, some): (Vec<&Accused>, Vec<&Accused>) =
        found.iter().partition(|(_, observers)| 2 * observers > others);
    let count = |members: &[&Accused]| {
        let all = members.len() == scenario.members().len();
        let which = if all { "all " } else { "" };
        format!("{which}{}", counted(members.len(), "node"))
    };
    let by = |members: &[&Accused]| {
        let by = members.iter().map(|(_, observers)| *observers).max().unwrap_or(0);
        grouped(by.into())
    };
    if most.is_empty() {
        let names = names(scenario, some.iter().map(|it| it.0));
        let note = format!("{names}; each by at most {} others. {run}.", by(&some));
        return Answer::new(&count(&some), "declared failed by some nodes while alive", note);
    }
    let mut note = format!("{}. ", names(scenario, most.iter().map(|it| it.0)));
    if !some.is_empty() {
        note.push_str(&format!("{} more by at most {} others. ", some.len(), by(&some)));
    }
    note.push_str(&format!("{run}."));
    Answer::new(&count(&most), "declared failed by most nodes while alive", note)
}

/// `all of region c, host3 to host5`: whole regions first, then neighbours in the order of the scenario, most first.
pub(super) fn names(scenario: &Scenario, members: impl Iterator<Item = NodeIndex>) -> String {
    let mut left: BTreeSet<u32> = members.collect_tree();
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
    let node = |member: u32| scenario.node_label(member);
    words.extend(spans.into_iter().map(|(first, last)| match last - first {
        0 => node(first),
        // "host1 to host2" would read as an observer and its subject.
        1 => format!("{}, {}", node(first), node(last)),
        _ => format!("{} to {}", node(first), node(last)),
    }));
    let more = words.len().saturating_sub(NAMED);
    words.truncate(NAMED);
    let others = if more > 0 { " and others" } else { "" };
    format!("{}{others}", words.join(", "))
}
