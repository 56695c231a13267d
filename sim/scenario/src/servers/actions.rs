//! Faults of disks and services, changes of servers, and the commands of operators.

use uwasa_core::collections::Order as _;

use super::repeat::Repeat;
use super::{Action, ActionKind, Around, Failure, Hang, Role, RoleFault, Servers};
use crate::draws::Chance;
use crate::fault::{Placed, read_at, read_end};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::select::Names;
use crate::{Fault, FaultKind, Nanos, NodeIndex, format_duration};

/// The `[[fault]]` keys that become actions.
pub(crate) const FAULTS: [&str; 22] = [
    "hang_disk",
    "fill_disk",
    "zero_disk",
    "truncate_disk",
    "tear_disk",
    "fail_service",
    "wall_clock",
    "slow_disk",
    "busy_raft",
    "delay_raft",
    "firewall",
    "clone_disk",
    "copy_disk",
    "move_disk",
    "roll_back_disk",
    "corrupt_snapshot",
    "reconfigure",
    "maintenance",
    "drift_catalog",
    "slow_download",
    "diverge",
    "revoke_token",
];
/// The `[[fault]]` keys that become restarts.
pub(super) const RESTARTS: [&str; 2] = ["add_server", "replace_server"];
/// The `[[work]]` keys that become actions.
pub const OPERATIONS: [&str; 16] = [
    "remove_server",
    "terminate",
    "backup",
    "restore",
    "transfer_leader",
    "recover",
    "register",
    "deregister",
    "reload",
    "remove_peer",
    "confirm_move",
    "verify",
    "ready",
    "replace_ca",
    "claim_clients",
    "doctor",
];

const FAILURES: [(&str, Failure); 3] =
    [("exit", Failure::Exit), ("hang", Failure::Hang), ("warn", Failure::Warn)];
const HINTS: [(&str, &str); 6] = [
    ("when", "it is for faults of hosts and of the network, such as `crash` and `partition`"),
    ("replacing", "it is for `tear_disk`"),
    ("offset", "it is for `wall_clock`"),
    ("count", "this happens once per block: write a block for each time"),
    ("on", "it is for `fail_service`, `register`, `deregister` and `drift_catalog`"),
    ("how", "it is for `fail_service` and `drift_catalog`"),
];

