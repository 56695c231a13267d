//! Service discovery in random clusters: services that change at run time, and lookups beside a follower that lags.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};

const EDITS: u64 = 4_701;
const LAG: u64 = 4_702;
const OUTAGE: u64 = 4_703;
/// The service that is edited, and the one that fails while a follower lags.
const API: &str = "api";
const POOL: &str = "pool";
/// A run of this length outlasts a full sync and `deregister_critical_service_after`.
const LONG: Nanos = 100 * SECOND;

/// Adds to a scenario that lasts until `end`, with its top-level keys and its services. Returns its new end.
pub(super) fn draw(
    draws: &Draws,
    end: Nanos,
    top: &mut Table,
    services: &mut Vec<Table>,
    draft: &mut Draft,
) -> Nanos {
    let mut dice = draws.of(EDITS);
    if dice.percent(if end >= LONG { 90 } else { 25 }) {
        services.push(edited_service(&mut dice, end, draft));
    }
    let (mut dice, servers) =
        (draws.of(LAG), top.get("servers").and_then(|it| it.get("count")?.as_integer()));
    if !dice.percent(9) || servers < Some(3) || end >= LONG {
        let mut dice = draws.of(OUTAGE);
        return if dice.percent(3) { change_in_outage(&mut dice, draft).max(end) } else { end };
    }
    let check = table([("interval", span(SECOND))]);
    services.push(table([("name", POOL.into()), ("on", texts(["*"])), ("check", check.into())]));
    lagging_follower(&mut dice, top, draft).max(end)
}

fn check(dice: &mut Dice) -> Value {
    let interval = dice.time(SECOND, 2 * SECOND);
    let mut check = table([
        ("interval", span(interval)),
        ("deregister_critical_service_after", span(60 * SECOND)),
    ]);
    if dice.percent(40) {
        check.insert("ttl".into(), span(interval + dice.time(SECOND / 2, 4 * SECOND)));
    } else {
        let critical = dice.number(0, 3);
        check.extend(table([
            ("timeout", span(dice.time(SECOND / 2, 3 * SECOND))),
            ("failures_before_critical", whole(critical)),
            ("failures_before_warning", whole(dice.number(0, critical))),
            ("success_before_passing", whole(dice.number(0, 3))),
        ]));
    }
    check.into()
}

/// A service on two hosts, so that its edits and failures meet.
fn edited_service(dice: &mut Dice, end: Nanos, draft: &mut Draft) -> Table {
    let hosts = dice.some(draft.len(), 2);
    let checks: Vec<_> = (0..dice.pick(&[0, 1, 1, 1, 2])).map(|_| check(dice)).collect();
    let on = texts(hosts.iter().copied().map(name));
    let mut service = table([
        ("name", API.into()),
        ("on", on),
        ("check", if checks.is_empty() { false.into() } else { checks.into() }),
    ]);
    if dice.percent(50) {
        draft.labels.insert("services outside the files");
        service.insert("file".into(), false.into());
        draft.work(draft.begin, [("register", API.into())]);
    }
    let last = end.min(draft.calm + 30 * SECOND) - 2 * SECOND;
    let mut at = draft.begin;
    for _ in 0..dice.number(4, 12) {
        // A change right after another finds its sync under way.
        at = if dice.percent(25) {
            at + dice.pick(&[0, 1, 2, 5, 20, 50]) * MILLISECOND
        } else {
            dice.time(draft.begin, last)
        };
        let (host, until) =
            (name(dice.pick(&hosts)), end.min(at + dice.time(SECOND / 100, 8 * SECOND)));
        edit(dice, host, at, until, draft);
    }
    // The second arrives during the sync of the first.
    let (first, gap) = (dice.time(draft.begin, last), dice.pick(&[1, 2, 5]) * MILLISECOND);
    draft.lasting(first, first + SECOND, [("maintenance", texts([name(hosts[0])]))]);
    let verb = dice.pick(&["register", "deregister"]);
    draft.work(first + gap, [(verb, API.into()), ("on", texts([name(hosts[0])]))]);
    if end >= LONG || dice.percent(15) {
        draft.labels.insert("fault catalog drifts");
        for host in &hosts {
            let (at, how) = (
                dice.time(draft.begin, last),
                dice.pick(&["remove", "status", "add", "remove_node"]),
            );
            draft.fault(
                at,
                [("drift_catalog", API.into()), ("on", texts([name(*host)])), ("how", how.into())],
            );
        }
    }
    if end >= LONG && dice.percent(50) {
        draft.labels.insert("fault service fails for over a minute");
        draft.lasting(
            draft.calm,
            end,
            [("fail_service", API.into()), ("on", texts([name(hosts[0])]))],
        );
    }
    for verb in ["dns", "health"] {
        let mut block = lookups(verb, API, draft.begin, end, end / 40);
        block.insert("from".into(), texts([name(dice.index(draft.len()))]));
        let mode = dice.pick(&["default", "default", "stale", "consistent"]);
        block.extend((verb == "health").then(|| ("mode".to_owned(), mode.into())));
        if verb == "health" && mode != "consistent" && dice.percent(40) {
            draft.labels.insert("clients that use the agent cache");
            block.insert("cached".into(), true.into());
        }
        draft.works.push((draft.begin, block));
    }
    service
}

