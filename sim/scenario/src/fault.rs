//! `[[fault]]`: what breaks, when, and for how long.

mod degrade;
mod keys;
mod kind;
mod network;
pub(super) mod phases;
mod process;
mod roles;

use uwasa_core::collections::Order as _;

use super::draws::Chance;
use super::field::{Field, Table};
use super::problem::{Place, Problems};
use super::select::Names;
use super::servers;
use super::units::{PPM, format_duration};
use crate::Nanos;
use keys::{Block, KEYS, Key};

pub use degrade::{Burst, Degradation};
pub(super) use kind::last_fault;
pub use kind::{Cycle, Effect, Fault, FaultKind, Nature, OnDisk};
pub use network::Transport;
pub(super) use process::{in_turn, wall_offset};
pub(super) use roles::without_roles;

/// A fault or a piece of work and where it was written.
pub(super) struct Placed<T> {
    pub(super) place: Place,
    pub(super) path: String,
    pub(super) value: T,
}

/// Reads all `[[fault]]` blocks, and sorts them into `faults` by time. Their lists of nodes may hold placeholders for roles.
/// `on_disk` is what a restarted process finds if its block has no key `snapshot`.
pub(super) fn read(
    root: &mut Table<'_>,
    duration: Option<Nanos>,
    (names, on_disk): (&Names, OnDisk),
    mut faults: Vec<Placed<Fault>>,
    chance: &Chance,
    problems: &mut Problems<'_>,
) -> Vec<Placed<Fault>> {
    let blocks = root.field("fault").and_then(|field| field.list("[[fault]] blocks", problems));
    let with_roles = root.field("servers").map(|_| names.with_roles());
    let names = with_roles.as_ref().unwrap_or(names);
    let departures = crate::churn::crashes(&faults);
    for (block, field) in (0..).zip(blocks.unwrap_or_default()) {
        if is_of_servers(&field, with_roles.is_some()) {
            continue;
        }
        if with_roles.is_some() && field.has_one_of(&["wipe"]) {
            field.refuse("`wipe` is for scenarios without servers: use `replace_server`", problems);
        }
        let table = field.table("a [[fault]] block", problems);
        let read = table.and_then(|table| {
            read_one(table, (block, chance), duration, (names, on_disk), problems)
        });
        let Some(all) = read else { continue };
        if all.first().is_none_or(|it| roles::check(it, &field, problems))
            && crate::churn::check_cycle(&all, &departures, names, &field, problems)
        {
            let placed = |value| Placed { place: field.place(), path: field.path.clone(), value };
            faults.extend(all.into_iter().map(placed));
        }
    }
    faults.order_by_key(|fault| fault.value.at);
    faults
}

/// Whether a block is about servers alone: it is read with them.
pub(super) fn is_of_servers(field: &Field<'_>, has_servers: bool) -> bool {
    field.has_one_of(&servers::FAULTS)
        && (has_servers || !field.has_one_of(&["wall_clock"]))
        && !KEYS
            .iter()
            .any(|it| !servers::FAULTS.contains(&it.name) && field.has_one_of(&[it.name]))
}

/// Reads `at` and refuses a time after the end of the run.
pub(super) fn read_at(
    table: &mut Table<'_>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    let field = table.required("at", "at = \"30s\"", problems)?;
    let at = field.duration(problems)?;
    refuse_after_end(&field, at, duration, problems);
    Some(at)
}

/// Refuses a time after the end of the run.
pub(super) fn refuse_after_end(
    field: &Field<'_>,
    at: Nanos,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) {
    if let Some(duration) = duration.filter(|duration| at > *duration) {
        field.refuse(
            format!(
                "{} is after the end of the run at {}: move it, or make `duration` longer",
                format_duration(at),
                format_duration(duration)
            ),
            problems,
        );
    }
}

