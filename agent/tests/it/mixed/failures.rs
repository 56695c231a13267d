//! Members that vanish: seen as failed, back as alive, forced out by the other side.

use std::time::{Duration, Instant};

use uwasa_testkit::wait::wait_for;

use crate::world::{Agent, BOTH_WAYS, Kind, Wire, World, all_ways, at_once, has_peer};

/// How long news may take before they are told again.
const PATIENCE: Duration = Duration::from_secs(3);

#[test]
fn a_killed_agent_fails_and_comes_back() {
    if !has_peer() {
        return;
    }
    at_once(&all_ways(), |&(wire, stays, dies)| {
        let world = World::new(wire);
        let stayer = world.agent(stays, "stayer").recording().start();
        let mut first = world.agent(dies, "phoenix").tag("run=1").joining(&stayer).start();
        stayer.sees("phoenix", "alive");
        first.halt();
        stayer.sees("phoenix", "failed");
        stayer.hears_member("member-failed", "phoenix");

        let again = world.agent(dies, "phoenix").at(first.ip).tag("run=2").joining(&stayer).start();
        stayer.sees("phoenix", "alive");
        stayer.sees_tags("phoenix", &[("run", "2")]);
        again.sees("stayer", "alive");
        again.sees("phoenix", "alive");
        again.sees_tags("phoenix", &[("run", "2")]);
    });
}

#[test]
fn a_failed_member_that_runs_again_is_called_back_without_a_join() {
    if !has_peer() {
        return;
    }
    at_once(&BOTH_WAYS, |&(stays, dies)| {
        let world = World::new(Wire::Plain);
        let config = world.write("reconnect.json", r#"{"reconnect_interval": "1s"}"#);
        let stayer = world.agent(stays, "stayer").with("-config-file").with(config).start();
        let mut first = world.agent(dies, "phoenix").joining(&stayer).start();
        stayer.sees("phoenix", "alive");
        first.halt();
        stayer.sees("phoenix", "failed");

        let again = world.agent(dies, "phoenix").at(first.ip).start();
        stayer.sees("phoenix", "alive");
        again.sees("stayer", "alive");
        stayer
            .process
            .wait_for_stdout(&format!("serf: attempting reconnect to phoenix {}:7946", first.ip));
    });
}

/// Who forces, who watches, who failed.
const FORCED: [(Kind, Kind, Kind); 4] = [
    (Kind::Ours, Kind::Peer, Kind::Peer),
    (Kind::Ours, Kind::Peer, Kind::Ours),
    (Kind::Peer, Kind::Ours, Kind::Ours),
    (Kind::Peer, Kind::Ours, Kind::Peer),
];

/// Forces a member out until the other has heard of it: who tells it says it a few times, and mostly to members that have
/// failed, so that now and then the one that lives hears nothing. Serf among itself is no better.
fn force(both: &[&Agent; 2], by: Kind, words: &[&str], status: &str) {
    let name = words.last().expect("a name");
    let command = [&["force-leave"], words].concat();
    let said = both[0].told_by(by, &command);
    assert_eq!(said.well(), "");
    both[0].sees(name, status);
    let mut asked = Instant::now();
    let what = format!("{name} is {status} at {} ({:?})", both[1].name, both[1].kind);
    wait_for(&what, || {
        let told = both[1].status_of(name);
        if told == status {
            return Ok(());
        }
        if asked.elapsed() > PATIENCE {
            // Who pruned the member no longer knows it, and may remark on that; the news goes out all the same.
            let again = both[0].told_by(by, &command);
            assert_eq!((again.stdout.as_str(), again.code), ("", Some(0)), "{again:?}");
            asked = Instant::now();
        }
        Err(told)
    });
}

#[test]
fn failed_members_are_forced_out_by_either_side() {
    if !has_peer() {
        return;
    }
    at_once(&FORCED, |&(forces, watches, fails)| {
        let world = World::new(Wire::Plain);
        let forcer = world.agent(forces, "forcer").recording().start();
        let watcher = world.agent(watches, "watcher").recording().joining(&forcer).start();
        let mut victims = ["left-1", "pruned-1", "pruned-2"]
            .map(|name| world.agent(fails, name).joining(&forcer).start());
        let both = [&forcer, &watcher];
        for victim in &victims {
            world.all_see(&both, &victim.name, "alive");
        }
        for victim in &mut victims {
            victim.halt();
        }
        for victim in &victims {
            for agent in both {
                agent.sees(&victim.name, "failed");
                // Later news of a member would take the place of its failure in the same event.
                agent.hears_member("member-failed", &victim.name);
            }
        }

        force(&both, forces, &["left-1"], "left");
        force(&both, forces, &["-prune", "pruned-1"], "gone");
        // The other program's command line, and a member that had left first.
        let other = if forces == Kind::Ours { Kind::Peer } else { Kind::Ours };
        force(&both, other, &["pruned-2"], "left");
        force(&both, other, &["-prune", "pruned-2"], "gone");

        for agent in both {
            agent.sees("left-1", "left");
            agent.hears_member("member-leave", "left-1");
            agent.hears_member("member-reap", "pruned-1");
        }
    });
}

#[test]
fn a_member_that_is_alive_is_not_forced_out() {
    if !has_peer() {
        return;
    }
    at_once(&BOTH_WAYS, |&(forces, lives)| {
        let world = World::new(Wire::Plain);
        let forcer = world.agent(forces, "forcer").recording().start();
        let living = world.agent(lives, "living").recording().joining(&forcer).start();
        world.all_see(&[&forcer, &living], "living", "alive");
        world.all_see(&[&forcer, &living], "forcer", "alive");
        assert_eq!(forcer.does(&["force-leave", "living"]), "");
        // The member works on and calls itself alive; who forces it may go on waiting for its end.
        forcer.does(&["event", "-coalesce=false", "still"]);
        living.hears("still", 1);
        living.does(&["event", "-coalesce=false", "here"]);
        forcer.hears("here", 1);
        assert_eq!(living.status_of("living"), "alive");
        let told = forcer.status_of("living");
        assert!(matches!(told.as_str(), "alive" | "leaving"), "{told}");
    });
}
