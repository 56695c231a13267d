//! How the time grows with ten times the keys, sessions, watchers, services and checks. `benches/README.md` explains the cases.
#![allow(clippy::print_stdout, reason = "the table is the result")]
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the machine's clock")]
#![allow(clippy::wildcard_enum_match_arm, reason = "each request has one kind of outcome")]

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant as Clock};

use bytes::Bytes;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use serde_json::json;
use uuid::Uuid;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::api::{Format, Operation};
use uwasa_consul_core::dns::{self, Outcome, QueryContext, Settings, Source};
use uwasa_consul_core::entry::{
    Change, Check, Deregistration, Entry, KeyChange, Node, PASSING, Registration, Service, Session,
};
use uwasa_consul_core::fields::{Fields, Style};
use uwasa_consul_core::http::{self, Parsed, QueryMeta, Request, RequestContext};
use uwasa_consul_core::local::{CheckSpec, Local, ServiceSpec};
use uwasa_consul_core::store::{Applied, Store, Topic, Watched, Watchers};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

/// The time may grow by this factor for ten times the size.
const RATIO_MAX: f64 = 15.0;
/// Each size is measured this often, and its fastest sample counts.
const SAMPLES: usize = 3;
/// More than a CPU's caches hold.
const CACHE_BYTES: usize = 128 << 20;
const NODE: &str = "n";

