//! Random scenarios with several datacenters: each is one of `generate_cluster`, the WAN between them is cut and healed,
//! and clients ask across it.

use toml::{Table, Value};
use uwasa_consul_types::Mutant;
use uwasa_sim_scenario::{Nanos, parse_duration};
use uwasa_sim_search::swarm::clients::SERVICE;
use uwasa_sim_search::swarm::document::{Document, share, span, table, texts, whole};
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};
use uwasa_sim_search::swarm::wan::{DURATION_MIN, Datacenter, Labels, faults};
use uwasa_sim_search::swarm::{Bounds, Generated};

use super::{acl, cluster, logins};

const DATACENTERS: u64 = 6_001;
const NETWORK: u64 = 6_002;
const CLIENTS: u64 = 6_004;
const ACLS: u64 = 6_005;
/// Most hosts of a small datacenter.
const SMALL: u32 = 4;

/// Whether a planted bug needs several datacenters.
pub(super) fn has_mutant(name: &str) -> bool {
    Mutant::WAN.iter().any(|(_, known)| *known == name)
}

/// Makes the scenario of a seed that has two datacenters, or now and then three or four. It depends on nothing else but
/// `bounds`, which hold for each datacenter, and the parser accepts it.
#[must_use]
pub fn generate_federation(seed: u64, bounds: &Bounds) -> Generated {
    let (draws, mut labels, mut duration) = (Draws::new(seed), Labels::new(), DURATION_MIN);
    let mut dice = draws.of(DATACENTERS);
    let (label, count) = dice.weighted(&[
        (15, ("datacenters: two", 2)),
        (4, ("datacenters: three", 3)),
        (1, ("datacenters: four", 4)),
    ]);
    labels.insert(label);
    let (low, high) = (*bounds.nodes.start(), *bounds.nodes.end());
    let most = if dice.percent(75) { SMALL.clamp(low, high) } else { high };
    let bounds = &Bounds { nodes: low..=most, ..bounds.clone() };
    let mut all: Vec<_> = (1..=count)
        .map(|number| datacenter(number, &mut dice, bounds, &mut labels, &mut duration))
        .collect();
    let mut wan = Document(table([("network", network(&mut draws.of(NETWORK), &mut labels))]));
    let (acl, cut) = acls(&draws, &mut all, duration, &mut labels);
    let faults = cut.map_or_else(|| faults(&draws, &all, &mut labels), |it| vec![it]);
    wan.set_blocks("fault", faults);
    let mut dice = draws.of(CLIENTS);
    for from in 0..count {
        let own = all[from].document.blocks("work").cloned();
        let works = own.chain(clients(&mut dice, from, &all, &mut labels)).collect();
        all[from].document.set_blocks("work", works);
    }
    let mut document = Document(table([
        ("title", format!("Swarm with datacenters, seed {seed}").into()),
        ("description", "Made by sim swarm.".into()),
        ("duration", span(duration)),
        ("wan", Value::Table(wan.0)),
    ]));
    document.0.extend(acl.map(|it| ("acl".to_owned(), it.into())));
    document.set_blocks("datacenter", all.into_iter().map(|it| it.document.0).collect());
    Generated::new(seed, &document, labels)
}

fn datacenter(
    number: usize,
    dice: &mut Dice,
    bounds: &Bounds,
    labels: &mut Labels,
    duration: &mut Nanos,
) -> Datacenter {
    let Generated { mut document, labels: own, .. } =
        cluster::generate_with(u64::from_le_bytes(dice.bytes()), false, bounds);
    labels.extend(
        own.into_iter()
            .filter(|label| !label.starts_with("calm") && !label.starts_with(acl::LABEL)),
    );
    // ACLs are drawn for all datacenters together.
    document.0.remove("acl");
    // Only the whole file may have this key.
    document.0.remove("draw_per_seed");
    let work =
        document.blocks("work").filter(|block| !block.contains_key("tokens")).cloned().collect();
    document.set_blocks("work", work);
    let [_, _, length] = ["title", "description", "duration"].map(|key| document.0.remove(key));
    *duration = length.and_then(|it| parse_duration(it.as_str()?).ok()).unwrap_or(0).max(*duration);
    if dice.percent(40) {
        // The liveness of the WAN is judged only beside a stable datacenter.
        labels.insert("datacenter without faults");
        remove_faults(&mut document);
    }
    let count = |key| {
        let count = document.0.get("servers").and_then(|it| it.get(key)?.as_integer());
        count.and_then(|it| usize::try_from(it).ok()).unwrap_or(0)
    };
    let (name, servers, spare) = (format!("dc{number}"), count("count"), count("spare"));
    document.0.insert("name".into(), name.as_str().into());
    Datacenter { name, document, servers, hosts: servers + spare }
}

