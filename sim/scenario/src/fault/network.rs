//! Cuts of the network: `partition` and `cut`.

use std::collections::BTreeSet;

use uwasa_core::collections::{CollectTree as _, Order as _};

use super::super::amount::Amount;
use super::super::document::Value;
use super::super::field::{Field, Table};
use super::super::problem::Problems;
use super::super::select::Names;
use super::super::units::PPM;
use super::Block;
use crate::{FaultKind, NodeIndex};

/// Which packets a cut stops.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transport {
    /// Datagrams.
    Udp,
    /// Segments of streams.
    Tcp,
    /// Both.
    Both,
}

impl Transport {
    /// Whether it is about datagrams.
    #[must_use]
    pub const fn datagrams(self) -> bool {
        matches!(self, Self::Udp | Self::Both)
    }

    /// Whether it is about streams.
    #[must_use]
    pub const fn streams(self) -> bool {
        matches!(self, Self::Tcp | Self::Both)
    }
}

/// Reads `partition`: one side, sides, shares, a ring, or two halves and a bridge.
pub(super) fn partition(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, table, names, .. } = block;
    let one_way = table.field("one_way");
    let one_way_on = one_way.as_ref().and_then(|field| field.boolean(problems)).unwrap_or(false);
    if !matches!(field.item.value, Value::Table(_)) {
        let groups = with_replacements(groups(field, names, problems)?, names);
        return Some(FaultKind::Partition { groups, one_way: one_way_on });
    }
    let mut table = field.table("sides, { ring = 2 } or { bridge = [\"host1\"] }", problems)?;
    let shape = table.exactly_one(&["ring", "bridge"], problems);
    table.finish(&[("neighbours", "the number of neighbours is the value of `ring`")], problems);
    match shape? {
        ("ring", ring) => {
            if let Some(one_way) = one_way.filter(|_| one_way_on) {
                one_way
                    .refuse("does not apply to a ring, which has no sides: leave it out", problems);
                return None;
            }
            let nodes = names.members().count() as u64;
            // With one neighbour less than half the others on each side, some node is out of reach.
            let most = nodes.saturating_sub(2) / 2;
            if nodes == 0 {
                return None;
            }
            if most == 0 {
                ring.refuse(
                    format!("has no effect with {nodes} nodes: a ring needs 4 or more"),
                    problems,
                );
                return None;
            }
            let reach = ring.integer(1, most, problems)?;
            Some(FaultKind::Ring { reach: u32::try_from(reach).ok()? })
        }
        (_, bridge) => {
            let mut bridge_nodes = names.select_members(&bridge, problems)?;
            // A count may have chosen a host that churn adds. All hosts of its place are then the bridge.
            let places = names.replacements().filter(|it| bridge_nodes.contains(&it.0));
            bridge_nodes.extend(Vec::from_iter(places.map(|it| it.1)));
            let others: Vec<NodeIndex> =
                names.originals().filter(|node| !bridge_nodes.contains(node)).collect();
            if others.len() < 2 {
                bridge.refuse("leaves too few nodes for two halves: name fewer nodes", problems);
                return None;
            }
            let (first, second) = others.split_at(others.len().div_ceil(2));
            let groups = with_replacements(vec![first.to_vec(), second.to_vec()], names);
            Some(FaultKind::Partition { groups, one_way: one_way_on })
        }
    }
}

/// Reads `cut`, which drops packets from some nodes to others.
pub(super) fn cut(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, names, .. } = block;
    let wanted = "a table such as { from = [\"host3\"], to = [\"*\"], transport = \"udp\" }";
    let mut table = field.table(wanted, problems)?;
    let (from, to) = (table.field("from"), table.field("to"));
    let transport = transport(&mut table, problems);
    table.finish(&[("one_way", "a cut is always one-way")], problems);
    if from.is_none() && to.is_none() {
        field.refuse(
            "names no node: give it `from`, `to` or both; for all packets write from = \"*\"",
            problems,
        );
        return None;
    }
    // A missing end means all nodes; a wrong one has been reported.
    let mut end = |field: Option<Field<'_>>| match field {
        Some(field) => names.select(&field, problems).map(Some),
        None => Some(None),
    };
    let (from, to) = (end(from), end(to));
    Some(FaultKind::Cut { from: from?, to: to?, transport: transport? })
}