/// Reads these `[[fault]]` and `[[work]]` blocks into `servers`.
pub(super) fn read(
    faults: &[Field<'_>],
    operations: &[Field<'_>],
    around: &Around<'_>,
    chance: &Chance,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) {
    if faults.is_empty() && operations.is_empty() {
        return;
    }
    let names = around.names.with_roles();
    let around = Around { names: &names, ..*around };
    let faults = faults.iter().map(|block| (block, &FAULTS[..]));
    let mut restores = Vec::new();
    let blocks = faults.chain(operations.iter().map(|block| (block, &OPERATIONS[..])));
    let mut actions = Vec::new();
    for (number, (block, keys)) in (0..).zip(blocks) {
        let Some(mut table) = block.table("a block", problems) else { continue };
        let repeat = Repeat::read(&mut table);
        let Some(action) = action(table, keys, &around, servers, problems) else { continue };
        let all = repeat.expand(action, (number, chance), around.duration, problems);
        actions.extend(all.into_iter().flatten().map(|action| (block, action)));
    }
    for (block, action) in actions {
        if let ActionKind::Restore(backup) = action.kind {
            restores.push((block, action.at, backup));
        }
        if action.kind == ActionKind::HangDisk {
            let nodes = action.hosts.iter().copied().filter(|node| Role::of(*node).is_none());
            servers.hangs.push(Hang { nodes: nodes.collect(), at: action.at, until: action.until });
        }
        servers.actions.push(action);
    }
    servers.actions.order_by_key(|action| action.at);
    for (block, at, backup) in restores {
        if !servers.actions.iter().any(|it| it.kind == ActionKind::Backup(backup) && it.at < at) {
            let name = &servers.backups[backup as usize];
            let remedy = format!("add an earlier [[work]] block with backup = \"{name}\"");
            block.refuse(format!("there is no backup \"{name}\" yet: {remedy}"), problems);
        }
    }
}

fn action(
    mut table: Table<'_>,
    keys: &[&'static str],
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<Action> {
    let at = read_at(&mut table, around.duration, problems);
    let around = &Around { names: &around.names.at(at.unwrap_or(0)), ..*around };
    let ends = [table.field("for"), table.field("until")];
    let read = table.exactly_one(keys, problems).and_then(|(key, field)| {
        if super::local::KEYS.contains(&key) {
            return super::local::read(key, &field, &mut table, around, servers, problems);
        }
        if matches!(key, "revoke_token" | "replace_ca") {
            return super::guards::read_action(key, &field, &mut table, around, servers, problems);
        }
        let kind = match key {
            "tear_disk" => match table.field("replacing").and_then(|it| it.boolean(problems)) {
                Some(true) => ActionKind::TearReplacement,
                Some(false) | None => ActionKind::TearDisk,
            },
            "remove_server" => ActionKind::RemoveServer,
            "terminate" => ActionKind::Terminate,
            "fail_service" => return fail_service(&field, &mut table, around, servers, problems),
            "wall_clock" => return wall_clock(&field, &mut table, around.names, problems),
            "backup" => {
                return Some((ActionKind::Backup(backup(&field, servers, problems)?), vec![]));
            }
            "restore" => {
                return Some((ActionKind::Restore(backup(&field, servers, problems)?), vec![]));
            }
            _ => super::hazards::read(key, &field, &mut table, around, problems)?,
        };
        let suits_clients =
            matches!(kind, ActionKind::Terminate | ActionKind::SlowDownload | ActionKind::Doctor);
        let of_servers = around.names.among(0..around.count);
        let hosts =
            hosts(&field, if suits_clients { around.names } else { &of_servers }, problems)?;
        let is_one = hosts.len() == 1 && hosts != [Role::Followers.placeholder()];
        if (kind.target().is_some() || kind == ActionKind::TransferLeader) && !is_one {
            field.refuse("takes one server: name a host, or a role such as \"follower\"", problems);
        }
        if matches!(kind, ActionKind::Reconfigure(it) if it.server == Some(true))
            && let Some(node) = first_client(&hosts, around)
        {
            let (name, spare) = (around.names.name(node), node + 1 - around.count);
            let remedy = format!("set `servers.spare` to {spare}, so that it is a spare host");
            field.refuse(format!("{name} cannot become a server: {remedy}"), problems);
            return None;
        }
        (suits_clients || are_servers(&hosts, &field, around, problems)).then_some((kind, hosts))
    });
    table.finish(&HINTS, problems);
    let (kind, hosts) = read?;
    if let Some(end) = ends.iter().flatten().next().filter(|_| !kind.lasts()) {
        end.refuse("does not apply to something instantaneous: leave it out", problems);
        return None;
    }
    if let (ActionKind::RollBackDisk, [Some(span), None]) = (kind, &ends) {
        ends_in_run(span, at?, around, problems)?;
    }
    Some(Action { at: at?, until: read_end(ends, at, around.duration, problems), hosts, kind })
}

/// Members, and roles of running servers.
pub(super) fn hosts(
    field: &Field<'_>,
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<Vec<NodeIndex>> {
    let hosts = names.select(field, problems)?;
    let members = names.members().count();
    let is_odd = |node: &&NodeIndex| match Role::of(**node) {
        Some((role, _)) => role == Role::Down,
        None => **node as usize >= members,
    };
    if let Some(odd) = hosts.iter().find(is_odd) {
        let name = names.name(*odd);
        field.refuse(format!("\"{name}\" stands for no running agent: name members"), problems);
        return None;
    }
    Some(hosts)
}

/// A fault that acts at its end cannot be permanent, so the usual remedy for a long `for` does not apply.
fn ends_in_run(
    span: &Field<'_>,
    at: Nanos,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<()> {
    let end = at.saturating_add(span.positive(problems)?);
    let Some(duration) = around.duration.filter(|it| end > *it) else { return Some(()) };
    let [end, duration] = [end, duration].map(format_duration);
    let remedy = "shorten it, or raise `duration`";
    span.refuse(
        format!("ends at {end}, after the end of the run at {duration}: {remedy}"),
        problems,
    );
    None
}

fn first_client(hosts: &[NodeIndex], around: &Around<'_>) -> Option<NodeIndex> {
    hosts.iter().copied().find(|node| *node >= around.hosts && Role::of(*node).is_none())
}

fn are_servers(
    hosts: &[NodeIndex],
    field: &Field<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> bool {
    let client = first_client(hosts, around);
    if let Some(node) = client {
        let name = around.names.name(node);
        let rule = "servers run on the first nodes, as many as `servers` specifies";
        field.refuse(format!("{name} runs no server: {rule}"), problems);
    }
    client.is_none()
}

fn fail_service(
    field: &Field<'_>,
    table: &mut Table<'_>,
    around: &Around<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) -> Option<(ActionKind, Vec<NodeIndex>)> {
    let (on, how) = (table.field("on"), table.field("how"));
    let how = how.map_or(Some(Failure::Exit), |field| field.word(&FAILURES, problems));
    let (service, chosen) = instances(field, on, around, servers, problems)?;
    Some((ActionKind::FailService { service, how: how? }, chosen))
}

/// The service that `field` names, and those of its hosts that are in `on`.
pub(super) fn instances(
    field: &Field<'_>,
    on: Option<Field<'_>>,
    around: &Around<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) -> Option<(u32, Vec<NodeIndex>)> {
    let service = super::agent::service_named(field, servers, problems)?;
    let it = &servers.services[service as usize];
    let mut chosen = it.on.clone();
    if let Some(on) = on {
        chosen = hosts(&on, &around.names.among(it.on.iter().copied()), problems)?;
        chosen.retain(|node| Role::of(*node).is_some() || it.on.binary_search(node).is_ok());
        if chosen.is_empty() {
            let example = it.on.first().map_or("", |node| around.names.name(*node));
            let remedy = format!("name a host that does, such as \"{example}\"");
            on.refuse(format!("none of these hosts runs \"{}\": {remedy}", it.name), problems);
            return None;
        }
    }
    Some((service, chosen))
}

fn wall_clock(
    field: &Field<'_>,
    table: &mut Table<'_>,
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<(ActionKind, Vec<NodeIndex>)> {
    let hosts = hosts(field, names, problems);
    Some((ActionKind::WallClock { offset: crate::fault::wall_offset(table, problems)? }, hosts?))
}

/// The position of the backup with this name; a new name goes to the end.
fn backup(field: &Field<'_>, servers: &mut Servers, problems: &mut Problems<'_>) -> Option<u32> {
    let name = field.string("the name of a backup, such as \"nightly\"", problems)?;
    field.refuse_controls(name, problems);
    super::clients::position_of(name, &mut servers.backups)
}

/// Notes which of the scenario's faults name roles, and checks the hosts of these `add_server` and `replace_server` blocks.
pub(super) fn link_faults(
    faults: &[Placed<Fault>],
    restarts: &[Field<'_>],
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) {
    for (fault, placed) in (0..).zip(faults) {
        let kind = &placed.value.kind;
        if kind.has_roles() {
            servers.role_faults.push(RoleFault { fault, kind: kind.clone() });
        }
        let Some(block) = restarts.iter().find(|block| block.path == placed.path) else { continue };
        let hosts = kind.nature().nodes.unwrap_or_default();
        let no_spare = hosts.iter().find(|node| !(around.count..around.hosts).contains(node));
        if let FaultKind::ReplaceServer { .. } = kind {
            are_servers(hosts, block, around, problems);
        } else if let Some(node) = no_spare {
            let (name, count) = (around.names.name(*node), around.count);
            let remedy = format!(
                "write servers = {{ count = {count}, spare = 1 }}, and name the host after the servers"
            );
            block.refuse(format!("{name} is no spare host: {remedy}"), problems);
        }
    }
}
