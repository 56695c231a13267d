//! Deployment on one member after another.

use std::io::Write as _;
use std::process::Stdio;

use uwasa_testkit::wait::wait_for;

use crate::handlers::bench::{Bench, Done, LB, WEB1};
use crate::world::{Agent, Kind::Ours, Wire, World};

/// What the keeper answers to a query.
pub(super) fn keeper_says(bench: &Bench, query: &str) -> Done {
    let mut command = bench.command();
    command.arg("lock").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut keeper = command.spawn().expect("it runs");
    writeln!(keeper.stdin.take().expect("a pipe"), "{query}").expect("room");
    keeper.wait_with_output().expect("its end").into()
}

#[test]
fn the_keeper_gives_the_lock_to_one_at_a_time() {
    for bench in Bench::both("deploy", &["DEPLOY_LOCK=DIR/lock"]) {
        for (query, answer) in [
            ("take web1 10", "web1 10 held\n"),
            ("take web2 10", "web1 10 held\n"),
            ("free web2 10", "web1 10 held\n"),
            // The answer was lost.
            ("take web1 10", "web1 10 held\n"),
            // Its command failed, and the event came again; then a query of the first run that was on its way for long.
            ("take web1 20", "web1 20 held\n"),
            ("take web1 10", "web1 20 held\n"),
            ("free web1 10", "web1 20 held\n"),
            ("free web1 20", "web1 20 free\n"),
            ("take web1 20", "web1 20 free\n"),
            // Two that began at the same time; clocks differ.
            ("take web2 20", "web2 20 held\n"),
            ("free web2 20", "web2 20 free\n"),
            ("take web3 5", "web3 5 held\n"),
            ("look web1", "web3 5 held\n"),
            ("free web3", "web3 5 free\n"),
        ] {
            assert_eq!(keeper_says(&bench, query).well(), answer, "{query}");
        }
        for query in ["", "take", "take - 1", "take $(id) 1", "take web1 x", "take web1 1 2"] {
            keeper_says(&bench, query).fails("that is no member with the number of a run\n");
        }
        assert_eq!(bench.files(), ["lock"]);
    }
}

/// Starts a member. The keeper sends reminders only if the file `watch` exists.
fn member(world: &World, name: &str, command: &str, seed: Option<&Agent>) -> Agent {
    let spec = world.agent(Ours, name).with("-profile=local");
    let (dir, rpc) = (world.folder().display(), spec.rpc());
    let settings = format!(
        "DEPLOY_KEEPER=web1 DEPLOY_PATIENCE=$(cat {dir}/patience) DEPLOY_LOCK={dir}/lock DEPLOY_COMMAND='cd {dir}; {command}' \
         SERF={} SERF_RPC_ADDR={rpc} {dir}/deploy.sh",
        Ours.program().display()
    );
    let spec = spec
        .handler(&format!("user:deploy,user:deploy-sync={settings}"))
        .handler(&format!("query:deploy-lock={settings} lock"));
    let watches = world.path("watch").exists();
    let spec = if watches { spec.handler(&format!("member-join={settings} watch")) } else { spec };
    match seed {
        Some(seed) => spec.joining(seed).start(),
        None => spec.start(),
    }
}

/// Members that deploy by adding lines to a file, and the keeper, who deploys too.
fn cluster(world: &World, command: &str) -> Vec<Agent> {
    let installed = std::process::Command::new(Ours.program())
        .args(["handlers", "install", "deploy"])
        .arg(world.folder())
        .output();
    Done::from(installed.expect("it runs")).well();
    world.write("patience", "60");
    let mut agents: Vec<Agent> = Vec::new();
    for name in ["web1", "web2", "web3"] {
        agents.push(member(world, name, command, agents.first()));
    }
    for agent in &agents {
        agents.iter().for_each(|other| agent.sees(&other.name, "alive"));
    }
    agents
}

fn status_is(agent: &Agent, code: i32, summary: &str) {
    wait_for(summary, || {
        let mut command = std::process::Command::new(Ours.program());
        command.args(["handlers", "status", &format!("-rpc-addr={}", agent.rpc)]);
        let done = Done::from(command.output().expect("it runs"));
        if done.code == Some(code) && done.output.ends_with(summary) { Ok(()) } else { Err(done) }
    });
}

/// Waits until so many members say by their tag that they have a version.
fn deployed(agent: &Agent, version: &str, count: usize) {
    wait_for(&format!("{version} on {count} members"), || {
        let said = agent.does(&["members", "-tag", &format!("deploy={version}")]);
        if said.lines().count() == count { Ok(()) } else { Err(said) }
    });
}

