//! `servers`, and the blocks of a scenario that need them.

use uwasa_consul_types::Mutant;

use super::{
    AgentSettings, Around, Federation, ServerMutant, Servers, actions, agent, api, clients, remote,
    tokens,
};
use crate::document::{Item, Value};
use crate::draws::Chance;
use crate::fault::Placed;
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::select::Names;
use crate::units::format_duration;
use crate::{Fault, Latency, Nanos, NodeSpec, expect, fault, latency, work};

const MILLISECOND: Nanos = 1_000_000;
const SECOND: Nanos = 1_000 * MILLISECOND;
/// Most servers, spares included: more only make each write slower.
pub(super) const SERVERS_MAX: u64 = 9;
/// Most keys of all clients together.
const KEYS_MAX: usize = 100;
const ELECTION: (Nanos, Nanos) = (100 * MILLISECOND, 60 * SECOND);
const SYNC: Latency = Latency::Uniform { low: MILLISECOND / 5, high: 5 * MILLISECOND };
const SNAPSHOT_EVERY: u64 = 1_000;

/// How many hosts start as servers, and how many are spare. Mistakes in `servers` are reported by [`read`].
pub(crate) fn server_hosts(root: &mut Table<'_>) -> [usize; 2] {
    let number = |item: Option<&Item>| match item.map(|it| &it.value) {
        Some(Value::Integer(number)) => usize::try_from(*number).unwrap_or(0),
        _ => 0,
    };
    let servers = root.field("servers").map(|field| field.item);
    let key = |key| servers.and_then(|it| it.get(key));
    [number(key("count").or(servers)), number(key("spare"))]
}

/// Reads the servers; `None`: there are none, or they could not be read. `faults` still hold their roles.
pub(crate) fn read(
    root: &mut Table<'_>,
    duration: Option<Nanos>,
    names: &Names,
    specs: &[NodeSpec],
    (faults, chance): (&[Placed<Fault>], &Chance),
    federation: Option<&Federation>,
    problems: &mut Problems<'_>,
) -> Option<Servers> {
    let work = blocks(root, "work", work::is_of_clients, problems);
    let has_servers = root.field("servers").is_some();
    let mut broken = blocks(root, "fault", |_| true, problems);
    broken.retain(|it| fault::is_of_servers(it, has_servers));
    let restarts = blocks(root, "fault", |it| it.has_one_of(&actions::RESTARTS), problems);
    let aimed = blocks(root, "fault", |it| it.has_one_of(&["when"]), problems);
    let expected = blocks(root, "expect", expect::is_of_servers, problems);
    let (settings, services) = (root.field("agent"), root.field("service"));
    let acl = root.field("acl");
    let Some(field) = root.field("servers") else {
        let blocks = work.iter().chain(&broken).chain(&restarts).chain(&aimed).chain(&expected);
        for block in blocks.chain(&settings).chain(&services).chain(&acl) {
            block.refuse("needs servers, and the scenario has none: add servers = 3", problems);
        }
        return None;
    };
    let read = servers(&field, names, problems);
    let is_read = read.is_some();
    // The other blocks are checked all the same.
    let mut servers = read.unwrap_or_else(|| plain(1));
    let around = Around::new(&servers, duration, names, specs);
    let before = problems.len();
    let ttl_min = agent::read(settings, services, &around, &mut servers, problems);
    let (operations, groups): (Vec<_>, Vec<_>) =
        work.into_iter().partition(|block| block.has_one_of(&actions::OPERATIONS));
    servers.federation = federation.cloned();
    servers.acl = acl.map(|field| super::acl::read(&field, &mut servers, problems));
    for block in &groups {
        if block.has_one_of(&remote::KEYS) {
            remote::read(block, &around, &mut servers, problems);
        } else if block.has_one_of(&[api::VERB]) {
            api::read(block, ttl_min, &around, &mut servers, problems);
        } else if block.has_one_of(&[tokens::VERB]) {
            tokens::read(block, &around, &mut servers, problems);
        } else {
            clients::read(block, ttl_min, &around, &mut servers, problems);
        }
    }
    for key in federation.iter().flat_map(|it| &it.remote_keys) {
        clients::position_of(key, &mut servers.keys);
    }
    let complete = problems.len() == before;
    actions::read(&broken, &operations, &around, chance, &mut servers, problems);
    actions::link_faults(faults, &restarts, &around, &mut servers, problems);
    super::guards::check(&field, &around, &servers, problems);
    servers
        .aimed_faults
        .extend(aimed.iter().filter_map(|it| super::triggers::read(it, faults, problems)));
    let keys = servers.keys.len() - servers.loads.numbered_keys;
    if keys > KEYS_MAX {
        field.refuse(
            format!("the clients use {keys} keys, and the limit is {KEYS_MAX}: use fewer"),
            problems,
        );
    }
    for block in &expected {
        super::expect::read(block, &mut servers, &around, complete, problems);
    }
    is_read.then_some(servers)
}

