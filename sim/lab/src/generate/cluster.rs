//! Random scenarios about servers: small clusters, short runs, and the faults and operations of `consul`.

mod corners;
mod incidents;
mod manual;
mod operations;
mod returns;

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_consul_types::Mutant;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::{FREQUENT_SNAPSHOTS, Size, draw_faults};
use uwasa_sim_search::swarm::damage;
use uwasa_sim_search::swarm::document::{Document, span, table, whole};
use uwasa_sim_search::swarm::draft::Draft;
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};
use uwasa_sim_search::swarm::shape::Shape;
use uwasa_sim_search::swarm::{Bounds, Generated, clients, in_time};

use super::{description, shape};

const SIZE: u64 = 5_001;
const SETTINGS: u64 = 5_002;
const NETWORK: u64 = 5_003;
const START: u64 = 5_004;
const TIMES: u64 = 5_005;
const INCIDENT: u64 = 9_002;
const CORNER: u64 = 9_015;
const OPERATIONS: u64 = 9_016;
const MANUAL: u64 = 9_017;
/// The label of a draft whose hosts start as a deployment does, and in which no undeclared damage is allowed.
pub(super) const OPERATIONS_LABEL: &str = "operations";
pub(super) const COPY_LABEL: &str = "operation: a copy of the cluster joins gossip";

/// Whether a planted bug is in `consul/core`.
pub(super) fn has_mutant(name: &str) -> bool {
    Mutant::ALL
        .iter()
        .chain(Mutant::WAN)
        .chain(Mutant::ACL)
        .chain(Mutant::LOGINS)
        .chain(Mutant::SERVERS)
        .any(|(_, known)| *known == name)
}

/// Makes the scenario of a seed that has servers. It depends on nothing else but `bounds`, and the parser accepts it.
#[must_use]
pub fn generate_cluster(seed: u64, bounds: &Bounds) -> Generated {
    generate_with(seed, true, bounds)
}

/// Only a cluster that `is_alone`, and no datacenter of several, has rare states, operations, procedures and guards.
pub(super) fn generate_with(seed: u64, is_alone: bool, bounds: &Bounds) -> Generated {
    let draws = Draws::new(seed);
    let mut labels = BTreeSet::from(["servers"]);
    let chance = |percent| if is_alone { percent } else { 0 };
    let mut fate = draws.of(INCIDENT);
    let fits = |it: &incidents::Incident| it.servers + it.spare <= *bounds.nodes.end() as usize;
    let incident = fate.percent(14).then(|| fate.pick(&incidents::ALL));
    let corner = || {
        fate = draws.of(CORNER);
        fate.percent(chance(15)).then(|| fate.weighted(&corners::ALL))
    };
    let mut operator = draws.of(OPERATIONS);
    let operations = || operator.percent(chance(17)).then_some(operations::SEQUENCE);
    let mut reader = draws.of(MANUAL);
    let manual = || reader.percent(chance(23)).then(|| reader.pick(&manual::ALL));
    let incident = incident.or_else(corner).or_else(operations).or_else(manual).filter(fits);
    let size = size(&mut draws.of(SIZE), incident, bounds, &mut labels);
    let mut times = draws.of(TIMES);
    let mut shape = Shape::plain(u32::try_from(size.nodes).unwrap_or(u32::MAX));
    (shape.begin, shape.rough, shape.pace) = (3 * SECOND, times.time(8 * SECOND, 20 * SECOND), 3);
    settings(&mut draws.of(SETTINGS), size, bounds, &mut shape.top, &mut labels);
    super::tuning::draw_for_servers(&draws, &mut shape.top, &mut labels);
    shape::network(&mut draws.of(NETWORK), &mut shape, &mut labels);
    let mut start = draws.of(START);
    if start.percent(40) && incident.is_none() {
        shape::start(&mut start, &mut shape, &mut labels);
    }
    let mut draft = Draft::new(&shape, labels);
    let mut services = clients::services(&draws, &mut draft);
    if let Some(incident) = incident {
        incident.draw(&mut fate, size, &mut draft);
    } else {
        draw_faults(&draws, size, !services.is_empty(), &shape, &mut draft);
    }
    set_snapshots(&draft, &mut shape.top);
    let is_operated = draft.labels.contains(OPERATIONS_LABEL);
    if is_operated {
        operations::configure(&mut operator, &draft, &mut shape.top);
    }
    let end = (draft.calm + calm(&mut times, &mut draft.labels)).max(draft.last);
    super::api::draw(&draws, end, &mut draft);
    clients::draw(&draws, (0, end), !services.is_empty(), &mut draft);
    super::acl::draw(&draws, end, &mut shape.top, &mut draft);
    let mut end = super::discovery::draw(&draws, end, &mut shape.top, &mut services, &mut draft);
    super::views::draw(&draws, size, end, &mut shape.top, &mut services, &mut draft);
    super::logins::draw(&draws, &mut draft);
    if is_alone {
        end = super::guards::draw(&draws, size, end, &mut shape.top, &mut services, &mut draft);
        end = super::epilogue::draw(&draws, size, end, &mut services, &mut draft);
        super::aliases::draw(&draws, end, &mut services, &mut draft);
        super::doctor::draw(&draws, size, end, &mut draft);
    }
    let mut document = Document(table([
        ("title", Value::String(format!("Swarm with servers, seed {seed}"))),
        ("description", Value::String(description(draft.calm))),
        ("duration", span(end)),
        ("nodes", whole(size.nodes as u64)),
    ]));
    document.0.extend(shape.top);
    document.set_blocks("link", shape.links);
    document.set_blocks("node", shape.blocks);
    document.set_blocks("service", services);
    document.set_blocks("fault", in_time(draft.faults));
    document.set_blocks("work", in_time(draft.works));
    if !is_operated {
        damage::declare(&mut document);
    }
    Generated::new(seed, &document, draft.labels)
}

