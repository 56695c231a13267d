//! Whenever the result of a read changes, its index rises and its watcher wakes: on a server, and in a client's view.

use bytes::Bytes;
use uuid::Uuid;
use uwasa_testkit::campaign;

use super::shape::CheckShape;
use super::{Format, Impact, Operation, QueryMeta, Read};
use crate::acl::Authorizer;
use crate::entry::{Change, Command, Coordinate, Entry, LocalDetails, PreparedQuery, Timing};
use crate::http::testing::context;
use crate::http::{self, Parsed};
use crate::store::delta::Subject;
use crate::store::delta::tests::caller;
use crate::store::history::Draw;
use crate::store::{Store, Watched, Watchers};

/// What is tried behind the routes that take a name, by the end of the route.
const NAMES: [(&str, &str); 10] = [
    ("kv/", "a a?raw a?recurse ?keys a?keys&separator=/"),
    ("node/", "n ID1 id2"),
    ("node-services/", "N ID1"),
    (
        "service/",
        "x y?passing x?tag=a x?node-meta=k:a x?filter=ServicePort==0 x?filter=Checks.Status!=passing",
    ),
    ("checks/", "x y?node-meta=k:a"),
    ("state/", "any warning any?node-meta=k:a any?filter=a+in+ServiceTags"),
    ("info/", "00000000-0000-0000-0000-000000000000"),
    ("query/", "00000000-0000-0000-0000-000000000000 q/execute q/explain"),
    (
        "summary/",
        "overview services service?name=x nodes node?name=n keys?key=a key?key=a sessions",
    ),
    ("/", "x"),
];

/// Reads for all routes, so that a new one is tested too. Those of ACL objects have one topic, which any change of them raises.
fn reads() -> Vec<(String, Read)> {
    let mut reads = Vec::new();
    for (route, _) in http::routes() {
        let names = NAMES.iter().find(|(end, _)| route.ends_with(end));
        for name in names.map_or("? ?node-meta=k:a ?filter=Address==a", |it| it.1).split(' ') {
            let target = format!("{route}{name}");
            let request = http::Request { method: "GET", target: &target, body: Bytes::new() };
            if let Parsed::Servers(request) =
                http::parse(&request, &context(), None, &mut Uuid::nil)
                && let Operation::Read(read) = request.operation
            {
                reads.push((target, read));
            }
        }
    }
    reads
}

/// A change of [`Draw`], with the fields and tables that it leaves alone.
fn command(draw: &mut Draw, store: &Store) -> Command {
    let word = |draw: &mut Draw| if draw.below(4) == 0 { "b" } else { "a" }.to_owned();
    let (mut change, mut local) = (draw.change(store), LocalDetails::default());
    match (&mut change, draw.below(12)) {
        (Change::Register(it), _) => {
            (it.node.address, it.node.meta) = (word(draw), [("k".into(), word(draw))].into());
            if !it.node.id.is_empty() {
                it.node.id.insert_str(0, "ID");
            }
            it.service.iter_mut().for_each(|service| service.tags = vec![word(draw)]);
            it.checks.truncate(1);
            let timing = Timing { interval: 1 + i64::from(draw.below(2) == 0), timeout: 0 };
            local.timings.extend(it.checks.iter().map(|check| (check.id.clone(), timing)));
        }
        (Change::CreateSession(it), _) if store.sessions().get(Uuid::nil()).is_none() => {
            it.id = Uuid::nil()
        }
        (Change::Key { .. }, 0) => change = Change::DeleteQuery(Uuid::nil()),
        (Change::Key { .. }, 1) => {
            let (name, service, tags) = ("q".into(), "x".into(), vec![word(draw)]);
            change = Change::PutQuery(PreparedQuery { name, service, tags, ..Default::default() });
        }
        (Change::Key { .. }, kind @ (2 | 3)) => {
            let at = Coordinate {
                vec: vec![draw.below(9) as f64; 8],
                error: 1.0,
                adjustment: 0.0,
                height: 0.0,
            };
            change = Change::Coordinates(vec![(if kind == 2 { "n" } else { "m" }.into(), at)]);
        }
        _ => {}
    }
    let details = local.of(&change);
    Command::new(store.index(), change, details)
}

