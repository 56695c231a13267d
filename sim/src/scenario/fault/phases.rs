//! `cycle`: a fault that comes and goes. The phases are drawn when the scenario is read, each a fault of its own: all seeds
//! meet the same ones, so what differs between them is the cluster's doing.

use uwasa_core::rng::Rng;

use super::super::document::Value;
use super::super::field::Field;
use super::super::latency;
use super::super::problem::Problems;
use super::{Cycle, Fault, FaultKind};
use crate::scenario::{Latency, Nanos, NodeIndex, draw_latency};

/// Most phases of one block, so that a slip of units does not fill the memory.
const PHASES_MAX: usize = 100_000;
/// Most nodes that all of them name together: each phase has its own list.
const NAMED_MAX: usize = 10_000_000;
/// What phases are drawn from, a stream for each block and node.
const KEY: [u8; 32] = [0; 32];

/// How a fault comes and goes. The lengths are drawn as latencies are, each above 0.
pub(super) struct Rhythm {
    on: Latency,
    off: Latency,
    /// Whether each node has phases of its own, the first of them quiet. Otherwise all have the same, and begin with
    /// trouble.
    each: bool,
}

/// Reads `{ on = "512ms", off = { low = "1s", high = "9s" }, each = true }`.
pub(super) fn read(
    field: &Field<'_>,
    kind: Option<&FaultKind>,
    problems: &mut Problems<'_>,
) -> Option<Rhythm> {
    let mut table = field.table("a table such as { on = \"512ms\", off = \"64ms\" }", problems)?;
    let on = table.required("on", "on = \"512ms\", how long each anomaly lasts", problems);
    let off = table.required("off", "off = \"64ms\", the time between two", problems);
    let each = table.field("each");
    table.finish(&[], problems);
    let on = on.and_then(|field| length(&field, problems));
    let off = off.and_then(|field| length(&field, problems));
    let each_on = each.as_ref().map_or(Some(false), |field| field.boolean(problems));
    let everywhere = kind.is_some_and(|kind| kind.nature().nodes.is_none());
    if let Some(each) = each.filter(|_| each_on == Some(true) && everywhere) {
        each.refuse("applies only to host faults, not to network faults: leave it out", problems);
        return None;
    }
    Some(Rhythm { on: on?, off: off?, each: each_on? })
}