fn set_snapshots(draft: &Draft, top: &mut Table) {
    if let Some(Value::Table(servers)) = top.get_mut("servers")
        && draft.labels.contains(FREQUENT_SNAPSHOTS)
    {
        servers.insert("snapshot_every".into(), whole(10));
    }
}

fn size(
    dice: &mut Dice,
    incident: Option<incidents::Incident>,
    bounds: &Bounds,
    labels: &mut BTreeSet<&'static str>,
) -> Size {
    let (low, high) = (*bounds.nodes.start() as usize, *bounds.nodes.end() as usize);
    let servers = dice.weighted(&[(15, 1), (3, 2), (67, 3), (15, 5)]);
    let servers = if servers > high { 3 } else { servers };
    let spare = usize::from(dice.percent(20) && servers < high);
    let (servers, spare) = incident.map_or((servers, spare), |it| (it.servers, it.spare));
    let clients =
        if dice.percent(2) { dice.index(high) } else { dice.weighted(&[(1, 0), (5, 1), (4, 2)]) };
    labels.insert(match servers {
        1 => "servers: one",
        2 => "servers: two",
        3 => "servers: three",
        _ => "servers: five",
    });
    Size { servers, spare, nodes: (servers + spare + clients).clamp(low, high) }
}

/// How long the run goes on after the last fault. Only the longer ones reach the deadlines of the liveness checkers.
fn calm(dice: &mut Dice, labels: &mut BTreeSet<&'static str>) -> Nanos {
    let (label, seconds) = dice.weighted(&[
        (80, ("calm for 6 s", 6)),
        (16, ("calm for 40 s", 40)),
        (4, ("calm for 110 s", 110)),
    ]);
    labels.insert(label);
    seconds * SECOND
}

/// The tables `servers`, `agent` and `config`.
fn settings(
    dice: &mut Dice,
    size: Size,
    bounds: &Bounds,
    top: &mut Table,
    labels: &mut BTreeSet<&'static str>,
) {
    let mut servers = table([("count", whole(size.servers as u64))]);
    if size.spare > 0 {
        servers.insert("spare".into(), whole(size.spare as u64));
    }
    // Members that gossip has given up are found again within the run.
    let mut config = table([("reconnect_interval", span(dice.time(2 * SECOND, 6 * SECOND)))]);
    let (mut agent, mut dns) = (Table::new(), Table::new());
    if let Some(mutant) = &bounds.mutant {
        let owner = if has_mutant(mutant) { &mut servers } else { &mut config };
        owner.insert("mutant".into(), mutant.as_str().into());
    }
    let slow =
        table([("median", span(5 * MILLISECOND)), ("p99", span(dice.time(SECOND / 10, SECOND)))]);
    let (entries, hold) = (dice.number(10, 60), dice.time(SECOND, 10 * SECOND));
    let ttl = table([("*", span(dice.time(SECOND, 5 * SECOND)))]);
    let autopilot = table([
        ("cleanup_dead_servers", dice.percent(60).into()),
        ("min_quorum", whole(dice.pick(&[0, 4]))),
        ("server_stabilization_time", span(dice.time(0, 4 * SECOND))),
    ]);
    let mut maybe = |label, chance, owner: &mut Table, key: &str, value: Value| {
        if dice.percent(chance) {
            labels.insert(label);
            owner.insert(key.into(), value);
        }
    };
    // It widens every race between a proposal and its commit.
    maybe("servers with spinning disks", 20, &mut servers, "sync", span(20 * MILLISECOND));
    maybe("servers with slow disks", 20, &mut servers, "sync", Value::Table(slow));
    maybe("servers with short elections", 25, &mut servers, "election", span(SECOND / 2));
    maybe("servers with frequent snapshots", 50, &mut servers, "snapshot_every", whole(entries));
    maybe("config autopilot", 15, &mut servers, "autopilot", Value::Table(autopilot));
    maybe("config rpc_hold_timeout", 15, &mut agent, "rpc_hold_timeout", span(hold));
    maybe("config leave_on_terminate", 15, &mut agent, "leave_on_terminate", true.into());
    let check = Value::Table(table([("interval", span(10 * SECOND))]));
    maybe("config node check", 10, &mut agent, "checks", Value::Array(vec![check]));
    maybe("config DNS from the leader", 20, &mut dns, "allow_stale", false.into());
    maybe("config DNS max_stale", 10, &mut dns, "max_stale", span(2 * SECOND));
    maybe("config DNS only_passing", 10, &mut dns, "only_passing", true.into());
    maybe("config DNS TTL", 10, &mut dns, "service_ttl", Value::Table(ttl));
    maybe("config no coordinates", 50, &mut config, "coordinates", false.into());
    maybe("config snapshot", 30, &mut config, "snapshot", true.into());
    if !dns.is_empty() {
        agent.insert("dns".into(), Value::Table(dns));
    }
    let tables = [("servers", servers), ("agent", agent), ("config", config)];
    let tables = tables.into_iter().filter(|(_, it)| !it.is_empty());
    top.extend(tables.map(|(key, it)| (key.to_owned(), Value::Table(it))));
}
