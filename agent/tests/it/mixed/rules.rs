//! Serf's agents beside ours with eager and ring gossip, verified deaths, healing and back-pressure.

use nix::sys::signal::Signal;
use uwasa_testkit::wait::wait_for;

use crate::world::Kind::{Ours, Peer};
use crate::world::{Agent, Wire, World, has_peer};

/// An agent of ours with this configuration.
fn ours(world: &World, name: &str, config: &str) -> Agent {
    let config = world.write(&format!("{name}.json"), config);
    world.agent(Ours, name).with("-config-file").with(config).start()
}

fn assert_no_complaint(peer: &Agent) {
    let log = peer.process.stdout();
    assert!(!log.contains("[ERR]"), "{log}");
}

fn event_clock(agent: &Agent) -> u64 {
    let info: serde_json::Value =
        serde_json::from_str(&agent.does(&["info", "-format=json"])).expect("JSON");
    info["serf"]["event_time"].as_str().and_then(|it| it.parse().ok()).expect("a number")
}

#[test]
fn an_eager_round_reaches_serf_long_before_the_tick() {
    if !has_peer() {
        return;
    }
    let world = World::new(Wire::Encrypted);
    // Without ticks, probes or push/pulls within the test.
    let gossip = r#"{"gossip": {"gossip_interval": "1h", "probe_interval": "1h", "push_pull_interval": "0s"}}"#;
    let sender = ours(&world, "sender", gossip);
    let peer = world.agent(Peer, "peer").recording().joining(&sender).start();
    sender.sees("peer", "alive");
    sender.does(&["event", "-coalesce=false", "deploy"]);
    peer.hears("deploy", 1);
    assert_no_complaint(&peer);
}

#[test]
fn a_ring_with_serf_in_it_delivers_each_event_once() {
    if !has_peer() {
        return;
    }
    let world = World::new(Wire::Plain);
    let seed = world.agent(Ours, "n0").recording().start();
    let start = |it: usize| {
        world.agent([Ours, Peer][it % 2], &format!("n{it}")).recording().joining(&seed).start()
    };
    let others: Vec<Agent> = (1..8).map(start).collect();
    (1..8).for_each(|it| seed.sees(&format!("n{it}"), "alive"));
    for sender in [&seed, &others[0], &others[1]] {
        sender.does(&["event", "-coalesce=false", "deploy", &sender.name]);
    }
    for agent in others.iter().chain([&seed]) {
        agent.hears("deploy", 3);
    }
    others.iter().step_by(2).for_each(assert_no_complaint);
}

#[test]
fn a_death_that_another_member_declares_is_checked_against_serf() {
    if !has_peer() {
        return;
    }
    let world = World::new(Wire::Plain);
    // It sends no probes, and its own suspicions never expire within the test.
    let config = r#"{"gossip": {"probe_interval": "1h", "probe_timeout": "30s"}}"#;
    let judge = ours(&world, "judge", config);
    let accuser = world.agent(Peer, "accuser").joining(&judge).start();
    let accused = world.agent(Peer, "accused").joining(&judge).start();
    accuser.sees("accused", "alive");
    accused.signal(Signal::SIGSTOP);
    accuser.sees("accused", "failed");
    wait_for("the judge waits for its own ping", || {
        let why = judge.does(&["why", "accused"]);
        if why.contains("and waits for its own ping") { Ok(()) } else { Err(why) }
    });
    accused.signal(Signal::SIGCONT);
    accuser.sees("accused", "alive");
    assert!(!judge.process.stdout().contains("EventMemberFailed"), "{}", judge.process.stdout());
}

#[test]
fn whoever_has_the_address_of_a_reaped_serf_is_not_joined() {
    if !has_peer() {
        return;
    }
    let world = World::new(Wire::Encrypted);
    let config = r#"{"reconnect_interval": "500ms", "reconnect_timeout": "1s", "gossip": {"reap_interval": "500ms"}}"#;
    let seeker = ours(&world, "seeker", config);
    let mut lost = world.agent(Peer, "lost").joining(&seeker).start();
    seeker.sees("lost", "alive");
    lost.halt();
    seeker.sees("lost", "gone");

    let mut stranger = world.agent(Peer, "stranger").at(lost.ip).start();
    stranger.process.wait_for_stdout_times("Got ping for unexpected node lost", 2);
    assert_eq!((stranger.members().len(), seeker.members().len()), (1, 1));
    stranger.halt();

    let back = world.agent(Peer, "lost").at(lost.ip).start();
    seeker.process.wait_for_stdout("the former address of 'lost': nothing shows");
    assert_eq!((back.members().len(), seeker.members().len()), (1, 1));
    assert_no_complaint(&back);
}

#[test]
fn a_flood_stays_within_the_lamport_window_of_serf() {
    if !has_peer() {
        return;
    }
    const EVENTS: usize = 60;
    let world = World::new(Wire::Plain);
    // A window of four events, so that a few commands are a flood.
    let sender = ours(&world, "sender", r#"{"gossip": {"event_buffer": 16}}"#);
    let peer = world.agent(Peer, "peer").recording().joining(&sender).start();
    sender.sees("peer", "alive");
    let words = ["event", "-coalesce=false", "flood"];
    let commands: Vec<_> = (0..EVENTS).map(|_| sender.start_command(Ours, &words)).collect();
    for command in commands {
        assert_eq!(command.wait().code(), Some(0), "{}", command.stdout());
    }
    peer.hears("flood", EVENTS);
    assert_eq!(event_clock(&peer), event_clock(&sender));
    assert_no_complaint(&peer);
}

#[test]
fn serf_answers_a_full_size_datagram_and_a_ping_over_tcp() {
    if !has_peer() {
        return;
    }
    let world = World::new(Wire::Encrypted);
    let asker = world.agent(Ours, "asker").start();
    let peer = world.agent(Peer, "peer").joining(&asker).start();
    asker.sees("peer", "alive");
    let said = asker.told_by(Ours, &["reachability"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_no_complaint(&peer);
}