/// A name, the smaller size, and a function that prepares a size and returns the time of the measured part.
type Case = (&'static str, usize, fn(usize) -> Duration);

const CASES: &[Case] = &[
    ("keys: write", 10_000, |n| time(|| keys(n))),
    ("keys: read recursively", 10_000, |n| get(&keys(n), "kv/?recurse")),
    ("keys: delete, n/20 prefixes watched", 10_000, |n| delete_watched(n, n / 20)),
    ("keys: delete, n/20 watch one prefix", 10_000, |n| delete_watched(n, 1)),
    ("sessions: create and lock", 1_000, |n| time(|| sessions(n))),
    ("sessions: end with their node", 1_000, |n| remove_node(sessions(n))),
    ("sessions: end check by check", 1_000, end_by_checks),
    ("nodes: register with ids", 1_000, register_nodes),
    ("services: register with checks", 1_000, |n| time(|| services(n))),
    ("services: remove with their node", 1_000, |n| remove_node(services(n))),
    ("health: service?passing", 1_000, |n| get(&services(n), "health/service/web?passing")),
    ("health: service?filter", 1_000, |n| {
        get(&services(n), "health/service/web?filter=Service.Port==1")
    }),
    ("health: checks of a service", 1_000, |n| get(&services(n), "health/checks/web")),
    ("dns: one answer", 1_000, dns_answer),
    ("agent: register and sync", 1_000, |n| agent(n, |_| json!({"ttl": "10s"}))),
    ("agent: the same, alias checks", 1_000, |n| {
        agent(n, |i| json!({"alias_service": (i ^ 1).to_string()}))
    }),
    ("agent: alias checks of the node", 1_000, node_aliases),
];

fn main() {
    let wanted = std::env::args().skip(1).find(|word| !word.starts_with('-')).unwrap_or_default();
    // `cargo test` passes no `--bench`: it only shows that every case runs.
    if !std::env::args().any(|word| word == "--bench") {
        return CASES.iter().for_each(|(_, size, run)| _ = run(size / 10));
    }
    println!("{:<38}{:>8}{:>12}{:>12}{:>8}", "case", "n", "n, ms", "10 n, ms", "ratio");
    for (name, size, run) in CASES.iter().filter(|(name, ..)| name.contains(&wanted)) {
        // A sample of the small size is the mean of ten runs, so that both sizes are exposed to noise equally long.
        let sample = || ((0..10).map(|_| run(*size)).sum::<Duration>() / 10, run(10 * size));
        let (small, large): (Vec<_>, Vec<_>) = (0..SAMPLES).map(|_| sample()).unzip();
        let [small, large] = [small, large]
            .map(|times| times.into_iter().min().unwrap_or_default().as_secs_f64() * 1_000.0);
        let ratio = large / small;
        let mark = if ratio > RATIO_MAX { format!("  above {RATIO_MAX}") } else { String::new() };
        println!("{name:<38}{size:>8}{small:>12.2}{large:>12.2}{ratio:>8.1}{mark}");
    }
}

fn time<T>(work: impl FnOnce() -> T) -> Duration {
    // Otherwise only the small size is still in the CPU's caches from its preparation, and the ratio measures those.
    drop(black_box(vec![1_u8; CACHE_BYTES]));
    let start = Clock::now();
    let _result = black_box(work());
    start.elapsed()
}

fn apply(store: &mut Store, change: Change) {
    let applied = store.apply(store.index() + 1, &Entry { at: 0, change });
    assert_eq!(applied, Applied::Change(Ok(true)));
    store.take_changed();
}

fn on_node(service: Option<Service>, checks: Vec<Check>) -> Change {
    let node = Node { name: NODE.into(), address: "10.0.0.1".into(), ..Node::default() };
    Change::Register(Registration { node, skip_node_update: false, service, checks })
}

fn check(id: &str, service_id: &str) -> Check {
    Check {
        id: id.into(),
        service_id: service_id.into(),
        status: PASSING.into(),
        ..Check::default()
    }
}

fn deregistration(check_id: Option<String>) -> Change {
    Change::Deregister(Deregistration { node: NODE.into(), service_id: None, check_id })
}

/// Keys in folders of 20.
fn keys(count: usize) -> Store {
    let mut store = Store::default();
    for number in 0..count {
        let key = Bytes::from(format!("app/{:05}/{number}", number / 20));
        let change = KeyChange::Set { value: Bytes::from_static(b"value"), flags: 0 };
        apply(&mut store, Change::Key { key, change });
    }
    store
}

/// Deletes all keys and wakes the watchers, each of which reads its new index. As many others wait elsewhere and stay.
fn delete_watched(count: usize, prefixes: usize) -> Duration {
    let (mut store, mut watchers) = (keys(count), Watchers::default());
    for number in 0..count / 20 {
        let prefix = if prefixes == 1 { "app/".to_owned() } else { format!("app/{number:05}/") };
        for topic in [prefix, format!("another/{number}/")].map(|prefix| Topic::Tree(prefix.into()))
        {
            watchers.watch(&Watched::Rows(topic.clone()), topic);
        }
    }
    time(|| {
        let change = Change::Key { key: Bytes::new(), change: KeyChange::DeleteAll };
        store.apply(store.index() + 1, &Entry { at: 0, change });
        let woken = watchers.notify(&store.take_changed());
        assert_eq!(woken.len(), count / 20);
        assert!(woken.iter().all(|topic| store.topic_index(topic) == store.index()));
    })
}

/// Sessions on one node, each with a check, a lock and a lock delay.
fn sessions(count: usize) -> Store {
    let mut store = Store::default();
    for number in 0..count {
        let (id, name) = (Uuid::from_u128(number as u128 + 1), number.to_string());
        apply(&mut store, on_node(None, vec![check(&name, "")]));
        let (node, node_checks) = (NODE.into(), vec![name.clone()]);
        let session = Session { id, node, node_checks, lock_delay: 15, ..Session::default() };
        apply(&mut store, Change::CreateSession(session));
        let change = KeyChange::Acquire { value: Bytes::new(), flags: 0, session: id };
        apply(&mut store, Change::Key { key: name.into(), change });
    }
    store
}

fn remove_node(mut store: Store) -> Duration {
    time(|| apply(&mut store, deregistration(None)))
}

fn end_by_checks(count: usize) -> Duration {
    let mut store = sessions(count);
    time(|| {
        (0..count).for_each(|number| apply(&mut store, deregistration(Some(number.to_string()))))
    })
}

fn register_nodes(count: usize) -> Duration {
    let mut store = Store::default();
    time(|| {
        for name in (0..count).map(|number| number.to_string()) {
            let node = Node { id: name.clone(), name, address: "a".into(), ..Node::default() };
            apply(&mut store, Change::Register(Registration { node, ..Registration::default() }));
        }
    })
}

/// Instances of one service on one node, each with a check.
fn services(count: usize) -> Store {
    let mut store = Store::default();
    apply(&mut store, on_node(None, vec![check("serfHealth", "")]));
    for number in 0..count {
        let (id, address) = (number.to_string(), format!("10.1.{}.{}", number / 256, number % 256));
        let checks = vec![check(&id, &id)];
        let service = Service { id, name: "web".into(), address, port: 80, ..Service::default() };
        apply(&mut store, on_node(Some(service), checks));
    }
    store
}

fn get(store: &Store, path: &str) -> Duration {
    let context = RequestContext {
        datacenter: "dc1".into(),
        node: NODE.into(),
        pretty: false,
        value_bytes_max: 0,
        txn_bytes_max: 0,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: 0,
    };
    let request = Request { method: "GET", target: &format!("/v1/{path}"), body: Bytes::new() };
    time(|| {
        let Parsed::Servers(request) = http::parse(&request, &context, None, &mut Uuid::nil) else {
            panic!("{path} is not for the servers")
        };
        let Operation::Read(read) = &request.operation else { panic!("{path} is no read") };
        let reply = read.answer(store, Format::new("dc1", false), QueryMeta::LEADER);
        assert_eq!(http::respond(&request, reply).status, 200);
    })
}

fn dns_answer(count: usize) -> Duration {
    let settings = Settings {
        domain: "consul".into(),
        alt_domain: String::new(),
        datacenter: "dc1".into(),
        node_ttl: 0,
        service_ttl: BTreeMap::new(),
        soa: [1; 4],
        only_passing: false,
        enable_truncate: true,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: true,
        recurses: false,
    };
    let (store, mut rng, mut question) =
        (services(count), Rng::from_seed([0; 32]), Message::query());
    let name = Name::from_ascii("web.service.consul.").expect("it is a name");
    question.add_query(Query::query(name, RecordType::A));
    let context = QueryContext { by_datagram: true, at: 0 };
    let (view, source) = ((&store, Authorizer::open()), Source::default());
    time(|| match dns::answer_as(view, &settings, &question, context, source, &mut rng) {
        Some(Outcome::Answer(reply)) => reply.encode(&question, &settings, context),
        _ => panic!("the name is in the zone"),
    })
}

fn fields(value: serde_json::Value) -> Fields {
    Fields::new(Style::File, "", value).expect("it is an object")
}

fn service(definition: serde_json::Value) -> ServiceSpec {
    let mut spec = ServiceSpec::read(&mut fields(definition));
    spec.check().expect("it is complete");
    spec
}

/// Fills an agent's local state with `count` checks, as its start does, and brings the catalog up to date.
fn start(count: usize, define: impl Fn(usize) -> (ServiceSpec, Option<CheckSpec>)) -> Duration {
    let (mut store, mut local) = (Store::default(), Local::new(NODE, [0; 32], 0));
    apply(&mut store, on_node(None, Vec::new()));
    time(|| {
        let (services, checks): (_, Vec<_>) = (0..count).map(define).unzip();
        let checks = checks.into_iter().flatten().collect();
        local.load_files(services, checks, true, Instant::ZERO).expect("no check names a service");
        local.follow(Some(&store), Instant::ZERO);
        local.compare_all(&store);
        local.take_changes(&store).into_iter().for_each(|change| apply(&mut store, change));
        assert_eq!(store.checks().all().count(), count);
    })
}

/// Services with one check each.
fn agent(count: usize, check: fn(usize) -> serde_json::Value) -> Duration {
    start(count, |number| {
        (service(json!({"name": number.to_string(), "check": check(number)})), None)
    })
}

/// Services, and for each a check of the node that follows it.
fn node_aliases(count: usize) -> Duration {
    start(count, |number| {
        let name = number.to_string();
        let mut check = fields(json!({"name": name, "alias_service": name}));
        (service(json!({"name": name})), Some(CheckSpec::read_standalone(&mut check)))
    })
}
