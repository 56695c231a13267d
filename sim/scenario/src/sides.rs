//! The hosts that a partition leaves on no side. They reach all sides, and so connect them.

use uwasa_sim_base::counted;

use crate::document::{Item, Value};
use crate::problem::{Place, Problems};
use crate::{
    Effect, FaultKind, Nanos, NodeIndex, Role, Scenario, Source, Spec, WorkKind, document,
};

/// The most sets of hosts that are reported, and the most ranges that are named of each.
const LISTED_MAX: usize = 3;

/// The hosts on no side of one partition.
pub(super) struct Bridge {
    /// When the first partition with these hosts begins.
    pub(super) at: Nanos,
    pub(super) count: usize,
    /// They in words.
    pub(super) hosts: String,
}

/// Each set of hosts once, in order of time.
pub(super) fn bridges(pool: &Scenario) -> Vec<Bridge> {
    let mut all: Vec<Bridge> = Vec::new();
    for (index, fault) in (0..).zip(&pool.faults) {
        let with_roles = pool.servers().and_then(|it| it.role_fault(index));
        let FaultKind::Partition { groups, .. } = with_roles.unwrap_or(&fault.kind) else {
            continue;
        };
        let Some(bridge) = bridge(pool, groups, fault.at, fault.until.unwrap_or(pool.duration))
        else {
            continue;
        };
        if all.iter().all(|it| it.hosts != bridge.hosts) {
            all.push(bridge);
        }
        if all.len() == LISTED_MAX {
            break;
        }
    }
    all
}

fn bridge(pool: &Scenario, groups: &[Vec<NodeIndex>], at: Nanos, until: Nanos) -> Option<Bridge> {
    let mut is_out = vec![true; pool.members().len()];
    let servers = pool.servers().map_or(0, |it| it.count);
    let mut by_role = 0;
    for &node in groups.iter().flatten() {
        match (Role::of(node), is_out.get_mut(node as usize)) {
            (Some((Role::Followers, _)), _) => by_role += servers.saturating_sub(1) as usize,
            (Some(_), _) => by_role += 1,
            (None, Some(is_out)) => *is_out = false,
            (None, None) => {}
        }
    }
    if !is_out.contains(&true) {
        return None;
    }
    let runs = running(pool, at, until);
    let mut hosts = Vec::from_iter(
        (0..pool.members_len()).filter(|it| is_out[*it as usize] && runs[*it as usize]),
    );
    // Only the run decides which servers have the roles, so the others can only be counted.
    let unnamed = if by_role > 0 { hosts.extract_if(.., |it| *it < servers).count() } else { 0 };
    let unnamed = unnamed.saturating_sub(by_role);
    let ranges = Vec::from_iter(hosts.chunk_by(|one, next| one + 1 == *next));
    let (named, others) = ranges.split_at(ranges.len().min(LISTED_MAX));
    let mut parts = Vec::from_iter((unnamed > 0).then(|| counted(unnamed, "server")));
    parts.extend(named.iter().map(|range| match **range {
        [first, .., last] => format!("{}..{}", pool.node_label(first), pool.node_label(last)),
        _ => pool.node_label(range[0]),
    }));
    parts.extend((!others.is_empty()).then(|| counted(others.concat().len(), "other host")));
    let last = parts.pop()?;
    let words = if parts.is_empty() { last } else { format!("{} and {last}", parts.join(", ")) };
    Some(Bridge { at, count: hosts.len() + unnamed, hosts: words })
}

