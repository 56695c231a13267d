//! The services of a random scenario with servers, and what its clients ask.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;

use super::document::{span, table, texts, whole};
use super::draft::{Draft, name};
use super::draw::{Dice, Draws, MILLISECOND, SECOND};

const SERVICES: u64 = 4_100;
const SEMAPHORES: u64 = 4_700;
/// Stream of the first kind of client. A new kind goes to the end.
const FIRST_KIND: u64 = 4_101;
/// Added to the stream of a kind, for its load.
const LOAD: u64 = 70_000;
/// The service that runs on every host, if there are services.
pub const SERVICE: &str = "web";

/// A kind of client: its label, its chance in percent, its verb, and its read mode.
const KINDS: [(&str, u32, &str, Option<&str>); 11] = [
    ("clients that write", 100, "put", None),
    ("clients that swap", 30, "swap", None),
    ("clients that read", 50, "read", Some("default")),
    ("clients that read at any server", 35, "read", Some("consistent")),
    ("clients that read old tables", 15, "read", Some("stale")),
    ("clients that lock", 30, "lock", None),
    ("clients that watch a key", 40, "watch", None),
    ("clients that watch a prefix", 25, "watch_prefix", None),
    ("clients that watch a service", 50, "watch_service", None),
    ("clients that ask DNS", 35, "dns", None),
    ("clients that ask for health", 25, "health", None),
];

/// The `[[service]]` blocks, in half of the scenarios.
pub fn services(draws: &Draws, draft: &mut Draft) -> Vec<Table> {
    let mut dice = draws.of(SERVICES);
    if !dice.percent(50) {
        return Vec::new();
    }
    draft.labels.insert("services");
    let check = check(&mut dice, draft);
    let mut services =
        vec![table([("name", SERVICE.into()), ("on", texts(["*"])), ("check", check)])];
    if dice.percent(20) {
        draft.labels.insert("services without checks");
        let keys = [("name", "job".into()), ("on", texts(["*"])), ("check", false.into())];
        let mut jobs = table(keys);
        jobs.extend(table([("count", whole(2)), ("instances", whole(1))]));
        services.push(jobs);
    }
    services
}

fn check(dice: &mut Dice, draft: &mut Draft) -> Value {
    let interval = dice.time(SECOND, 4 * SECOND);
    let mut check = table([("interval", span(interval))]);
    match dice.number(0, 9) {
        0..=1 => {
            draft.labels.insert("services with TTL checks");
            check.insert("ttl".into(), span(2 * interval));
        }
        2 => {
            draft.labels.insert("services with thresholds");
            check.extend(table([
                ("failures_before_critical", whole(2)),
                ("success_before_passing", whole(2)),
            ]));
        }
        3 => {
            draft.labels.insert("services that deregister");
            check.insert("deregister_critical_service_after".into(), span(60 * SECOND));
        }
        _ => drop(check.insert("timeout".into(), span(SECOND))),
    }
    Value::Table(check)
}

/// Clients that work from `at` to `until`.
pub fn draw(draws: &Draws, (at, until): (Nanos, Nanos), has_services: bool, draft: &mut Draft) {
    for (stream, (label, chance, verb, mode)) in (FIRST_KIND..).zip(KINDS) {
        let mut dice = draws.of(stream);
        let needs_service = matches!(verb, "watch_service" | "dns" | "health");
        if !dice.percent(chance) || (needs_service && !has_services) {
            continue;
        }
        draft.labels.insert(label);
        let what = match verb {
            _ if needs_service => texts([SERVICE]),
            "lock" => texts(["l"]),
            "watch_prefix" => texts(["k/"]),
            _ => texts(["k/a", "k/b"]),
        };
        let least = if verb == "lock" { 2 } else { 1 };
        let clients = dice.number(least, 3);
        // The cost of a run grows with its requests, so long runs and many clients ask less often.
        let pace = (until - at).max(30 * SECOND) / 30 * clients;
        let mut block = table([
            ("at", span(at)),
            ("until", span(until)),
            (verb, what),
            ("clients", whole(clients)),
            ("every", span(dice.time(pace / 10, pace / 2))),
        ]);
        if dice.percent(50) {
            let hosts = dice.some(draft.len(), usize::try_from(clients).unwrap_or(1));
            block.insert("from".into(), texts(hosts.into_iter().map(name)));
        }
        if dice.percent(25) {
            block.insert(
                "timeout".into(),
                span(dice.pick(&[500 * MILLISECOND, 3 * SECOND, 10 * SECOND])),
            );
        }
        block.extend(mode.map(|mode| ("mode".to_owned(), mode.into())));
        block.extend(options(&mut dice, verb));
        load(&mut draws.of(LOAD + stream), verb, at..until, &mut block, draft);
        if verb == "lock" && draws.of(SEMAPHORES).percent(35) {
            draft.labels.insert("clients that share a semaphore");
            block.extend(table([("holders", whole(2)), ("clients", whole(clients + 1))]));
        }
        draft.works.push((at, block));
    }
}

/// Now and then gives the clients of `block` large values, and adds a short burst of the same requests in an open loop.
fn load(
    dice: &mut Dice,
    verb: &str,
    time: std::ops::Range<Nanos>,
    block: &mut Table,
    draft: &mut Draft,
) {
    if matches!(verb, "put" | "read" | "dns" | "health")
        && dice.percent(8)
        && time.end > time.start + 2 * SECOND
    {
        draft.labels.insert("clients with a rate");
        let at = time.start + dice.number(0, (time.end - time.start) / SECOND - 2) * SECOND;
        let mut burst = block.clone();
        burst.remove("every");
        burst.extend(table([
            ("at", span(at)),
            ("until", span(at + 2 * SECOND)),
            ("timeout", span(SECOND)),
            ("rate", whole(dice.number(5, 30))),
        ]));
        if verb == "put" {
            draft.labels.insert("clients with many keys");
            burst.extend(table([(verb, texts(["k"])), ("keys", whole(dice.number(10, 40)))]));
        } else if verb != "read" && dice.percent(50) {
            draft.labels.insert("clients that ask for unknown names");
            burst.extend(table([(verb, texts(["nope"])), ("unknown", true.into())]));
        }
        draft.works.push((at, burst));
    }
    if matches!(verb, "put" | "swap") && dice.percent(10) {
        draft.labels.insert("clients with large values");
        block.insert("value_size".into(), whole(dice.pick(&[100, 600, 5_000, 20_000])));
    }
}

/// The keys that only this verb takes.
fn options(dice: &mut Dice, verb: &str) -> Table {
    let mode = dice.pick(&["default", "default", "consistent", "stale"]);
    match verb {
        "lock" => table([
            ("hold", span(dice.time(SECOND / 2, 6 * SECOND))),
            ("ttl", span(dice.pick(&[2, 4, 10]) * SECOND)),
            ("lock_delay", span(dice.pick(&[1, 4, 15]) * SECOND)),
            ("serf_health", dice.percent(75).into()),
        ]),
        "watch" | "watch_prefix" | "watch_service" => {
            table([("mode", mode.into()), ("wait", span(dice.pick(&[3, 60, 300]) * SECOND))])
        }
        "health" => table([("mode", mode.into())]),
        _ => Table::new(),
    }
}
