//! Anti-entropy and the reaping of critical services, in virtual time.

mod order;
mod persistence;
mod scheduling;
mod specs;

use serde_json::{Value, json};

use super::*;
use crate::entry::{CRITICAL, Change, Entry, Node, PASSING, Registration};
use crate::fields::{Fields, Style};
use crate::store::Store;

const SECOND: u64 = 1_000_000_000;

struct World {
    store: Store,
    local: Local,
}

fn wanted(definition: Value) -> ServiceSpec {
    ServiceSpec::read(&mut Fields::new(Style::File, "", definition).expect("an object"))
}

/// A valid service, as a request or a file gives it.
fn spec(definition: Value) -> ServiceSpec {
    let mut fields = Fields::new(Style::Request, "", definition).expect("an object");
    let mut spec = ServiceSpec::read(&mut fields);
    assert_eq!((fields.finish_strictly(str::to_owned), spec.check()), (Ok(()), Ok(())));
    spec
}

fn registration(definition: Value) -> Operation {
    Operation::RegisterService { spec: spec(definition), replace: false }
}

fn empty() -> Local {
    Local::new("a", [0; 32], SECOND)
}

fn status<'a>(local: &'a Local, id: &str) -> &'a str {
    &local.checks.get(id).expect("a check").check.status
}

fn at(seconds: u64) -> Instant {
    Instant::ZERO.plus_nanos(seconds * SECOND)
}

impl World {
    /// A node `a` with one service.
    fn new(definition: Value) -> Self {
        let mut world = Self { store: Store::default(), local: Local::new("a", [0; 32], SECOND) };
        let node = Node { name: "a".into(), address: "10.0.0.1".into(), ..Node::default() };
        world.apply(Change::Register(Registration { node, ..Registration::default() }));
        world.local.put_service_with_checks(wanted(definition), Source::File, false, Instant::ZERO);
        world.local.follow(None, Instant::ZERO);
        world
    }

    fn apply(&mut self, change: Change) {
        let index = self.store.index() + 1;
        self.store.apply(index, &Entry { at: 0, change });
    }

    /// Syncs to the catalog, and returns the number of changes.
    fn sync(&mut self) -> usize {
        let changes = self.local.take_changes(&self.store);
        let count = changes.len();
        changes.into_iter().for_each(|change| self.apply(change));
        count
    }

    fn port(&self) -> Option<i64> {
        self.store.services().get("a", "web").map(|row| row.service.port)
    }
}

#[test]
fn what_others_changed_behind_the_host_is_undone_by_the_next_full_look() {
    let mut world = World::new(json!({"name": "web", "port": 80, "check": {"ttl": "10s"}}));
    assert_eq!((world.sync(), world.port()), (1, Some(80)), "a service travels with its check");
    assert_eq!(world.sync(), 0);
    let mut other = world.store.services().get("a", "web").expect("a service").service.clone();
    other.port = 81;
    let ghost = Service { id: "ghost".into(), name: "ghost".into(), ..other.clone() };
    for service in [other, ghost] {
        let node = Node { name: "a".into(), ..Node::default() };
        let change = Registration {
            node,
            service: Some(service),
            skip_node_update: true,
            ..Registration::default()
        };
        world.apply(Change::Register(change));
    }
    assert_eq!(world.port(), Some(81));
    world.local.compare_all(&world.store);
    assert_eq!((world.sync(), world.port()), (2, Some(80)));
    assert!(world.store.services().get("a", "ghost").is_none());
    world.local.compare_all(&world.store);
    assert_eq!(world.sync(), 0, "nothing is left to say");
}

#[test]
fn a_service_that_was_never_healthy_goes_in_time_too() {
    let check = json!({"ttl": "5s", "deregister_critical_service_after": "1m"});
    let mut world = World::new(json!({"name": "web", "check": check}));
    world.sync();
    let mut last = 0;
    for second in 1..200 {
        world.local.take_due(&world.store, at(second));
        if world.local.service("web").is_some() {
            last = second;
        }
    }
    assert!((59..=61).contains(&last), "it was there for {last} s");
    world.sync();
    assert_eq!(world.port(), None);
}

#[test]
fn a_service_that_recovers_starts_its_time_anew() {
    let check = json!({"id": "c", "ttl": "1h", "deregister_critical_service_after": "1m"});
    let mut world = World::new(json!({"name": "web", "check": check}));
    for second in 1..200 {
        if second % 50 == 0 {
            assert_eq!(world.local.report("c", PASSING, "", at(second)), Ok(()));
            assert_eq!(world.local.report("c", CRITICAL, "", at(second)), Ok(()));
        }
        world.local.take_due(&world.store, at(second));
    }
    assert!(world.local.service("web").is_some());
}

/// A promoted database is re-registered with new tags, and must be found by them.
#[test]
fn tags_of_a_registration_win_over_what_others_made_of_the_old_ones() {
    let service = |tag: &str| json!({"name": "db", "tags": [tag], "enable_tag_override": true});
    let mut world = World::new(service("replica"));
    world.sync();
    let tags =
        |world: &World| world.store.services().get("a", "db").map(|row| row.service.tags.join(","));
    world.local.put_service_with_checks(wanted(service("primary")), Source::Request, false, at(1));
    let changes = world.local.take_changes(&world.store);
    assert_eq!(changes.len(), 1);
    // No server answers, so the changes are retried, and the new tags still win.
    changes.iter().for_each(|change| world.local.mark_unsynced(change));
    assert_eq!((world.sync(), tags(&world).as_deref()), (1, Some("primary")));
    let mut other = world.store.services().get("a", "db").expect("a service").service.clone();
    other.tags = vec!["drained".to_owned()];
    let node = Node { name: "a".into(), ..Node::default() };
    let change =
        Registration { node, service: Some(other), skip_node_update: true, checks: Vec::new() };
    world.apply(Change::Register(change));
    world.local.compare_all(&world.store);
    assert_eq!((world.sync(), tags(&world).as_deref()), (0, Some("drained")), "others mean it");
}

#[test]
fn a_reload_keeps_overridden_tags_until_the_file_has_other_tags() {
    let file = |tag: &str, port: i64| json!({"name": "db", "tags": [tag], "port": port, "enable_tag_override": true});
    let mut world = World::new(file("new", 1));
    world.sync();
    let row = |world: &World| world.store.services().get("a", "db").expect("a row").service.clone();
    let service = Some(Service { tags: vec!["active".to_owned()], ..row(&world) });
    let node = Node { name: "a".into(), ..Node::default() };
    let change = Registration { node, service, skip_node_update: true, checks: Vec::new() };
    world.apply(Change::Register(change));
    for (tag, port, expected) in
        [("new", 1, "active"), ("new", 1, "active"), ("new", 2, "active"), ("newer", 2, "newer")]
    {
        world.local.load_files(vec![spec(file(tag, port))], Vec::new(), true, at(1)).unwrap();
        world.local.compare_all(&world.store);
        world.sync();
        assert_eq!((row(&world).tags, row(&world).port), (vec![expected.to_owned()], port));
    }
}

#[test]
fn checks_of_the_node_travel_in_few_changes_of_bounded_size() {
    let mut world = World::new(json!({"name": "web"}));
    world.sync();
    for number in 0..1_000 {
        let check = json!({"id": number.to_string(), "ttl": "1h", "notes": "n".repeat(1_000)});
        let check = LocalCheckDefinition::read(
            &mut Fields::new(Style::File, "", check).expect("an object"),
        );
        world.local.put_check(check.into(), Source::File, at(0));
    }
    assert_eq!((world.sync(), world.store.checks().of_node("a").count()), (4, 1_000));
}
