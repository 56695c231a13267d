//! `cycle`: a fault that comes and goes. The phases and their targets are drawn when the scenario is read, each a fault of its
//! own. The module `draws` decides whether all seeds meet the same ones.

use std::ops::Range;

use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;

use super::super::amount::Amount;
use super::super::document::Value;
use super::super::draws::Chance;
use super::super::field::Field;
use super::super::latency;
use super::super::problem::Problems;
use super::{Cycle, Fault, FaultKind};
use crate::{Latency, Nanos, NodeIndex, Role, draw_latency};

/// Most phases of one block, so that a slip of units does not fill the memory.
const PHASES_MAX: usize = 100_000;
/// Most nodes that all of them name together: each phase has its own list.
const NAMED_MAX: usize = 10_000_000;

/// How a fault comes and goes. The lengths are drawn as latencies are, each above 0.
#[derive(Debug)]
pub(crate) struct Rhythm {
    on: Latency,
    off: Latency,
    targets: Targets,
}

/// Which of a fault's nodes a phase affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Targets {
    All,
    /// Each node has its own phases, and begins with a quiet one.
    Each,
    /// So many, drawn for each phase.
    Pick(usize),
    /// All, in a new order for each phase.
    Shuffle,
}

/// The nodes that a fault names, which decide the keys that its `cycle` takes.
pub(crate) enum Named {
    Hosts(Vec<NodeIndex>),
    /// The sides of a partition, one after the other.
    Sides(Vec<NodeIndex>),
    /// `from` of a cut or degradation, or else `to`; empty if it has neither.
    End(Vec<NodeIndex>),
}

impl Named {
    pub(super) fn by(kind: &FaultKind) -> Self {
        if let FaultKind::Partition { groups, .. } = kind {
            return Self::Sides(groups.concat());
        }
        let first = kind.clone().lists().into_iter().next().map(std::mem::take).unwrap_or_default();
        if kind.nature().nodes.is_some() { Self::Hosts(first) } else { Self::End(first) }
    }

    fn nodes(&self) -> &[NodeIndex] {
        let (Self::Hosts(nodes) | Self::Sides(nodes) | Self::End(nodes)) = self;
        nodes
    }

    fn refusal(&self, targets: Targets) -> Option<String> {
        let (len, has_roles) =
            (self.nodes().len(), self.nodes().iter().any(|it| Role::of(*it).is_some()));
        Some(match (targets, self) {
            (Targets::Each, Self::Sides(_) | Self::End(_)) => {
                "applies only to host faults, not to network faults: leave it out".into()
            }
            (Targets::Pick(_), Self::Sides(_)) => "does not apply to a partition: write shuffle = true".into(),
            (Targets::Shuffle, Self::Hosts(_) | Self::End(_)) => {
                "applies only to the sides of a partition: for a random host write pick = 1".into()
            }
            (Targets::Pick(_) | Targets::Shuffle, _) if has_roles => {
                "cannot draw from roles, which each phase resolves anew: name the hosts, or leave it out".into()
            }
            (Targets::Pick(count), _) if count > len => {
                format!("is {count}, and the fault names {len} hosts: pick fewer, or name more")
            }
            _ => return None,
        })
    }
}

/// An active phase.
pub(crate) struct Phase {
    pub(crate) at: Nanos,
    pub(crate) until: Nanos,
    pub(crate) nodes: Vec<NodeIndex>,
}

