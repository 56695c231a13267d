//! `churn`: hosts are replaced at a steady rate. Each departs, and at that moment a host with a new name and address boots.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::amount::Amount;
use super::arrivals::{Arrivals, read_exit};
use super::document::Value;
use super::fault::{Placed, read_end, refuse_after_end};
use super::field::Field;
use super::problem::Problems;
use super::select::Names;
use super::units::{PPM, format_duration, parse_duration};
use crate::{Effect, Fault, FaultKind, Nanos, NodeIndex, Role, Work, WorkKind};

pub(super) const KEY: &str = "churn";
const RATE: &str = "a rate such as \"10%/m\" or \"2/s\"";
const HINTS: [(&str, &str); 1] = [("every", "write rate = \"1/5s\" for one host every 5 s")];

/// A host that takes the place of another.
pub(super) struct Replacement {
    /// The host that had this place at the start of the run.
    pub(super) original: NodeIndex,
    /// The original is the first in its place, so this counts from 2.
    pub(super) generation: u32,
}

/// Reads `churn`, adds its boots and departures to `arrivals`, and returns the new hosts, of which there is `room` for so many.
/// They get the indexes after the members in `names`.
pub(super) fn read(
    field: &Field<'_>,
    names: &Names,
    (duration, room): (Option<Nanos>, usize),
    arrivals: &mut Arrivals,
    problems: &mut Problems<'_>,
) -> Option<Vec<Replacement>> {
    let (mut rate, mut keys) = (Some(field.clone()), <[Option<Field<'_>>; 5]>::default());
    if !matches!(field.item.value, Value::String(_)) {
        let mut table = field.table(&format!("{RATE}, or a table with `rate`"), problems)?;
        rate = table.required("rate", "rate = \"10%/m\"", problems);
        keys = ["at", "for", "until", "exit", "nodes"].map(|key| table.field(key));
        table.finish(&HINTS, problems);
    }
    let (rate, [at, span, until, exit, nodes]) = (rate?, keys);
    let from = at.as_ref().map_or(Some(0), |it| it.duration(problems))?;
    if let Some(at) = &at {
        refuse_after_end(at, from, duration, problems);
    }
    let end = read_end([span, until], Some(from), duration, problems).or(duration)?;
    let crashes = read_exit(exit, problems)?;
    let pool = nodes.map_or(Some(names.members().collect()), |it| names.select(&it, problems))?;
    let times = times(rate.string(RATE, problems)?, pool.len(), (from, end), room);
    let mut times = times.map_err(|error| rate.refuse(error, problems)).ok()?;
    times.retain(|at| Some(*at) != duration);
    let places = names.picker().replaceable(pool).into_iter();
    let mut turns = VecDeque::from_iter(places.map(|node| (node, node, 1)));
    if turns.is_empty() {
        let rule = "servers, hosts with a boot time and hosts that the file names singly stay";
        field.refuse(format!("finds no host to replace: {rule}, so add nodes"), problems);
    }
    let mut replacements = Vec::new();
    for (new, at) in (names.members().end..).zip(times) {
        let (old, original, generation) = turns.pop_front()?;
        arrivals.depart(old, at, crashes, field);
        arrivals.boots.insert(new, at);
        turns.push_back((new, original, generation + 1));
        replacements.push(Replacement { original, generation: generation + 1 });
    }
    Some(replacements)
}

/// When hosts are replaced after `from` and up to `end`. A share is not rounded, so that 1 % of 30 hosts an hour is one in 200 minutes.
fn times(
    rate: &str,
    hosts: usize,
    (from, end): (Nanos, Nanos),
    room: usize,
) -> Result<Vec<Nanos>, String> {
    let wrong = || format!("\"{rate}\" is no rate: write {RATE}");
    let (amount, period) = rate.split_once('/').ok_or_else(wrong)?;
    let period = parse_duration(period).or_else(|_| parse_duration(&format!("1{period}")));
    let period = u128::from(period.ok().filter(|it| *it > 0).ok_or_else(wrong)?) * u128::from(PPM);
    let millionths = match Amount::parse(amount).ok_or_else(wrong)?? {
        Amount::Count(count) => u128::from(count) * u128::from(PPM),
        Amount::Share(share) => u128::from(share) * hosts as u128,
    };
    let span = end.saturating_sub(from);
    let count = u128::from(span).saturating_mul(millionths) / period;
    if count > room as u128 {
        return Err(format!(
            "adds {count} hosts, and the scenario has room for {room} more: lower the rate, or shorten the time"
        ));
    }
    // A rate of zero is the baseline of a sweep, but a rate that is too low for the run is a mistake.
    if count == 0 && millionths > 0 && hosts > 0 {
        let span = format_duration(span);
        return Err(format!("replaces no host in {span}: raise the rate, or lengthen the time"));
    }
    Ok((1..=count)
        .filter_map(|n| Nanos::try_from(n * period / millionths).ok())
        .map(|it| from + it)
        .collect())
}

/// Aims a fault of hosts at those that hold their places when it hits. `"*"` and a region name all hosts that ever hold a place, and
/// without this a fault would hit some before their boot and restart others after their departure. With `step`, the hosts take turns.
pub(super) fn aim_at_present_hosts(fault: &mut Fault, step: Option<Nanos>, names: &Names) {
    let named = names.replacements().next().and(fault.kind.nature().nodes);
    let Some(named) = named.map(<[_]>::to_vec) else { return };
    let (mut originals, mut successors) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for (new, original) in names.replacements() {
        originals.insert(new, original);
        successors.entry(original).or_default().push(new);
    }
    let place = |node: NodeIndex| originals.get(&node).copied().unwrap_or(node);
    let mut taken = BTreeSet::new();
    let mut hosts = Vec::from_iter(named.iter().copied().filter(|it| taken.insert(place(*it))));
    if hosts.len() == named.len() && step.is_none() {
        return;
    }
    for (turn, host) in (0..).zip(&mut hosts) {
        let at = fault.at.saturating_add(step.unwrap_or(0).saturating_mul(turn));
        let all = successors.get(&place(*host)).into_iter().flatten().copied();
        *host = all.filter(|it| names.picker().has_booted(*it, at)).fold(*host, NodeIndex::max);
    }
    if let Some(list) = fault.kind.lists().into_iter().find(|it| **it == named) {
        *list = hosts;
    }
}

/// When each host that departs by a crash does so.
pub(super) fn crashes(faults: &[Placed<Fault>]) -> BTreeMap<NodeIndex, Nanos> {
    let mut all = BTreeMap::new();
    for it in faults.iter().filter(|it| it.path.ends_with(KEY)) {
        all.extend(
            it.value.kind.nature().nodes.into_iter().flatten().map(|node| (*node, it.value.at)),
        );
    }
    all
}

/// Refuses a block with `cycle` if one of its phases hits a host that churn has not yet booted, or has crashed.
pub(super) fn check_cycle(
    phases: &[Fault],
    crashes: &BTreeMap<NodeIndex, Nanos>,
    names: &Names,
    field: &Field<'_>,
    problems: &mut Problems<'_>,
) -> bool {
    let first_new = names.replacements().map(|it| it.0).min();
    let Some(first_new) = first_new.filter(|_| field.has_one_of(&["cycle"])) else { return true };
    let is_absent = |node: NodeIndex, at| {
        let is_new = node >= first_new && names.members().contains(&node);
        is_new && !names.picker().has_booted(node, at)
            || crashes.get(&node).is_some_and(|it| *it <= at)
    };
    let misses = |it: &Fault| {
        it.kind.nature().nodes.into_iter().flatten().any(|node| is_absent(*node, it.at))
    };
    let is_wrong = phases.iter().any(misses);
    if is_wrong {
        field.refuse(
            "a fault with `cycle` cannot follow the hosts that `churn` replaces: name its hosts singly, as in \
             [\"host3\", \"host4\"], so that they stay, or keep them out of `churn.nodes`",
            problems,
        );
    }
    !is_wrong
}

/// Cancels the reboot of each host whose turn to depart comes while a crash with an end has it down. Returns the hosts that
/// are down at their turn.
fn cancel_reboots(
    faults: &mut Vec<Placed<Fault>>,
    workload: &[Placed<Work>],
) -> BTreeSet<NodeIndex> {
    let crashes = crashes(faults);
    let mut turns = crashes.clone();
    for it in workload.iter().filter(|it| it.path.ends_with(KEY)) {
        if let WorkKind::Leave { nodes, .. } = &it.value.kind {
            turns.extend(nodes.iter().map(|node| (*node, it.value.at)));
        }
    }
    // For each host that is down before its turn, the block that has crashed it.
    let (mut down, mut gone) = (BTreeMap::new(), BTreeSet::new());
    faults.retain_mut(|Placed { path, value: Fault { at, kind, .. }, .. }| {
        // In one instant, churn's crashes come before other faults, and its leaves after them.
        let is_past = |node: &NodeIndex| turns[node] < *at || crashes.get(node) == Some(&*at);
        if let FaultKind::Restart { nodes, .. } = kind {
            nodes.retain(|node| {
                let is_replaced = down.get(node) == Some(&*path) && is_past(node);
                gone.extend(is_replaced.then_some(*node));
                !is_replaced
            });
            if nodes.is_empty() {
                return false;
            }
        }
        let nature = kind.nature();
        for node in nature.nodes.into_iter().flatten() {
            match nature.effect {
                Effect::Ends
                    if !path.ends_with(KEY) && turns.contains_key(node) && !is_past(node) =>
                {
                    down.insert(*node, path.clone());
                }
                Effect::Starts { .. } if *node == Role::Down.placeholder() => down.clear(),
                Effect::Starts { .. } => drop(down.remove(node)),
                Effect::Ends | Effect::Moves { .. } | Effect::Suffers => {}
            }
        }
        true
    });
    gone.extend(down.into_keys());
    gone
}

/// Drops the departures of hosts that a fault or work has taken down before their turn. Their replacements still boot.
pub(super) fn skip_hosts_that_are_down(
    faults: &mut Vec<Placed<Fault>>,
    workload: &mut Vec<Placed<Work>>,
    names: &Names,
) {
    if names.replacements().next().is_none() {
        return;
    }
    let gone = cancel_reboots(faults, workload);
    let is_moot = |path: &str, nodes: &[NodeIndex], at| {
        path.ends_with(KEY)
            && nodes.iter().all(|node| gone.contains(node) || names.picker().is_down(*node, at))
    };
    faults.retain(|it| {
        !matches!(&it.value.kind, FaultKind::Crash { nodes } if is_moot(&it.path, nodes, it.value.at))
    });
    workload.retain(|it| {
        !matches!(&it.value.kind, WorkKind::Leave { nodes, .. } if is_moot(&it.path, nodes, it.value.at))
    });
}

#[cfg(test)]
mod tests {
    use crate::{FaultKind, Scenario, Spec, WorkKind};

    fn parse(rest: &str, sets: &[&str]) -> Result<Scenario, String> {
        let text = format!("title = 't'\nnodes = 10\nduration = '61s'\n{rest}");
        let sets = Vec::from_iter(sets.iter().map(ToString::to_string));
        let spec = Spec::parse(&text, "t.toml".as_ref(), &sets);
        spec.map(|it| it.root().clone()).map_err(|it| it.to_string())
    }

    #[test]
    fn a_rate_scales_with_the_nodes_and_each_departure_has_an_arrival() {
        for (set, replaced) in
            [("nodes=10", 2), ("nodes=50", 10), ("churn=1/5s", 12), ("churn=0%/m", 0)]
        {
            let pool = parse("churn = '20%/m'", &[set]).unwrap();
            assert_eq!(pool.arrivals.len(), replaced, "{set}");
            assert!(pool.workload.iter().map(|it| it.at).eq(pool.arrivals.values().copied()));
        }
        assert_eq!(parse("churn = '20%/m'", &["churn.exit=crash"]).unwrap().faults.len(), 2);
    }

    #[test]
    fn a_replacement_is_replaced_in_turn_and_keeps_the_region_and_the_side() {
        let rest = "regions = ['a', 'b']\nchurn = { rate = '1/5s', nodes = 'b' }\n\
                    fault = [{ at = '1s', partition = [0.5, 0.5] }]";
        let pool = parse(rest, &[]).unwrap();
        assert!(pool.nodes[10..].iter().all(|it| it.region == 1));
        assert_eq!([10, 15, 20].map(|it| pool.node_name(it)), ["host10-2", "host10-3", "host10-4"]);
        let FaultKind::Partition { groups, .. } = &pool.faults[0].kind else { panic!() };
        assert_eq!(*groups, [Vec::from_iter(0..5), Vec::from_iter(5..22)]);
    }

    #[test]
    fn a_bridge_that_a_count_has_chosen_survives_and_replacements_do_not_enlarge_the_cluster() {
        let pool =
            parse("churn = '1/s'\nfault = [{ at = '20s', partition = { bridge = 1 } }]", &[])
                .unwrap();
        assert_eq!((crate::sides::bridges(&pool).len(), pool.size()), (1, 10));
    }

    #[test]
    fn servers_senders_and_crashed_hosts_do_not_depart() {
        let rest = "servers = 3\nchurn = '1/5s'\nfault = [{ at = '1s', crash = 1 }]\n\
                    work = [{ at = '60s', event = 'e', from = 'host4' }, { at = '1s', put = 'k' }]";
        let pool = parse(rest, &[]).unwrap();
        assert!(pool.nodes[10..].iter().all(|it| !["host1-2", "host4-2"].contains(&&*it.name)));
        assert_eq!((pool.arrivals.len(), pool.workload.len()), (12, 11 + 1));
        assert_eq!(pool.servers().unwrap().clients[0].on, [3]);
    }

    #[test]
    fn a_fault_of_all_hosts_hits_only_the_one_that_holds_each_place() {
        for fault in ["restart = '*', every = '5s'", "restart = '*'", "pause = '*', for = '1s'"] {
            let rest = format!("churn = '1/4s'\nfault = [{{ at = '10s', {fault} }}]");
            let (pool, mut hit) = (parse(&rest, &[]).unwrap(), 0);
            for it in &pool.faults {
                for node in it.kind.nature().nodes.unwrap() {
                    let has_left = pool.workload.iter().any(|work| {
                        work.at <= it.at
                            && matches!(&work.kind, WorkKind::Leave { nodes, .. } if nodes.contains(node))
                    });
                    assert!(!has_left && pool.arrivals.get(node) <= Some(&it.at), "{fault}");
                    hit += 1;
                }
            }
            assert_eq!(hit, 10, "{fault}");
        }
    }

    #[test]
    fn wrong_churn_says_what_to_write() {
        for (rest, part) in [
            ("churn = '10%'", "is no rate"),
            ("churn = '1/0s'", "is no rate"),
            ("churn = 0.1", "a rate such as"),
            ("churn = '1%/h'", "replaces no host in 61s"),
            ("churn = '9000000000000000000/ns'", "has room for 99990 more"),
            ("churn = { rate = '1/s', nodes = 'host1' }\nservers = 1", "finds no host to replace"),
        ] {
            let error = parse(rest, &[]).unwrap_err();
            assert!(error.contains(part), "{rest}: {error}");
        }
    }
}