/// Servers with all defaults.
fn plain(count: u32) -> Servers {
    Servers {
        count,
        election: SECOND,
        sync: SYNC,
        mutant: None,
        keys: Vec::new(),
        clients: Vec::new(),
        hangs: Vec::new(),
        expects: Vec::new(),
        objectives: Vec::new(),
        spare: 0,
        bootstrap_expect: count,
        snapshot_every: SNAPSHOT_EVERY,
        planted: None,
        agent: AgentSettings::usual(),
        services: Vec::new(),
        lookups: Vec::new(),
        loads: super::Loads::default(),
        holders: Default::default(),
        unfiled: Default::default(),
        aliases: Default::default(),
        cached: Vec::new(),
        views: super::ViewPlan::default(),
        guards: super::Guards::default(),
        sweep_every: None,
        history: None,
        logins: Vec::new(),
        traffic_bounds: Vec::new(),
        api: Vec::new(),
        actions: Vec::new(),
        aimed_faults: Vec::new(),
        allowed: Vec::new(),
        autopilot: None,
        backups: Vec::new(),
        role_faults: Vec::new(),
        federation: None,
        remote: Vec::new(),
        acl: None,
        tokens: Vec::new(),
    }
}

/// The blocks under `key` that are about servers.
fn blocks<'a>(
    root: &mut Table<'a>,
    key: &'static str,
    is_wanted: fn(&Field<'_>) -> bool,
    problems: &mut Problems<'_>,
) -> Vec<Field<'a>> {
    let Some(field) = root.field(key) else { return Vec::new() };
    let all = field.list(&format!("[[{key}]] blocks"), problems).unwrap_or_default();
    all.into_iter().filter(is_wanted).collect()
}

/// `servers = 3`, or a table that says more.
fn servers(field: &Field<'_>, names: &Names, problems: &mut Problems<'_>) -> Option<Servers> {
    let number = |field: &Field<'_>, low, high, problems: &mut Problems<'_>| {
        u32::try_from(field.integer(low, high, problems)?).ok()
    };
    let before = problems.len();
    let (servers, count_field) = if let Value::Table(_) = field.item.value {
        let wanted = "a number, or a table such as { count = 3, election = \"1s\" }";
        let mut table = field.table(wanted, problems)?;
        let count_field = table.required("count", "count = 3", problems);
        let count = count_field.as_ref().and_then(|it| number(it, 1, SERVERS_MAX, problems));
        let mut it = plain(count.unwrap_or(1));
        let most = count.map_or(SERVERS_MAX, u64::from);
        if let Some(field) = table.field("spare") {
            it.spare = number(&field, 0, SERVERS_MAX - u64::from(it.count), problems).unwrap_or(0);
        }
        if let Some(field) = table.field("bootstrap_expect") {
            it.bootstrap_expect = number(&field, 1, most, problems).unwrap_or(1);
        }
        if let Some(field) = table.field("election") {
            it.election = election_timeout(&field, problems).unwrap_or(SECOND);
        }
        if let Some(field) = table.field("sync") {
            it.sync = latency::read(&field, problems).unwrap_or(SYNC);
        }
        if let Some(field) = table.field("snapshot_every") {
            it.snapshot_every = field.integer(10, 1_000_000, problems).unwrap_or(SNAPSHOT_EVERY);
        }
        it.sweep_every = table.field("sweep_every").and_then(|it| it.positive(problems));
        it.history = table.field("history").and_then(|it| super::policy::history(&it, problems));
        if let Some(field) = table.field("allow") {
            it.allowed = super::policy::allowed(&field, problems);
        }
        it.autopilot =
            table.field("autopilot").and_then(|it| super::policy::autopilot(&it, problems));
        if let Some((planted, name)) = table.field("mutant").and_then(|it| mutant(&it, problems)) {
            it.planted = Some(planted);
            it.mutant = ServerMutant::ALL.iter().find(|old| old.1 == name).map(|old| old.0);
        }
        let hint = "write the timeout as `election`: the multiplier 5 is \"1s\" in Uwasa and \"5s\" in HashiCorp's Consul";
        table.finish(&[("raft_multiplier", hint)], problems);
        (it, count_field.filter(|_| count.is_some())?)
    } else {
        (plain(number(field, 1, SERVERS_MAX, problems)?), field.clone())
    };
    let (count, members) = (servers.hosts(), names.members().count());
    if count as usize > members {
        count_field.refuse(
            format!("{count} servers need as many nodes, but there are {members}: use fewer servers, or add nodes"),
            problems,
        );
    }
    (problems.len() == before).then_some(servers)
}

pub(super) fn election_timeout(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Nanos> {
    let time = field.duration(problems)?;
    let (low, high) = ELECTION;
    if !(low..=high).contains(&time) {
        field.refuse(
            format!(
                "{} is out of range: write a time from {} to {}",
                format_duration(time),
                format_duration(low),
                format_duration(high)
            ),
            problems,
        );
        return None;
    }
    Some(time)
}

#[cfg(feature = "mutants")]
fn mutant(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<(Mutant, &'static str)> {
    let all = Mutant::ALL
        .iter()
        .chain(Mutant::WAN)
        .chain(Mutant::ACL)
        .chain(Mutant::LOGINS)
        .chain(Mutant::SERVERS)
        .map(|it| (it.1, *it));
    field.word(&all.collect::<Vec<_>>(), problems)
}

#[cfg(not(feature = "mutants"))]
fn mutant(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<(Mutant, &'static str)> {
    field.refuse(
        "is a planted bug, and this simulator was built without them: build it with --features mutants",
        problems,
    );
    None
}