fn transport(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<Transport> {
    let Some(field) = table.field("transport") else { return Some(Transport::Both) };
    field.word(
        &[("udp", Transport::Udp), ("tcp", Transport::Tcp), ("both", Transport::Both)],
        problems,
    )
}

/// `[["host1"], ["host2..host9"]]`, or sizes such as `[0.3, 0.7]`.
fn groups(
    field: &Field<'_>,
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<Vec<Vec<NodeIndex>>> {
    if let Value::String(_) | Value::Integer(_) | Value::Float(_) = field.item.value {
        return one_side(field, names, problems);
    }
    let wanted =
        "sides such as [[\"host1..host3\"], [\"host4..host9\"]] or shares such as [0.3, 0.7]";
    let sides = field.list(wanted, problems)?;
    if sides.len() < 2 {
        field.refuse(
            format!("has {} side, and must have two or more: {wanted}", sides.len()),
            problems,
        );
        return None;
    }
    let size = |side: &Field<'_>| {
        let is_name = side.item.text().is_some_and(|it| names.is_taken(it));
        Amount::of_value(&side.item.value).filter(|_| !is_name)
    };
    if let Some(sizes) = sides.iter().map(size).collect::<Option<Vec<_>>>() {
        let read = |(size, side): (Result<_, String>, &Field<'_>)| {
            size.map_err(|it| side.refuse(it, problems)).ok()
        };
        let sizes = sizes.into_iter().zip(&sides).map(read).collect::<Option<Vec<_>>>()?;
        return sized(field, &sizes, names, problems);
    }
    let groups: Vec<Option<Vec<NodeIndex>>> =
        sides.iter().map(|side| names.select(side, problems)).collect();
    let groups = groups.into_iter().collect::<Option<Vec<_>>>()?;
    let mut all: Vec<NodeIndex> = groups.iter().flatten().copied().collect();
    all.order();
    if let Some(twice) = all.windows(2).find(|pair| pair[0] == pair[1]) {
        field.refuse(
            format!("{} is on two sides: a node can be on only one", names.name(twice[0])),
            problems,
        );
        return None;
    }
    Some(groups)
}

/// `"host3"`, `"host1..host9"`, `"10%"` or the name of a region: these against all others.
fn one_side(
    field: &Field<'_>,
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<Vec<Vec<NodeIndex>>> {
    let side = names.select(field, problems)?;
    let others: Vec<NodeIndex> = names.members().filter(|node| !side.contains(node)).collect();
    if others.is_empty() {
        field.refuse("partitions nothing: all nodes are on this side", problems);
        return None;
    }
    Some(vec![side, others])
}

/// Cuts the node list, in its own order, into sides of these sizes.
fn sized(
    field: &Field<'_>,
    sizes: &[Amount],
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<Vec<Vec<NodeIndex>>> {
    let (nodes, ppm) = (Vec::from_iter(names.originals()), u64::from(PPM));
    let all = nodes.len() as u64;
    // The ends are rounded, and not the sizes, so that shares that add up to 1 leave no node out.
    let mut ends = vec![0_u64];
    for size in sizes {
        let millionths = match *size {
            Amount::Count(count) => count.saturating_mul(ppm),
            Amount::Share(share) => all * u64::from(share),
        };
        ends.push(ends[ends.len() - 1].saturating_add(millionths));
    }
    if nodes.is_empty() {
        return None;
    }
    if ends.iter().any(|end| *end > all * ppm) {
        let has_counts = sizes.iter().any(|it| matches!(it, Amount::Count(_)));
        let wrong = if has_counts {
            format!("the sides add up to more than the {all} nodes")
        } else {
            "the shares add up to more than 1".into()
        };
        field.refuse(wrong, problems);
        return None;
    }
    let cut = |end: u64| usize::try_from((end + ppm / 2) / ppm).unwrap_or(nodes.len());
    let groups = Vec::from_iter(ends.windows(2).map(|it| nodes[cut(it[0])..cut(it[1])].to_vec()));
    if groups.iter().any(Vec::is_empty) {
        field.refuse("one of the sides has no node: give it a larger share", problems);
        return None;
    }
    Some(groups)
}

/// Puts each host that churn adds on the side of the host whose place it takes.
fn with_replacements(mut groups: Vec<Vec<NodeIndex>>, names: &Names) -> Vec<Vec<NodeIndex>> {
    let (originals, members) = (names.originals(), names.members());
    if originals == members {
        return groups;
    }
    for group in &mut groups {
        let mut side: BTreeSet<NodeIndex> = group.iter().copied().collect_tree();
        // A replacement that a count has chosen brings its whole place along.
        let moved = Vec::from_iter(names.replacements().filter(|it| side.contains(&it.0)));
        side.retain(|node| originals.contains(node) || !members.contains(node));
        side.extend(moved.into_iter().map(|it| it.1));
        *group = side.into_iter().collect();
    }
    let mut placed = BTreeSet::new();
    for group in &mut groups {
        group.retain(|node| placed.insert(*node));
        let later = names.replacements().filter(|it| group.binary_search(&it.1).is_ok());
        group.extend(Vec::from_iter(later.map(|it| it.0)));
    }
    groups
}