fn read_one(
    mut table: Table<'_>,
    block: (u64, &Chance),
    duration: Option<Nanos>,
    (names, on_disk): (&Names, OnDisk),
    problems: &mut Problems<'_>,
) -> Option<Vec<Fault>> {
    let at = read_at(&mut table, duration, problems);
    let names = &names.at(at.unwrap_or(0));
    let ends = [table.field("for"), table.field("until")];
    let keys: Vec<_> = KEYS
        .iter()
        .map(|it| it.name)
        .filter(|it| !servers::FAULTS.contains(it))
        .chain(servers::FAULTS)
        .collect();
    let found = table
        .exactly_one(&keys, problems)
        .and_then(|(name, field)| Some((Key::named(name)?, field)));
    let reboots = found.as_ref().is_some_and(|(key, _)| key.name == "crash")
        && (table.field("cycle").is_some() || ends.iter().any(Option::is_some));
    let after_boot = if reboots { process::on_disk(&mut table, on_disk, problems) } else { None };
    let lasting = reboots || found.as_ref().is_none_or(|(key, _)| key.lasts);
    let cycle = if lasting { table.field("cycle") } else { None };
    let until = match ends {
        [Some(end), None] | [None, Some(end)] if !lasting => {
            end.refuse("does not apply to an instantaneous fault: leave it out", problems);
            None
        }
        ends => read_end(ends, at, duration, problems),
    };
    let (mut kind, mut every) = (None, None);
    if let Some((key, field)) = &found {
        let (table, ends) = (&mut table, until.is_some() || cycle.is_some());
        kind = (key.kind)(Block { field, table, names, ends, on_disk }, problems);
        every = if matches!(key.name, "restart" | "crash") { table.field("every") } else { None };
    }
    let rhythm = cycle.map(|field| {
        (phases::read(&field, kind.as_ref().map(phases::Named::by).as_ref(), problems), field)
    });
    let mut fault = at.zip(kind).map(|(at, kind)| Fault { at, until, kind });
    if let Some(fault) = fault.as_mut().filter(|_| rhythm.is_none()) {
        let step = every.as_ref().and_then(|it| crate::units::parse_duration(it.item.text()?).ok());
        crate::churn::aim_at_present_hosts(fault, step, names);
    }
    match fault.as_ref().map(|it| (it.at, &it.kind)) {
        Some((at, FaultKind::Crash { nodes })) if !reboots => {
            names.picker().note_down(nodes, Some(at))
        }
        Some((_, FaultKind::Restart { nodes, .. })) => names.picker().note_down(nodes, None),
        _ => {}
    }
    let rolling = every.map(|every| process::rolling(fault.clone(), &every, duration, problems));
    // These two are read with the servers.
    table.field("when").and_then(|_| table.field("delay"));
    table.finish(&HINTS, problems);
    let all = match (rolling, rhythm) {
        (Some(_), Some((_, field))) => {
            field.refuse("conflicts with `every`: give only one of the two", problems);
            return None;
        }
        (Some(in_turn), None) => in_turn?,
        (None, Some((rhythm, field))) => {
            rhythm?.apply(fault?, duration?, block, &field, problems)?
        }
        (None, None) => vec![fault?],
    };
    Some(if reboots { process::with_reboots(all, after_boot?, duration?) } else { all })
}

const HINTS: [(&str, &str); 11] = [
    ("churn", "write churn = \"10%/m\" at the top of the file"),
    ("cycle", "this fault is instantaneous"),
    ("stuck", "it is for `block`"),
    ("keep_state", "it is for `restart`, `move`, `rekey`, and a `crash` that ends"),
    ("snapshot", "it is for `restart`, `move`, `rekey`, and a `crash` that ends"),
    ("per_input", "write slow = { nodes = [\"host3\"], per_input = \"20ms\" }"),
    ("drift", "write clock = { nodes = [\"host3\"], drift = 0.01 }"),
    ("jump", "write clock = { nodes = [\"host3\"], jump = \"30s\" }"),
    ("every", "it is for `restart` and `crash`, the time between one node and the next"),
    ("one_way", "it is for `partition`"),
    ("heal", "a fault heals by itself at the end of `for` or `until`"),
];

/// Reads `for` and `until`, of which one may be there: when something that begins at `at` ends.
pub(super) fn read_end(
    ends: [Option<Field<'_>>; 2],
    at: Option<Nanos>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    match ends {
        [Some(span), Some(_)] => {
            span.refuse("conflicts with `until`: give only one of the two", problems);
            None
        }
        [Some(span), None] => read_for(&span, at, duration, problems),
        [None, Some(end)] => read_until(&end, at, duration, problems),
        [None, None] => None,
    }
}

fn read_for(
    field: &Field<'_>,
    at: Option<Nanos>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    let end = at?.saturating_add(field.positive(problems)?);
    if let Some(duration) = duration.filter(|duration| end > *duration) {
        field.refuse(
            format!(
                "ends at {}, after the end of the run at {}: shorten it, or leave it out for a permanent fault",
                format_duration(end),
                format_duration(duration)
            ),
            problems,
        );
    }
    Some(end)
}

fn read_until(
    field: &Field<'_>,
    at: Option<Nanos>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    let end = field.duration(problems)?;
    refuse_after_end(field, end, duration, problems);
    if let Some(at) = at.filter(|at| end <= *at) {
        field.refuse(
            format!(
                "ends at {}, and starts at {} (`at`): the end must be later",
                format_duration(end),
                format_duration(at)
            ),
            problems,
        );
    }
    Some(end)
}