/// A lossy LAN and slow disks would keep a datacenter unstable too.
fn remove_faults(document: &mut Document) {
    document.0.remove("network");
    if let Some(Value::Table(servers)) = document.0.get_mut("servers") {
        servers.retain(|key, _| !["sync", "allow"].contains(&key));
    }
    let clients =
        document.blocks("work").filter(|block| block.contains_key("clients")).cloned().collect();
    document.set_blocks("work", clients);
    document.set_blocks("fault", Vec::new());
}

/// Gives half of the federations token clients. Returns the `[acl]` table, and the cut behind which the primary is rebuilt.
fn acls(
    draws: &Draws,
    all: &mut [Datacenter],
    duration: Nanos,
    labels: &mut Labels,
) -> (Option<Table>, Option<Table>) {
    let (dice, mut of_logins) = (&mut draws.of(ACLS), logins::dice(draws));
    if !dice.percent(50) {
        return (None, None);
    }
    let mut settings = acl::settings(dice, labels);
    if dice.percent(30) {
        labels.insert("ACL tokens are not replicated");
        settings.insert("enable_token_replication".into(), false.into());
    }
    for Datacenter { document, .. } in &mut all[..2] {
        let nodes = document
            .0
            .get("nodes")
            .and_then(Value::as_integer)
            .and_then(|it| usize::try_from(it).ok());
        let mut clients = acl::clients(dice, duration, nodes.unwrap_or(1) - 1);
        logins::add(&mut of_logins, &mut clients, labels);
        document.set_blocks("work", document.blocks("work").cloned().chain([clients]).collect());
    }
    let cut = dice.percent(45).then(|| {
        labels.insert("ACL primary datacenter rebuilt");
        // A new leader in the secondary would copy everything anyway.
        all[..2].iter_mut().for_each(|it| remove_faults(&mut it.document));
        acl::rebuild(dice, &mut all[0].document, all[0].servers)
    });
    (Some(settings), cut)
}

fn network(dice: &mut Dice, labels: &mut Labels) -> Value {
    let latency = if dice.percent(10) {
        labels.insert("WAN round trip of 1 s");
        500 * MILLISECOND
    } else {
        dice.pick(&[2, 20, 40, 150]) * MILLISECOND
    };
    let mut network = table([("latency", span(latency))]);
    if dice.percent(10) {
        labels.insert("WAN loss");
        network.insert("loss".into(), share(dice.pick(&[10_000, 50_000])));
    }
    Value::Table(network)
}

fn has_service(datacenter: &Datacenter) -> bool {
    datacenter.document.blocks("service").any(|it| it["name"].as_str() == Some(SERVICE))
}

/// The clients in one datacenter that ask the others.
fn clients(dice: &mut Dice, from: usize, all: &[Datacenter], labels: &mut Labels) -> Vec<Table> {
    let others = || all.iter().enumerate().filter(|(index, _)| *index != from).map(|(_, it)| it);
    let mut blocks = Vec::new();
    let mut add = |dice: &mut Dice, label, chance, mut block: Table| {
        if dice.percent(chance) {
            labels.insert(label);
            block.extend(table([
                ("at", span(2 * SECOND)),
                ("clients", whole(1)),
                ("every", span(dice.time(SECOND / 5, SECOND))),
            ]));
            blocks.push(block);
        }
    };
    for to in others() {
        let (target, keys) = (("datacenter", Value::from(to.name.as_str())), texts(["k/a", "k/b"]));
        add(dice, "remote clients that write", 80, table([target.clone(), ("put", keys.clone())]));
        let mode = dice.pick(&["default", "consistent", "stale"]).into();
        add(
            dice,
            "remote clients that read",
            50,
            table([target.clone(), ("read", keys), ("mode", mode)]),
        );
        if has_service(to) {
            add(dice, "remote clients that ask DNS", 40, table([target, ("dns", SERVICE.into())]));
        }
    }
    if others().any(has_service) {
        let targets = texts(others().map(|it| &it.name));
        add(
            dice,
            "remote clients that fail over",
            60,
            table([("failover", targets), ("dns", SERVICE.into())]),
        );
    }
    blocks
}
