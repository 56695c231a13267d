//! Faults of processes and of identities: what each takes besides its nodes.

use super::super::document::Value;
use super::super::field::{Field, Table};
use super::super::nodes::socket_addr;
use super::super::problem::Problems;
use super::super::settings::keyring;
use super::super::units::{format_duration, parse_share};
use super::Block;
use crate::{Fault, FaultKind, Nanos, NodeIndex, OnDisk, Role};

/// The largest drift, in millionths: a clock that runs twice as fast, or half as fast.
const DRIFT_MAX: (u32, u32) = (500_000, 1_000_000);
const SNAPSHOTS: [(&str, OnDisk); 4] = [
    ("kept", OnDisk::Kept),
    ("none", OnDisk::None),
    ("torn", OnDisk::Torn),
    ("stale", OnDisk::Stale),
];

pub(super) fn crash(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    Some(FaultKind::Crash { nodes: block.names.select(block.field, problems)? })
}

pub(super) fn pause(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    Some(FaultKind::Pause { nodes: block.names.select(block.field, problems)?, cycle: None })
}

pub(super) fn add_server(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let names = block.names.among(block.names.picker().spares());
    Some(FaultKind::AddServer { nodes: names.select(block.field, problems)? })
}

pub(super) fn replace_server(
    block: Block<'_, '_>,
    problems: &mut Problems<'_>,
) -> Option<FaultKind> {
    let names = block.names.among(block.names.picker().servers()).restarting();
    Some(FaultKind::ReplaceServer { nodes: names.select(block.field, problems)? })
}

pub(super) fn wipe(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    Some(FaultKind::Wipe { nodes: block.names.select(block.field, problems)? })
}

pub(super) fn wall_clock(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let nodes = block.names.select(block.field, problems);
    let offset = wall_offset(block.table, problems);
    Some(FaultKind::WallClock { nodes: nodes?, offset: offset? })
}

pub(crate) fn wall_offset(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<i64> {
    table
        .required("offset", "offset = \"-30s\", by which the clock is wrong", problems)?
        .signed_duration(problems)
}

/// `block`: nodes, and `stuck` beside them.
pub(super) fn block(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, table, names, .. } = block;
    let stuck = table.field("stuck").map_or(Some(false), |field| field.boolean(problems));
    let nodes = names.select(field, problems);
    Some(FaultKind::Block { nodes: nodes?, cycle: None, stuck: stuck? })
}

/// `slow = { nodes = ["host3"], per_input = "20ms" }`.
pub(super) fn slow(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, names, .. } = block;
    let wanted = "a table such as { nodes = [\"host3\"], per_input = \"20ms\" }";
    let mut table = field.table(wanted, problems)?;
    let nodes = table.required("nodes", "nodes = [\"host3\"]", problems);
    let cost =
        table.required("per_input", "per_input = \"20ms\", the CPU time per input", problems);
    table.finish(&[], problems);
    let nodes = nodes.and_then(|field| names.select(&field, problems));
    let per_input = cost.and_then(|field| field.positive(problems));
    Some(FaultKind::Slow { nodes: nodes?, per_input: per_input? })
}

/// `clock = { nodes = ["host3"], drift = -0.01, jump = "30s" }`.
pub(super) fn clock(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, names, ends, .. } = block;
    let wanted = "a table such as { nodes = [\"host3\"], drift = 0.01, jump = \"30s\" }";
    let mut table = field.table(wanted, problems)?;
    let nodes = table.required("nodes", "nodes = [\"host3\"]", problems);
    let (drift, jump) = (table.field("drift"), table.field("jump"));
    table.finish(&[], problems);
    let nodes = nodes.and_then(|field| names.select(&field, problems));
    if drift.is_none() && jump.is_none() {
        field.refuse("changes nothing: give it `drift`, `jump` or both", problems);
        return None;
    }
    if drift.is_none() && ends {
        field.refuse(
            "has only a jump, which is instantaneous: leave `for`, `until` and `cycle` out, or add `drift`",
            problems,
        );
    }
    let drift_ppm = drift.map_or(Some(0), |field| signed_share(&field, problems));
    if let Some(back) =
        jump.as_ref().filter(|it| it.item.text().is_some_and(|it| it.starts_with('-')))
    {
        back.refuse(
            "is negative, and a monotonic clock never goes back: to set the time of day back, use the fault `wall_clock`",
            problems,
        );
        return None;
    }
    let jump = jump.map_or(Some(0), |field| field.positive(problems));
    Some(FaultKind::Clock { nodes: nodes?, drift_ppm: drift_ppm?, jump: jump? })
}

