//! No prefix of the changes of a round makes the catalog offer an instance that is unhealthy at its agent.

use serde_json::{Value, json};

use super::{World, at, spec};
use crate::entry::{CRITICAL, Change, Deregistration, Node, PASSING, Registration, Service};
use crate::fields::{Fields, Style};
use crate::local::{CheckSpec, LocalCheckDefinition, Source};

impl World {
    /// Adds a TTL check, which begins critical.
    fn add_check(&mut self, id: &str, service: &str, token: &str) {
        let definition = json!({"id": id, "ttl": "1h", "service_id": service});
        let mut fields = Fields::new(Style::File, "", definition).unwrap();
        let mut check = CheckSpec::from(LocalCheckDefinition::read(&mut fields));
        check.options.token = token.into();
        self.local.put_check(check, Source::Request, at(0));
    }

    fn sync_without_offering(&mut self) {
        for change in self.local.take_changes(&self.store) {
            self.apply(change.clone());
            for row in self.store.services().all() {
                let of = |id| self.store.checks().of_service("a", id);
                assert!(of("").chain(of(&row.service.id)).any(|it| it.is_critical()), "{change:?}");
            }
        }
        assert!(self.store.services().all().next().is_some());
    }
}

fn web() -> Value {
    json!({"name": "web"})
}

#[test]
fn a_service_does_not_precede_a_critical_check_of_its_node_or_one_with_another_token() {
    for (service, token) in [("", ""), ("", "other"), ("web", ""), ("web", "other")] {
        let mut world = World::new(web());
        world.add_check("c", service, token);
        world.sync_without_offering();
    }
}

#[test]
fn a_new_service_brings_back_the_critical_checks_of_a_node_that_was_removed() {
    let mut world = World::new(web());
    world.add_check("c", "", "");
    world.sync();
    let rows_before = world.store.clone();
    world.apply(Change::Deregister(Deregistration { node: "a".into(), ..Default::default() }));
    let node = Node { name: "a".into(), address: "10.0.0.1".into(), ..Node::default() };
    world.apply(Change::Register(Registration { node, ..Registration::default() }));
    world.local.put_service_with_checks(spec(json!({"Name": "db"})), Source::File, false, at(1));
    // A follower may still show the rows from before the removal.
    let changes = world.local.take_changes(&rows_before);
    changes.into_iter().for_each(|change| world.apply(change));
    let check = world.store.checks().get("a", "c").unwrap();
    assert!(check.create_index < world.store.services().get("a", "db").unwrap().create_index);
}

#[test]
fn a_check_recovers_or_goes_only_after_another_has_failed() {
    for (old, new) in [("", ""), ("", "web"), ("web", ""), ("web", "web")] {
        for is_removed in [false, true] {
            let mut world = World::new(web());
            world.add_check("a", old, "");
            world.sync();
            if is_removed {
                world.local.deregister_check("a");
            } else {
                world.local.report("a", PASSING, "", at(1)).unwrap();
            }
            world.add_check("b", new, "");
            world.sync_without_offering();
        }
    }
}

#[test]
fn a_server_registers_its_own_service_together_with_its_critical_node_checks() {
    let mut world = World::new(web());
    world.add_check("c", "", "");
    let service = Some(Service::default());
    let mut change = Change::Register(Registration { service, ..Registration::default() });
    world.local.add_node_failures(&mut change, &world.store);
    assert!(matches!(change, Change::Register(it) if it.checks[0].status == CRITICAL));
}
