//! Which members faults make degraded, and when.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Fault, FaultKind, Nanos, NodeIndex, Scenario};

use super::groups::cut_ends;
use super::recovery::longest_suspicion;

/// Who is degraded when: from the beginning of the fault until the last suspicion from its time has run out.
#[derive(Debug)]
pub(super) struct Degraded {
    /// For each node, disjoint spans in order of time.
    spans: BTreeMap<NodeIndex, Vec<(Nanos, Nanos)>>,
    suspicion_max: Nanos,
    members: usize,
}

impl Degraded {
    /// As the faults of the scenario have it.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let (suspicion_max, members) = (longest_suspicion(scenario), scenario.members().len());
        let mut degraded = Self { spans: BTreeMap::new(), suspicion_max, members };
        scenario.faults.iter().for_each(|fault| degraded.add(fault));
        degraded
    }

    /// Marks the nodes that `fault` degrades. Faults may come in any order.
    pub(super) fn add(&mut self, fault: &Fault) {
        let end = fault.until.map_or(Nanos::MAX, |until| until.saturating_add(self.suspicion_max));
        for node in fault.kind.sick().iter().chain(isolated(&fault.kind, self.members)) {
            let spans = self.spans.entry(*node).or_default();
            let first = spans.partition_point(|(_, until)| *until < fault.at);
            let after = spans.partition_point(|(from, _)| *from <= end);
            let touched = spans.drain(first..after);
            let merged =
                touched.fold((fault.at, end), |all, it| (all.0.min(it.0), all.1.max(it.1)));
            spans.insert(first, merged);
        }
    }

    /// Whether `node` is degraded at this moment.
    pub(super) fn at(&self, node: NodeIndex, now: Nanos) -> bool {
        let Some(spans) = self.spans.get(&node) else { return false };
        let after = spans.partition_point(|(from, _)| *from <= now);
        after.checked_sub(1).is_some_and(|index| now <= spans[index].1)
    }
}

/// The nodes that a fault cuts off from a majority of the `members`. They suspect whomever they probe.
fn isolated(fault: &FaultKind, members: usize) -> impl Iterator<Item = &NodeIndex> {
    // Each side, with the number of nodes that it loses.
    let mut sides: Vec<(&[NodeIndex], usize)> = Vec::new();
    if let FaultKind::Partition { groups, one_way } = fault {
        let all: usize = groups.iter().map(Vec::len).sum();
        for (index, group) in groups.iter().enumerate() {
            // A one-way partition separates only the first group from the others.
            let lost = if *one_way && index > 0 { groups[0].len() } else { all - group.len() };
            sides.push((group, lost));
        }
    }
    if let Some([Some(from), Some(to)]) = cut_ends(fault) {
        sides.extend([(&from[..], to.len()), (&to[..], from.len())]);
    }
    sides.into_iter().filter(move |(_, lost)| 2 * lost >= members).flat_map(|(side, _)| side)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use uwasa_sim_scenario::Spec;

    use super::*;

    const SECOND: Nanos = 1_000_000_000;

    #[test]
    fn who_is_paused_is_sick_until_its_suspicions_have_run_out() {
        let text = "title = \"t\"\nnodes = 10\nduration = \"300s\"\n\
                    [[fault]]\nat = \"10s\"\nfor = \"5s\"\npause = [\"host2\"]\n\
                    [[fault]]\nat = \"20s\"\nfor = \"5s\"\npause = [\"host2\"]\n\
                    [[fault]]\nat = \"200s\"\ncut = { from = [\"host3\"] }\n\
                    [[fault]]\nat = \"200s\"\ncut = { from = [\"host4\"], to = [\"host5\"] }\n";
        let degraded = Degraded::new(
            &Spec::parse(text, Path::new("t.toml"), &[])
                .map(|it| it.root().clone())
                .expect("a valid scenario"),
        );
        // Four probe intervals, six times as long without a witness.
        let end = 25 * SECOND + 24 * SECOND;
        for (node, at, wanted) in [
            (1, 9 * SECOND, false),
            (1, 10 * SECOND, true),
            (1, 18 * SECOND, true),
            (1, end, true),
            (1, end + 1, false),
            (2, 199 * SECOND, false),
            (2, 299 * SECOND, true),
            (3, 250 * SECOND, false),
            (4, 250 * SECOND, false),
        ] {
            assert_eq!(degraded.at(node, at), wanted, "host{} at {at}", node + 1);
        }
    }

    #[test]
    fn a_host_that_is_cut_off_from_the_majority_is_no_healthy_observer() {
        let degraded = |fault: &str| -> Vec<NodeIndex> {
            let text = format!(
                "title = \"t\"\nnodes = 5\nduration = \"99s\"\n[[fault]]\nat = \"10s\"\nfor = \"5s\"\n{fault}\n"
            );
            let degraded = Degraded::new(
                &Spec::parse(&text, Path::new("t.toml"), &[])
                    .map(|it| it.root().clone())
                    .expect("a valid scenario"),
            );
            (0..5).filter(|node| degraded.at(*node, 16 * SECOND)).collect()
        };
        assert_eq!(degraded("partition = \"host2\""), [1]);
        assert_eq!(degraded("partition = \"host1..host3\""), [3, 4]);
        assert_eq!(degraded("cut = { from = [\"host2\"], to = [\"*\"] }"), [1]);
        assert_eq!(degraded("partition = { bridge = [\"host3\"] }"), [0; 0]);
    }
}