/// For each node, whether it may run at some time between `at` and `until`.
fn running(pool: &Scenario, at: Nanos, until: Nanos) -> Vec<bool> {
    let mut ended = vec![None; pool.nodes.len()];
    let crashes = pool.faults.iter().filter_map(|it| {
        let nature = it.kind.nature();
        nature.nodes.filter(|_| matches!(nature.effect, Effect::Ends)).map(|nodes| (it.at, nodes))
    });
    let leaves = pool.workload.iter().filter_map(|it| {
        if let WorkKind::Leave { nodes, .. } = &it.kind { Some((it.at, &nodes[..])) } else { None }
    });
    for (time, nodes) in crashes.chain(leaves).filter(|it| it.0 <= at) {
        for &node in nodes {
            ended[node as usize] = ended[node as usize].max(Some(time));
        }
    }
    for (node, time) in pool.restarts().into_iter().filter(|it| it.1 < until) {
        ended[node as usize].take_if(|end| *end <= time);
    }
    let has_booted = |node| pool.arrivals.get(&node).is_none_or(|boot| *boot < until);
    (0..).zip(ended).map(|(node, end)| end.is_none() && has_booted(node)).collect()
}

/// Refuses changes that add hosts, if those end up on no side of a partition that had a side for every host of the file.
pub(super) fn refuse_added_hosts(spec: &Spec, source: Source<'_>, problems: &mut Problems<'_>) {
    if source.sets.is_empty() || spec.pools().all(|it| bridges(it).is_empty()) {
        return;
    }
    // A change that writes the sides itself means them.
    let writes_sides = |set: &String| {
        document::split_set(set)
            .is_some_and(|(path, _, value)| path.contains("partition") || has_partition(&value))
    };
    let own_sides = Vec::from_iter(source.sets.iter().filter(|it| writes_sides(it)).cloned());
    let Ok(written) = Spec::parse(source.text, source.file, &own_sides) else { return };
    for (pool, before) in spec.pools().zip(written.pools()) {
        let (meant, found) = (bridges(before), bridges(pool));
        if found.len() <= meant.len() || pool.members_len() <= before.members_len() {
            continue;
        }
        let Some(Bridge { at, hosts, .. }) =
            found.iter().find(|it| meant.iter().all(|old| old.at != it.at))
        else {
            continue;
        };
        let adds_hosts =
            |set: &String| ["nodes", "servers", "churn"].iter().any(|it| set.contains(it));
        let text = format!(
            "leaves {hosts} on no side of the partition at {}, where they would connect the sides: write a form that scales, \
             such as partition = \"30%\" or [0.3, 0.7], or name only one side",
            crate::format_duration(*at)
        );
        problems.add(Place::Flag(source.sets.iter().rposition(adds_hosts).unwrap_or(0)), "", text);
    }
}

fn has_partition(item: &Item) -> bool {
    if let Value::Array(items) = &item.value {
        return items.iter().any(has_partition);
    }
    item.get("partition").is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(partition: &str, sets: &[&str]) -> Option<String> {
        let text = format!(
            "title = 't'\nnodes = 6\nduration = '9s'\nfault = [{{ at = '1s', partition = {partition} }}]"
        );
        let sets = Vec::from_iter(sets.iter().map(ToString::to_string));
        let read = Spec::read(Source { text: &text, file: "t.toml".as_ref(), sets: &sets });
        read.err().map(|it| it.into_errors(&|_, _| None).to_string())
    }

    #[test]
    fn more_nodes_are_refused_only_where_they_would_undo_a_whole_partition() {
        let whole = "[['host1..host2'], ['host3..host6']]";
        let refused = refusal(whole, &["nodes=9", "network.loss=0.1"]).unwrap();
        assert!(refused.starts_with("--set nodes=9: leaves host7..host9 on no side"), "{refused}");
        assert!(refusal("[2, 4]", &["nodes=9"]).is_some());
        for scales in [
            "'host1..host2'",
            "'30%'",
            "[0.3, 0.7]",
            "{ bridge = 'host1' }",
            "[['host1'], ['host2']]",
        ] {
            assert_eq!(refusal(scales, &["nodes=9"]), None, "{scales}");
        }
        assert_eq!(refusal(whole, &["nodes=9", "fault[0].partition=[['host1'], ['host9']]"]), None);
        assert_eq!(refusal(whole, &["nodes=9", "fault[0].partition=[['host1'], ['host2']]"]), None);
        assert_eq!(refusal(whole, &["nodes=9", "fault[0].partition=50%"]), None);
    }
}