/// Reads `{ on = "512ms", off = { low = "1s", high = "9s" }, each = true }`.
pub(crate) fn read(
    field: &Field<'_>,
    named: Option<&Named>,
    problems: &mut Problems<'_>,
) -> Option<Rhythm> {
    let mut table = field.table("a table such as { on = \"512ms\", off = \"64ms\" }", problems)?;
    let on = table.required("on", "on = \"512ms\", how long each anomaly lasts", problems);
    let off = table.required("off", "off = \"64ms\", the time between two", problems);
    let mut chosen = Vec::new();
    for (key, targets) in [("each", Targets::Each), ("shuffle", Targets::Shuffle)] {
        let switch = table.field(key).filter(|it| it.boolean(problems) == Some(true));
        chosen.extend(switch.map(|it| (targets, it)));
    }
    chosen.extend(table.field("pick").and_then(|it| {
        let count = match Amount::of_value(&it.item.value) {
            Some(Ok(share @ Amount::Share(_))) => share.among(named?.nodes().len().max(1)),
            Some(Err(error)) => Err(error),
            _ => Ok(usize::try_from(it.integer(1, NAMED_MAX as u64, problems)?).ok()?),
        };
        Some((Targets::Pick(count.map_err(|error| it.refuse(error, problems)).ok()?), it))
    }));
    table.finish(&[], problems);
    let on = on.and_then(|field| length(&field, problems));
    let off = off.and_then(|field| length(&field, problems));
    let targets = match chosen.as_slice() {
        [] => Targets::All,
        [(targets, field)] => {
            if let Some(refusal) = named.and_then(|it| it.refusal(*targets)) {
                field.refuse(refusal, problems);
                return None;
            }
            *targets
        }
        _ => {
            field.refuse(
                "takes only one of `each`, `pick` and `shuffle`: leave the others out",
                problems,
            );
            return None;
        }
    };
    Some(Rhythm { on: on?, off: off?, targets })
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
        block: (u64, &Chance),
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<Fault>> {
        // Roles are resolved for each phase, so these must be faults of their own.
        if !fault.kind.has_roles()
            && let FaultKind::Pause { cycle, .. } | FaultKind::Block { cycle, .. } = &mut fault.kind
            && let Self {
                on: Latency::Constant(on),
                off: Latency::Constant(off),
                targets: Targets::All,
            } = self
        {
            *cycle = Some(Cycle { on: *on, off: *off });
            return Some(vec![fault]);
        }
        let (time, named) = (fault.at..fault.until.unwrap_or(duration), Named::by(&fault.kind));
        let unchanged = fault.kind.names() - named.nodes().len();
        let phases = self.phases(&named, unchanged, time, block, field, problems)?;
        let of = |Phase { at, until, nodes }| Fault {
            at,
            until: Some(until),
            kind: aimed(&fault.kind, nodes),
        };
        Some(phases.into_iter().map(of).collect())
    }

    /// The active phases within `time`. Each will also hold a copy of `unchanged` other nodes, which count towards the limit.
    pub(crate) fn phases(
        &self,
        named: &Named,
        unchanged: usize,
        time: Range<Nanos>,
        (block, chance): (u64, &Chance),
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<Phase>> {
        let nodes = named.nodes();
        if self.is_random(nodes.len()) {
            chance.record(&format!("{block} {self:?} {nodes:?} {time:?}"));
        }
        let series = |nodes: Vec<NodeIndex>, stream: NodeIndex| {
            self.series(nodes, time.clone(), chance.stream(block << 32 | u64::from(stream)))
        };
        let is_each = self.targets == Targets::Each;
        let most = (NAMED_MAX / if is_each { 1 } else { (nodes.len() + unchanged).max(1) })
            .min(PHASES_MAX);
        let phases: Vec<Phase> = if is_each {
            nodes.iter().flat_map(|node| series(vec![*node], *node)).take(most + 1).collect()
        } else {
            series(nodes.to_vec(), NodeIndex::MAX).take(most + 1).collect()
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

    /// Whether two draws for this many nodes can differ.
    fn is_random(&self, nodes: usize) -> bool {
        let varies = |length: &Latency| match length {
            Latency::Constant(_) => false,
            Latency::Uniform { low, high } => low != high,
            Latency::LogNormal { median, p99, .. } => median != p99,
        };
        let has_choice = match self.targets {
            Targets::All | Targets::Each => false,
            Targets::Pick(count) => count < nodes,
            Targets::Shuffle => nodes > 1,
        };
        has_choice || varies(&self.on) || varies(&self.off)
    }

    /// The phases that these nodes share.
    fn series(
        &self,
        all: Vec<NodeIndex>,
        time: Range<Nanos>,
        mut rng: Rng,
    ) -> impl Iterator<Item = Phase> {
        let mut next = time.start;
        if self.targets == Targets::Each {
            next = next.saturating_add(draw_latency(&self.off, &mut rng).max(1));
        }
        std::iter::from_fn(move || {
            let (at, mut nodes) = (next, all.clone());
            let until = at.saturating_add(draw_latency(&self.on, &mut rng).max(1));
            next = until.saturating_add(draw_latency(&self.off, &mut rng).max(1));
            if let Targets::Pick(_) | Targets::Shuffle = self.targets {
                rng.shuffle(&mut nodes);
            }
            if let Targets::Pick(count) = self.targets {
                nodes.truncate(count);
                nodes.order();
            }
            (at < time.end).then(|| Phase { at, until: until.min(time.end), nodes })
        })
    }
}

/// The fault with these nodes in place of those of [`Named::by`].
fn aimed(kind: &FaultKind, nodes: Vec<NodeIndex>) -> FaultKind {
    let mut kind = kind.clone();
    if let FaultKind::Partition { groups, .. } = &mut kind {
        groups.iter_mut().flatten().zip(nodes).for_each(|(place, node)| *place = node);
    } else if let Some(first) = kind.lists().into_iter().next() {
        *first = nodes;
    }
    kind
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{Scenario, Spec};

    const S: Nanos = 1_000_000_000;

    /// One of these faults comes and goes from 10 s to 100 s.
    fn read(fault: &str, cycle: &str) -> Result<Scenario, String> {
        let text = format!(
            "title = \"t\"\nnodes = 3\nduration = \"120s\"\n[[fault]]\nat = \"10s\"\nuntil = \"100s\"\n{fault}\n\
             cycle = {{ {cycle} }}\n"
        );
        Spec::parse(&text, Path::new("t.toml"), &[])
            .map(|it| it.root().clone())
            .map_err(|errors| errors.to_string())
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
