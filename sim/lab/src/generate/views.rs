//! Views in random clusters: several readers on one client agent, the agent cache, and an outage of all servers.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::Size;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, Draws, SECOND};

const SETTINGS: u64 = 4_801;
const READERS: u64 = 4_802;
const TOKENS: u64 = 4_803;
const FILTERS: u64 = 4_804;
const DOWNLOADS: u64 = 4_805;
const SERVICE: &str = "viewed";
/// The label of an incident that needs readers of the agent cache.
pub(super) const OUTAGE: &str = "incident outage under a view";

/// Adds to a scenario that lasts until `end`, with its top-level keys and its services.
pub(super) fn draw(
    draws: &Draws,
    size: Size,
    end: Nanos,
    top: &mut Table,
    services: &mut Vec<Table>,
    draft: &mut Draft,
) {
    if size.nodes == size.servers {
        return;
    }
    let mut dice = draws.of(READERS);
    let has_readers = dice.percent(14) || draft.labels.contains(OUTAGE);
    if has_readers {
        services.push(readers(&mut dice, size, end, draft));
        downloads(&mut draws.of(DOWNLOADS), size, draft);
    }
    settings(&mut draws.of(SETTINGS), if has_readers { 70 } else { 20 }, top, draft);
    let tokens = draft.works.iter_mut().find(|(_, it)| it.contains_key("tokens"));
    if let Some((_, block)) = tokens.filter(|_| draws.of(TOKENS).percent(40)) {
        draft.labels.insert("ACL tokens on views");
        block.insert("views".into(), true.into());
    }
    if draws.of(FILTERS).percent(4) {
        draft.labels.insert("views with filtered watchers");
        let mut block = clients("api", "v", 4, size, end);
        block.insert("operations".into(), texts(["catalog", "stale", "blocking"]));
        draft.works.push((0, block));
    }
}

/// On the servers, on the agent of the readers, or on both.
fn downloads(dice: &mut Dice, size: Size, draft: &mut Draft) {
    for hosts in [0..size.servers, size.nodes - 1..size.nodes] {
        if dice.percent(25) {
            draft.labels.insert("views behind slow downloads");
            let at = draft.moment(dice, SECOND);
            draft.lasting(at, draft.calm, [("slow_download", texts(hosts.map(name)))]);
        }
    }
}

fn settings(dice: &mut Dice, dns_cache: u32, top: &mut Table, draft: &mut Draft) {
    let mut set = |label, path: &[&str], key: &str, value: Value| {
        draft.labels.insert(label);
        let owner = path.iter().try_fold(&mut *top, |it, key| {
            it.entry(*key).or_insert_with(|| Table::new().into()).as_table_mut()
        });
        owner.and_then(|it| it.insert(key.into(), value));
    };
    if dice.percent(dns_cache) {
        set("config DNS use_cache", &["agent", "dns"], "use_cache", true.into());
        if dice.percent(25) {
            set(
                "config DNS cache_max_age",
                &["agent", "dns"],
                "cache_max_age",
                span(dice.time(SECOND / 10, 5 * SECOND)),
            );
        }
    }
    if dice.percent(10) {
        set(
            "config no streaming",
            &["agent"],
            dice.pick(&["use_streaming_backend", "enable_streaming"]),
            false.into(),
        );
    }
}

/// Clients on the last host.
fn clients(verb: &str, target: &str, count: u64, size: Size, end: Nanos) -> Table {
    table([
        ("at", span(0)),
        ("until", span(end)),
        (verb, target.into()),
        ("clients", whole(count)),
        ("from", texts([name(size.nodes - 1)])),
        ("every", span((end / 30).next_multiple_of(SECOND / 10))),
    ])
}

/// Returns the service that they read.
fn readers(dice: &mut Dice, size: Size, end: Nanos, draft: &mut Draft) -> Table {
    draft.labels.insert("views with several readers");
    for (verb, target) in [("watch_service", SERVICE), ("watch_prefix", "k/")] {
        let mut block = clients(verb, target, dice.number(2, 3), size, end);
        block.insert("mode".into(), dice.pick(&["default", "default", "stale"]).into());
        block.insert("wait".into(), span(dice.pick(&[2, 300]) * SECOND));
        draft.works.push((0, block));
    }
    let mut health = clients("health", SERVICE, 1, size, end);
    health.insert("mode".into(), dice.pick(&["default", "stale"]).into());
    health.insert("cached".into(), (dice.percent(60) || draft.labels.contains(OUTAGE)).into());
    draft.works.extend([(0, health), (0, clients("dns", SERVICE, 1, size, end))]);
    for _ in 0..4 {
        let (at, host) = (draft.moment(dice, SECOND), name(dice.index(size.nodes)));
        let until = end.min(at + dice.time(SECOND / 10, 20 * SECOND));
        draft.lasting(at, until, [("maintenance", texts([host])), ("service", SERVICE.into())]);
    }
    // A client that has lost all its servers cannot tell a copy from moved servers: docs/consul/two-clusters.md.
    if dice.percent(25) && !draft.labels.contains(super::cluster::COPY_LABEL) {
        draft.labels.insert("views without servers");
        let at = draft.moment(dice, 12 * SECOND);
        let sides = [0..size.servers, size.servers..size.nodes].map(|it| texts(it.map(name)));
        draft.lasting(at, draft.calm, [("partition", sides.to_vec().into())]);
    }
    table([("name", SERVICE.into()), ("on", texts(["*"])), ("check", false.into())])
}