/// Whether the result has changed. If so, a query that has blocked on the first state must return.
fn check(
    read: &Read,
    stores: [&Store; 2],
    changes: &[Watched],
    caller: &Authorizer,
) -> Result<bool, &'static str> {
    let [before, after] =
        stores.map(|it| read.answer_as(it, Format::new("dc1", false), QueryMeta::LEADER, caller));
    let blocked = Read { index: read.index_in(stores[0]), ..read.clone() };
    if read.index_in(stores[1]) < blocked.index {
        Err("its index has fallen")
    } else if before.result == after.result || before.read.is_none() || after.read.is_none() {
        // A denial has no index.
        Ok(false)
    } else if !blocked.must_return(stores[1]) {
        Err("its index has not risen")
    } else if Impact::new(stores, changes, "dc1").spares(read, caller) {
        Err("it is spared")
    } else {
        Ok(true)
    }
}

fn wakes(watched: &Watched, changes: &[Watched]) -> bool {
    let mut watchers = Watchers::default();
    watchers.watch(watched, ());
    !watchers.notify(changes).is_empty()
}

/// Brings a view up to date as a subscription does, and returns its changes.
fn follow(view: &mut Store, store: &Store, subject: &Subject, caller: &Authorizer) -> Vec<Watched> {
    let mut delta = store.delta(subject, Some(view.modify_index()), caller);
    if delta.is_uncertain {
        (*view, delta) = (Store::default(), store.delta(subject, None, caller));
        view.replaced();
    }
    view.apply_delta(&delta.encode(), store.position(subject)).unwrap();
    view.take_changed()
}

#[test]
fn a_changed_result_raises_the_index_and_wakes_the_watcher() {
    let limited = caller(
        r#"node "n" { policy = "read" } node "m" { policy = "read" } service "x" { policy = "read" }
        key_prefix "a" { policy = "read" } session "n" { policy = "read" }"#,
    );
    let reads = reads();
    let mut has_changed = vec![false; reads.len()];
    for (seed, caller) in [(1, Authorizer::open()), (2, &limited)] {
        let (mut store, mut draw) = (Store::default(), Draw(seed));
        let mut views = vec![Store::default(); reads.len()];
        for index in 2..campaign::size(200, 1_500) {
            let (before, command) = (store.clone(), command(&mut draw, &store));
            store.execute(index, &command);
            let changes = store.take_changed();
            for (at, (target, read)) in reads.iter().enumerate() {
                let fail = |why: &str| -> bool {
                    panic!("{target}, seed {seed}: {why} after {command:?}")
                };
                let is_new = check(read, [&before, &store], &changes, caller).unwrap_or_else(fail);
                assert!(!is_new || wakes(&read.watched(), &changes), "{target}: {command:?}");
                has_changed[at] |= is_new;
                let Some(subject) = read.subject() else { continue };
                let (view, known) = (&mut views[at], before.modify_index());
                if !wakes(&Watched::Rows(subject.topic()), &changes)
                    || store.is_unchanged(&subject, known)
                {
                    assert!(!is_new, "the subscription of {target} misses {command:?}");
                    continue;
                }
                let former = view.clone();
                let changes = follow(view, &store, &subject, caller);
                check(read, [&former, view], &changes, Authorizer::open()).unwrap_or_else(fail);
                assert_eq!(read.index_in(view), read.index_in(&store), "{target}");
            }
        }
    }
    let changing = has_changed.iter().filter(|it| **it).count();
    assert!(
        changing >= campaign::size(50, 60),
        "only {changing} of {} reads have ever changed",
        reads.len()
    );
}

/// Only early releases have stored such an instance. A token that may not read it used to see its name.
#[test]
fn an_instance_without_an_id_lends_no_name_to_the_checks_of_its_node() {
    let (mut store, mut draw, mut seen) = (Store::default(), Draw(2), 0);
    for index in 1..300 {
        store.apply(index, &Entry { at: index, change: draw.change(&store) });
        for row in store.checks().all().filter(|row| row.check.service_id.is_empty()) {
            seen += usize::from(store.services().get(&row.node, "").is_some());
            let shown = serde_json::to_value(CheckShape::of_row(&store, row)).unwrap();
            assert_eq!(shown["ServiceName"], "");
        }
    }
    assert!(seen > 0, "the history has no such instance");
}
