//! Names and addresses that two claim, or one that moved.

use std::net::IpAddr;

use uwasa_testkit::wait::wait_for;

use crate::world::{Agent, Kind, Wire, World, has_peer};

/// Waits until an agent shows a member alive at an address.
fn finds(agent: &Agent, name: &str, ip: IpAddr) {
    wait_for(&format!("{name} at {ip}"), || {
        let member = agent.members().remove(name).unwrap_or_default();
        let found = member["addr"] == format!("{ip}:7946") && member["status"] == "alive";
        if found { Ok(()) } else { Err(member) }
    });
}

/// Two of five are killed and started again at once under their names at other addresses, as replaced pods are. `kind`:
/// two of those that stay.
fn replaced_pods_keep_running(kind: Kind) {
    let world = World::new(Wire::Plain);
    let first = world.agent(Kind::Ours, "n1").start();
    let stay = ["n2", "n3"].map(|name| world.agent(kind, name).joining(&first).start());
    let mut old = ["n4", "n5"].map(|name| world.agent(Kind::Ours, name).joining(&first).start());
    for name in ["n4", "n5"] {
        world.all_see(&[&first, &stay[0], &stay[1]], name, "alive");
    }
    old.iter_mut().for_each(Agent::halt);
    let new = ["n4", "n5"].map(|name| world.agent(Kind::Ours, name).joining(&first).start());
    for (name, pod) in ["n4", "n5"].into_iter().zip(&new) {
        for observer in [&first, &stay[0], &stay[1], pod] {
            finds(observer, name, pod.ip);
        }
        pod.process.wait_for_stdout(&format!("Nobody answers for '{name}' at "));
    }
}

#[test]
fn a_node_lost_the_vote_against_its_own_past() {
    replaced_pods_keep_running(Kind::Ours);
}

#[test]
fn a_node_lost_the_vote_against_its_own_past_among_members_of_go() {
    if has_peer() {
        replaced_pods_keep_running(Kind::Peer);
    }
}

#[test]
fn two_clones_both_stopped() {
    let world = World::new(Wire::Plain);
    let first = world.agent(Kind::Ours, "vm").start();
    let clone = world.agent(Kind::Ours, "vm").joining(&first).launch();
    // Nobody knows either better, so the one with the higher address goes, with a status that has it started again.
    assert_eq!(clone.process.wait().code(), Some(1));
    clone.process.wait_for_stdout("minority in name conflict resolution, quitting");
    first.process.wait_for_stdout("in name conflict resolution [0 / 0]");
    assert_eq!(first.status_of("vm"), "alive");
}

#[test]
fn the_living_one_of_two_was_shown_as_leaving_for_ever() {
    let world = World::new(Wire::Plain);
    let first = world.agent(Kind::Ours, "n1").start();
    let second = world.agent(Kind::Ours, "n2").joining(&first).start();
    first.sees("n2", "alive");
    assert_eq!(first.told(&["force-leave", "n2"]).code, Some(0));
    first.sees("n2", "alive");
    assert_eq!(second.status_of("n2"), "alive");
}