/// A share with a sign, in millionths.
fn signed_share(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<i32> {
    let (value, negative) = match field.item.value {
        Value::Float(value) => (value.abs(), value < 0.0),
        Value::Integer(_)
        | Value::String(_)
        | Value::Bool(_)
        | Value::Other(_)
        | Value::Array(_)
        | Value::Table(_) => {
            field.refuse(
                "is not a share: write 0.01 for a clock that runs 1 % fast, -0.01 for one that runs 1 % slow",
                problems,
            );
            return None;
        }
    };
    let most = if negative { DRIFT_MAX.0 } else { DRIFT_MAX.1 };
    let share = parse_share(value).ok().filter(|share| (1..=most).contains(share));
    let Some(share) = share else {
        field.refuse(
            "is out of range: drift must be from -0.5 (half as fast) to 1.0 (twice as fast), and not 0",
            problems,
        );
        return None;
    };
    let share = i32::try_from(share).ok()?;
    Some(if negative { -share } else { share })
}

/// What the next process finds: `snapshot = "torn"`, or the older `keep_state = true`.
pub(super) fn on_disk(
    table: &mut Table<'_>,
    default: OnDisk,
    problems: &mut Problems<'_>,
) -> Option<OnDisk> {
    let (snapshot, keep_state) = (table.field("snapshot"), table.field("keep_state"));
    match (snapshot, keep_state) {
        (Some(_), Some(keep_state)) => {
            keep_state.refuse("is redundant with `snapshot`: leave it out", problems);
            None
        }
        (Some(snapshot), None) => snapshot.word(&SNAPSHOTS, problems),
        (None, Some(keep_state)) => {
            let keeps = keep_state.boolean(problems)?;
            Some(if keeps { OnDisk::Kept } else { OnDisk::None })
        }
        (None, None) => Some(default),
    }
}

pub(super) fn restart(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let snapshot = on_disk(block.table, block.on_disk, problems);
    let nodes = block.names.restarting().select(block.field, problems)?;
    let runs = |node: &NodeIndex| Role::of(*node).is_some_and(|(role, _)| role != Role::Down);
    let running = nodes.iter().any(runs);
    Some(FaultKind::Restart { nodes, snapshot: snapshot?, running })
}

/// Turns each `crash` that ends into a crash and a restart.
pub(super) fn with_reboots(phases: Vec<Fault>, snapshot: OnDisk, duration: Nanos) -> Vec<Fault> {
    let mut faults = Vec::new();
    for Fault { at, until, kind } in phases {
        // A host loses its role when it crashes.
        let nodes = match kind.nature().nodes {
            Some(nodes) if !kind.has_roles() => nodes.to_vec(),
            _ => vec![Role::Down.placeholder()],
        };
        faults.push(Fault { at, until: None, kind });
        let kind = FaultKind::Restart { nodes, snapshot, running: false };
        faults.extend(until.filter(|at| *at < duration).map(|at| Fault { at, until: None, kind }));
    }
    faults
}

/// Splits a restart or a crash with `every` into one for each node. A restart applies whether the node runs or not, and each
/// crash lasts as long as the first.
pub(super) fn rolling(
    fault: Option<Fault>,
    every: &Field<'_>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Vec<Fault>> {
    let Fault { at, until, kind } = fault?;
    let nodes = kind.nature().nodes?;
    if matches!(kind, FaultKind::Crash { .. }) && nodes.contains(&Role::Followers.placeholder()) {
        every.refuse("cannot take \"followers\" in turn: name the hosts", problems);
        return None;
    }
    let one = |(&node, start): (&NodeIndex, Nanos)| Fault {
        at: start,
        until: until.map(|until| start.saturating_add(until.saturating_sub(at))),
        kind: if let FaultKind::Restart { snapshot, .. } = kind {
            FaultKind::Restart { nodes: vec![node], snapshot, running: true }
        } else {
            FaultKind::Crash { nodes: vec![node] }
        },
    };
    Some(nodes.iter().zip(in_turn(at, nodes.len(), every, duration, problems)?).map(one).collect())
}

/// The times of `count` nodes that take turns from `at` on.
pub(crate) fn in_turn(
    at: Nanos,
    count: usize,
    every: &Field<'_>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Vec<Nanos>> {
    let step = every.positive(problems)?;
    let times =
        Vec::from_iter((0..count as u64).map(|it| at.saturating_add(step.saturating_mul(it))));
    if let Some((&last, duration)) = times.last().zip(duration).filter(|(last, end)| *last > end) {
        every.refuse(
            format!(
                "puts the last of {count} nodes at {}, after the end of the run at {}: shorten it, or make `duration` longer",
                format_duration(last),
                format_duration(duration)
            ),
            problems,
        );
    }
    Some(times)
}

/// `move = { node = "host3", to = "10.9.0.3:7946" }`.
pub(super) fn moves(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, table, names, .. } = block;
    let snapshot = on_disk(table, block.on_disk, problems);
    let wanted = "a table such as { node = \"host3\", to = \"10.9.0.3:7946\" }";
    let mut table = field.table(wanted, problems)?;
    let node = table.required("node", "node = \"host3\"", problems);
    let to = table.required("to", "to = \"10.9.0.3:7946\", its new address", problems);
    table.finish(&[], problems);
    let node = node.and_then(|field| names.member(&field, problems));
    let to = to.and_then(|field| socket_addr(&field, PORT_DEFAULT, problems));
    Some(FaultKind::Move { node: node?, to: to?, snapshot: snapshot? })
}

/// Port of a new address unless the file says otherwise: Serf's.
const PORT_DEFAULT: u16 = 7_946;

/// `rekey = { nodes = ["host3"], keys = ["…"] }`.
pub(super) fn rekey(block: Block<'_, '_>, problems: &mut Problems<'_>) -> Option<FaultKind> {
    let Block { field, table, names, .. } = block;
    let snapshot = on_disk(table, block.on_disk, problems);
    let wanted = "a table such as { nodes = [\"host3\"], keys = [\"AAECAwQFBgcICQoLDA0ODw==\"] }";
    let mut table = field.table(wanted, problems)?;
    let nodes = table.required("nodes", "nodes = [\"host3\"]", problems);
    let keys = table.required("keys", "keys = [], which switches encryption off", problems);
    table.finish(&[("key", "write keys = [\"…\"], with the primary key first")], problems);
    let nodes = nodes.and_then(|field| names.select(&field, problems));
    let keyring = keys.and_then(|field| keyring(&field, problems));
    Some(FaultKind::Rekey { nodes: nodes?, keyring: keyring?, snapshot: snapshot? })
}