#[test]
fn members_deploy_one_after_another() {
    let world = World::new(Wire::Plain);
    let agents = cluster(
        &world,
        "mkdir busy || echo two at once >> log; echo $DEPLOY_VERSION >> log; sleep 0.2; rmdir busy",
    );
    agents[1].does(&["event", "deploy", "v1"]);
    deployed(&agents[0], "v1", 3);
    assert_eq!(world.read("log"), "v1\nv1\nv1\n");
    for (version, code) in [("v1", 0), ("v2", 2)] {
        wait_for(version, || {
            let words = ["handlers", "status", &format!("-rpc-addr={}", agents[0].rpc), version];
            let done = Done::from(
                std::process::Command::new(Ours.program()).args(words).output().expect("it runs"),
            );
            if done.code == Some(code) { Ok(()) } else { Err(done) }
        });
    }
    // Who has it does nothing when the event comes again.
    agents[2].does(&["tags", "-delete", "deploy"]);
    deployed(&agents[0], "v1", 2);
    agents[0].does(&["event", "deploy", "v1"]);
    deployed(&agents[0], "v1", 3);
    assert_eq!(world.read("log"), "v1\nv1\nv1\nv1\n");
    // A version that is none.
    agents[0].does(&["event", "deploy", "v1; reboot"]);
    agents[1].process.wait_for_stdout(
        "a version has letters, digits, dots, hyphens and underscores, unlike 'v1; reboot'",
    );
    assert_eq!(world.read("log").lines().count(), 4);
}

#[test]
fn a_failure_stops_the_others_until_the_event_comes_again() {
    let world = World::new(Wire::Plain);
    let agents = cluster(&world, "echo $SERF_SELF_NAME >> log; [ -e mended ]");
    world.write("patience", "1");
    agents[0].does(&["event", "deploy", "v2"]);
    let gave_up = "v2 is not deployed, for the lock is not free: ";
    wait_for("two that give up", || {
        let count = agents.iter().filter(|agent| agent.process.stdout().contains(gave_up)).count();
        if count == 2 { Ok(()) } else { Err(count) }
    });
    status_is(&agents[1], 3, "0 done, 0 deploying, 1 failed, 2 missing\n");
    let first = world.read("log");
    assert_eq!(first.lines().count(), 1, "{first}");
    world.write("mended", "");
    world.write("patience", "60");
    agents[0].does(&["event", "deploy", "v2"]);
    deployed(&agents[0], "v2", 3);
    let log = world.read("log");
    assert!(log.starts_with(&first.repeat(2)) && log.lines().count() == 4, "{log}");
}

#[test]
fn a_member_that_missed_the_event_catches_up() {
    let world = World::new(Wire::Plain);
    world.write("watch", "");
    let agents = cluster(&world, "true");
    agents[0].does(&["event", "-coalesce=false", "deploy", "v1"]);
    deployed(&agents[0], "v1", 3);
    let late = member(&world, "web4", "true", agents.first());
    status_is(&late, 0, "4 done, 0 deploying, 0 failed, 0 missing\n");
}

#[test]
fn the_first_format_of_a_receipt_is_read() {
    let world = World::new(Wire::Plain);
    let agents = cluster(&world, "touch ran-$SERF_SELF_NAME");
    let machine = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    world.write("lock.web2.receipt", &format!("v1:1 {}@{}\n", machine.trim_end(), agents[1].ip));
    agents[0].does(&["event", "-coalesce=false", "deploy", "v1"]);
    deployed(&agents[0], "v1", 3);
    assert!(world.path("ran-web3").exists() && !world.path("ran-web2").exists());
}

#[test]
fn only_a_host_without_a_receipt_of_its_own_says_that_it_is_new() {
    let settings = ["DEPLOY_KEEPER=lb", "SERF_SELF_NAME=web1", "DEPLOY_STATE=DIR/receipt"];
    for bench in Bench::both("deploy", &settings) {
        bench.members(&[LB, WEB1]);
        bench.write("query", "Response from 'lb': web1 1 held v2 1 stop 0\n");
        bench.write("payload", "v2\n");
        for (before, after) in [("", "new "), ("- other@10.0.0.9\n", "new "), ("-\n", "-\n")] {
            bench.write("receipt", before);
            let mut command = bench.command();
            command.envs([("SERF_USER_EVENT", "deploy"), ("SERF_USER_LTIME", "5")]);
            command.stdin(std::fs::File::open(bench.path("payload")).expect("a file"));
            Done::from(command.output().expect("it runs")).declines("nothing to deploy");
            assert!(bench.read("receipt").starts_with(after), "{before}");
        }
    }
}

#[test]
fn the_status_names_the_remedy_for_a_holder_that_is_gone() {
    for bench in Bench::both("deploy", &[]) {
        bench.write("query", "Response from 'lb': web1 1 held v2 1 status ,web1:0,\n");
        for (members, is_gone) in [(&[LB, WEB1][..], false), (&[LB], true)] {
            bench.members(members);
            let done = Done::from(bench.command().arg("status").output().expect("it runs"));
            let remedy = "serf query -node=lb deploy-lock 'free web1'\n";
            assert_eq!(done.errors.ends_with(remedy), is_gone, "{done:?}");
        }
    }
}
