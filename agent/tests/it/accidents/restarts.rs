//! What an agent knows and says after a restart.

use uwasa_testkit::wait::wait_for;

use crate::world::{Kind, Wire, World};

fn snapshot(world: &World) -> std::ffi::OsString {
    format!("-snapshot={}", world.path("snapshot").display()).into()
}

#[test]
fn killed_after_an_event_it_does_not_handle_it_again() {
    let world = World::new(Wire::Plain);
    let a = world.agent(Kind::Ours, "a").start();
    let kept = || snapshot(&world);
    let mut b = world.agent(Kind::Ours, "b").with(kept()).recording().joining(&a).start();
    world.all_see(&[&a, &b], "b", "alive");
    for name in ["one", "two", "three"] {
        a.does(&["event", "-coalesce=false", name]);
        b.hears(name, 1);
    }
    // Handlers do not wait for the disk.
    wait_for("the snapshot has the clock", || world.read("snapshot").contains("event-clock: 3\n"));
    b.halt();
    let again = world.agent(Kind::Ours, "b").at(b.ip).with(kept()).recording().start();
    again.process.wait_for_stdout("[INFO] serf: Re-joined to previously known node: ");
    a.does(&["event", "-coalesce=false", "four"]);
    for name in ["four", "one", "two", "three"] {
        again.hears(name, 1);
    }
}

#[test]
fn who_vanished_while_it_was_down_is_shown_as_failed() {
    let world = World::new(Wire::Plain);
    let mut a = world.agent(Kind::Ours, "a").start();
    let mut gone = world.agent(Kind::Ours, "gone").joining(&a).start();
    let kept = || snapshot(&world);
    let mut b = world.agent(Kind::Ours, "b").with(kept()).joining(&a).start();
    b.sees("gone", "alive");
    wait_for("both members in the snapshot", || {
        let text = world.read("snapshot");
        let has = |name| text.contains(&format!("alive: {name} "));
        if has("a") && has("gone") { Ok(()) } else { Err(text) }
    });
    // Nobody is left who could tell.
    a.halt();
    gone.halt();
    b.halt();
    let again = world.agent(Kind::Ours, "b").at(b.ip).with(kept()).recording().start();
    again.sees("gone", "failed");
    again.hears_member("member-failed", "gone");
    again.sees("a", "failed");
    let _back = world.agent(Kind::Ours, "gone").at(gone.ip).joining(&again).start();
    again.sees("gone", "alive");
}

#[test]
fn a_name_that_the_own_rule_refuses_is_an_error() {
    let world = World::new(Wire::Plain);
    let rule = world.write("rule.json", r#"{"validate_node_names": true}"#);
    let config = || format!("-config-file={}", rule.display());
    let said = world.agent(Kind::Ours, "db_1").with(config()).run();
    assert_ne!(said.code, Some(0));
    let shown = format!("{}{}", said.stdout, said.stderr);
    assert!(shown.contains("\"db_1\" breaks the rule of validate_node_names"), "{shown}");
    world.agent(Kind::Ours, "db-1").with(config()).start();
}