fn edit(dice: &mut Dice, host: String, at: Nanos, until: Nanos, draft: &mut Draft) {
    let (on, api) = (texts([host]), Value::from(API));
    let label = match dice.number(0, 13) {
        kind @ 0..=4 => {
            draft.work(at, [(if kind < 3 { "register" } else { "deregister" }, api), ("on", on)]);
            "work register and deregister"
        }
        5..=6 => {
            draft.work(at, [("reload", on)]);
            "work reload"
        }
        7 => {
            draft.work(at, [("reload", on), ("without", api)]);
            "work reload without a service"
        }
        8 => {
            draft.lasting(at, until, [("maintenance", on)]);
            "fault node maintenance"
        }
        9 => {
            draft.lasting(at, until, [("maintenance", on), ("service", api)]);
            "fault service maintenance"
        }
        _ => {
            let how = dice.pick(&["exit", "exit", "hang", "warn"]);
            draft.lasting(at, until, [("fail_service", api), ("on", on), ("how", how.into())]);
            "fault service fails"
        }
    };
    draft.labels.insert(label);
}

fn lookups(verb: &str, service: &str, at: Nanos, until: Nanos, every: Nanos) -> Table {
    let every = span(every.next_multiple_of(10 * MILLISECOND));
    table([
        ("at", span(at)),
        ("until", span(until)),
        (verb, texts([service])),
        ("clients", whole(1)),
        ("every", every),
    ])
}

/// After the other faults, a follower falls behind for longer than any bound on staleness. Returns when that is over.
fn lagging_follower(dice: &mut Dice, top: &mut Table, draft: &mut Draft) -> Nanos {
    draft.labels.insert("lookups beside a follower that lags");
    let (at, fault) =
        (draft.calm + 2 * SECOND, dice.pick(&["hang_disk", "hang_disk", "fill_disk", "partition"]));
    let until = at + 12 * SECOND;
    draft.lasting(at, until, [(fault, "follower".into())]);
    draft.lasting(at, until, [("fail_service", POOL.into()), ("on", texts(["leader"]))]);
    let restarts = fault == "partition" && dice.percent(40);
    if restarts {
        draft.fault(at + SECOND, [("restart", "followers".into()), ("every", span(SECOND))]);
    }
    let limit = if restarts { 600 * SECOND } else { SECOND };
    let has_limit = fault == "partition" || dice.percent(30);
    if has_limit
        && let Some(agent) =
            top.entry("agent").or_insert_with(|| Table::new().into()).as_table_mut()
    {
        agent.insert("dns".into(), table([("max_stale", span(limit))]).into());
    }
    let verb = if has_limit { "dns" } else { dice.pick(&["dns", "health"]) };
    let mut block = lookups(verb, POOL, at, until, SECOND);
    block.extend(table([("from", texts(["*"])), ("clients", whole(draft.len() as u64))]));
    block.extend((verb == "health").then(|| ("mode".to_owned(), "stale".into())));
    draft.works.push((at, block));
    draft.calm = until;
    until + SECOND
}

/// Every agent has a change while the servers take none, and no later change repeats its sync. Returns when it is overdue.
fn change_in_outage(dice: &mut Dice, draft: &mut Draft) -> Nanos {
    draft.labels.insert("local change during an outage");
    let (at, until) = (draft.calm + SECOND, draft.calm + dice.time(4 * SECOND, 16 * SECOND));
    draft.lasting(at, until, [("fill_disk", texts(["leader", "followers"]))]);
    draft.fault(at + SECOND, [("maintenance", texts(["*"]))]);
    draft.calm = until;
    until + 36 * SECOND
}