/// The length of a phase: a duration, or a distribution as latencies have it.
fn length(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Latency> {
    if !matches!(field.item.value, Value::Table(_)) {
        return field.positive(problems).map(Latency::Constant);
    }
    let length = latency::read(field, problems)?;
    if let Latency::Uniform { low: 0, .. } = length {
        field.refuse("low must be longer than \"0s\"", problems);
        return None;
    }
    Some(length)
}

impl Rhythm {
    /// What `fault`, written in block number `block`, becomes in a run of this duration.
    pub(super) fn apply(
        &self,
        mut fault: Fault,
        duration: Nanos,
        block: u64,
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<Fault>> {
        // Roles are resolved for each phase, so these must be faults of their own.
        if !fault.kind.has_roles()
            && let FaultKind::Pause { cycle, .. } | FaultKind::Block { cycle, .. } = &mut fault.kind
            && let Self { on: Latency::Constant(on), off: Latency::Constant(off), each: false } =
                self
        {
            *cycle = Some(Cycle { on: *on, off: *off });
            return Some(vec![fault]);
        }
        let end = fault.until.unwrap_or(duration);
        let nodes = fault.kind.nature().nodes.unwrap_or_default();
        let draws = |node| Rng::from_seed_stream(KEY, block << 32 | u64::from(node));
        let at_one =
            |node: &NodeIndex| self.phases(fault.kind.at_one(*node), fault.at, end, draws(*node));
        let most =
            (NAMED_MAX / if self.each { 1 } else { fault.kind.names().max(1) }).min(PHASES_MAX);
        let phases: Vec<Fault> = if self.each {
            nodes.iter().flat_map(at_one).take(most + 1).collect()
        } else {
            let kind = Some(fault.kind.clone());
            self.phases(kind, fault.at, end, draws(NodeIndex::MAX)).take(most + 1).collect()
        };
        if phases.len() > most {
            field.refuse(
                "has too many phases: the limit is 100,000, or less if the fault names many nodes; make `on` and `off` \
                 longer",
                problems,
            );
            return None;
        }
        Some(phases)
    }

    /// The active phases from `at` to `end`.
    fn phases(
        &self,
        kind: Option<FaultKind>,
        at: Nanos,
        end: Nanos,
        mut rng: Rng,
    ) -> impl Iterator<Item = Fault> {
        let mut next = at;
        if self.each {
            next = next.saturating_add(draw_latency(&self.off, &mut rng).max(1));
        }
        std::iter::from_fn(move || {
            let at = next;
            let until = at.saturating_add(draw_latency(&self.on, &mut rng).max(1));
            next = until.saturating_add(draw_latency(&self.off, &mut rng).max(1));
            let kind = kind.clone().filter(|_| at < end)?;
            Some(Fault { at, until: Some(until.min(end)), kind })
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::scenario::{Scenario, parse};

    const S: Nanos = 1_000_000_000;

    /// One of these faults comes and goes from 10 s to 100 s.
    fn read(fault: &str, cycle: &str) -> Result<Scenario, String> {
        let text = format!(
            "title = \"t\"\nnodes = 3\nduration = \"120s\"\n[[fault]]\nat = \"10s\"\nuntil = \"100s\"\n{fault}\n\
             cycle = {{ {cycle} }}\n"
        );
        parse(&text, Path::new("t.toml"), &[]).map_err(|errors| errors.to_string())
    }

    /// When each active phase begins and ends, at one host if it has its own.
    fn phases(scenario: &Scenario, node: Option<NodeIndex>) -> Vec<(Nanos, Nanos)> {
        let mine = |fault: &&Fault| {
            node.is_none_or(|node| fault.kind.nature().nodes.is_some_and(|all| all == [node]))
        };
        let faults = scenario.faults.iter().filter(mine);
        faults.map(|fault| (fault.at, fault.until.expect("every phase ends"))).collect()
    }

    #[test]
    fn every_fault_that_lasts_comes_and_goes() {
        for fault in [
            "slow = { nodes = \"*\", per_input = \"1ms\" }",
            "clock = { nodes = \"*\", drift = 0.1 }",
            "partition = [[\"host1\"], [\"host2\"], [\"host3\"]]",
            "cut = { from = \"*\" }",
            "degrade = { loss = 0.5 }",
        ] {
            let scenario = read(fault, "on = \"20s\", off = \"15s\"").expect(fault);
            let expected = [(10, 30), (45, 65), (80, 100)].map(|(from, to)| (from * S, to * S));
            assert_eq!(phases(&scenario, None), expected, "{fault}");
        }
        for fault in ["pause = \"*\"", "block = \"*\""] {
            let scenario = read(fault, "on = \"20s\", off = \"15s\"").expect(fault);
            let [Fault { kind, .. }] = &*scenario.faults else { panic!("one fault") };
            let (FaultKind::Pause { cycle, .. } | FaultKind::Block { cycle, .. }) = kind else {
                panic!("{kind:?}")
            };
            let cycle = cycle.as_ref().expect("it comes and goes");
            assert_eq!((cycle.on, cycle.off), (20 * S, 15 * S), "it draws nothing");
        }
    }

    #[test]
    fn drawn_phases_are_the_same_everywhere_unless_each_host_has_its_own() {
        let drawn =
            "on = { low = \"1s\", high = \"3s\" }, off = { median = \"5s\", p99 = \"20s\" }";
        for fault in ["pause = \"*\"", "slow = { nodes = \"*\", per_input = \"1ms\" }"] {
            let together = phases(&read(fault, drawn).expect(fault), None);
            assert!(together.len() > 4, "{together:?}");
            assert_eq!(together[0].0, 10 * S, "it begins with trouble");
            let scenario = read(fault, &format!("{drawn}, each = true")).expect(fault);
            let apart: Vec<_> = (0..3).map(|node| phases(&scenario, Some(node))).collect();
            assert!(apart[0] != apart[1] && apart[1] != apart[2], "{apart:?}");
            assert!(apart.iter().all(|it| it[0].0 > 10 * S), "each begins with quiet: {apart:?}");
            for (from, to) in apart.iter().flatten().chain(&together) {
                assert!((S..=3 * S).contains(&(to - from)) || *to == 100 * S, "{from} to {to}");
            }
            assert!(scenario.faults.is_sorted_by_key(|fault| fault.at));
        }
    }

    #[test]
    fn a_slip_of_units_is_refused_at_once() {
        let slow = "slow = { nodes = \"*\", per_input = \"1ms\" }";
        for each in ["", ", each = true"] {
            let error = read(slow, &format!("on = \"1us\", off = \"1us\"{each}"));
            assert!(error.expect_err("too many").contains("fault[0].cycle: has too many phases"));
        }
    }
}
