//! The file of the flight recorder.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use uwasa_core::recording::Recording;
use uwasa_core::why::{Explanation, Line};

use crate::world::{Kind::Ours, Wire, World};

/// What the recorded node thinks of `member` at the end of the replay.
fn replayed(path: &Path, member: &str) -> &'static str {
    let file = std::fs::read(path).expect("a recording");
    let run = Recording::read(&file).and_then(|it| it.replay()).expect("it replays");
    assert_eq!((&run.divergences[..], run.gaps), (&[][..], 0));
    let why = run.account.explain(member, &|_| String::new());
    why.map_or("unknown", |why| why.view.as_str())
}

#[test]
fn a_recording_survives_a_kill_and_the_restart_after_it() {
    let world = World::new(Wire::Encrypted);
    let path = world.path("a.flight");
    let flag = &format!("-flight-recorder={}", path.display());
    let mut first = world.agent(Ours, "a").with(flag).start();
    let mut other = world.agent(Ours, "b").joining(&first).start();
    other.does(&["event", "deploy", "the-secret-payload"]);
    other.halt();
    first.sees("b", "failed");
    // It waits until the recording is written.
    first.does(&["why", "b"]);
    first.halt();
    let file = std::fs::read(&path).expect("a recording");
    assert!(!String::from_utf8_lossy(&file).contains("the-secret-payload"));
    assert_eq!(path.metadata().expect("a file").permissions().mode() & 0o777, 0o600);

    world.agent(Ours, "a").with(flag).start().interrupt();
    assert_eq!(replayed(&world.path("a.flight.previous"), "b"), "failed");
    assert_eq!(replayed(&path, "b"), "unknown");
}

#[test]
fn the_conclusions_of_a_recording_are_those_of_the_agent() {
    let world = World::new(Wire::Plain);
    let path = world.path("a.flight");
    let first = world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display())).start();
    let other = world.agent(Ours, "b").joining(&first).start();
    other.does(&["leave"]);
    first.sees("b", "left");
    let said = first.does(&["why", "-format=json", "b"]);
    let live: Explanation = serde_json::from_str(&said).expect("JSON");
    let file = std::fs::read(&path).expect("a recording");
    let run = Recording::read(&file).and_then(|it| it.conclude()).expect("it opens");
    let read = run.account.explain("b", &|_| String::new()).expect("known");
    assert_eq!((run.inputs, read.view, read.summary), (0, live.view, live.summary));
    let texts = |lines: &[Line]| lines.iter().map(|it| it.text.clone()).collect::<Vec<_>>();
    assert_eq!(texts(&read.changes), texts(&live.changes));
}

#[test]
fn a_path_that_cannot_be_recorded_to_stops_the_start_and_loses_nothing() {
    let world = World::new(Wire::Plain);
    world.write("notes", "mine");
    let placed = |flag: &str| flag.replace('@', &world.folder().to_string_lossy());
    let _first = world.agent(Ours, "a").with(placed("-flight-recorder=@/taken")).start();
    for (flags, part) in [
        ("-flight-recorder=@/notes", "is not a flight recording"),
        ("-flight-recorder=@/.", "is not a flight recording"),
        ("-flight-recorder=@/taken", "another agent records to it"),
        ("-flight-recorder=@/no/such", "a directory that exists"),
        ("-flight-recorder=@/f -flight-recorder-size=-1", "give 1 to 1024 MiB"),
        ("-flight-recorder-secrets", "need -flight-recorder=FILE"),
    ] {
        let said =
            flags.split(' ').fold(world.agent(Ours, "b"), |it, flag| it.with(placed(flag))).run();
        let text = format!("{}{}", said.stdout, said.stderr);
        assert!(said.code == Some(1) && text.contains(part), "{flags}: {said:?}");
    }
    assert_eq!(world.read("notes"), "mine");
}

#[test]
fn an_agent_that_is_killed_before_its_first_input_leaves_a_checkpoint() {
    let world = World::new(Wire::Plain);
    let timers = r#"{"reconnect_interval": "1h", "gossip": {"probe_interval": "1h",
        "gossip_interval": "1h", "push_pull_interval": "1h", "reap_interval": "1h",
        "coalesce_period": "1h", "quiescent_period": "1h"}}"#;
    let (config, path) = (world.write("slow.json", timers), world.path("a.flight"));
    let flags = [("config-file", &config), ("flight-recorder", &path)];
    let mut agent = flags
        .iter()
        .fold(world.agent(Ours, "a"), |it, (flag, path)| {
            it.with(format!("-{flag}={}", path.display()))
        })
        .start();
    agent.does(&["why", "a"]);
    agent.halt();
    let file = std::fs::read(&path).expect("a recording");
    let run = Recording::read(&file).and_then(|it| it.replay()).expect("it replays");
    assert_eq!((run.checkpoints, run.inputs), (1, 0));
}

#[test]
fn a_restart_loop_does_not_replace_the_last_real_run() {
    let world = World::new(Wire::Plain);
    let (path, previous) = (world.path("a.flight"), world.path("a.flight.previous"));
    let agent = || world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display()));
    agent().start().interrupt();
    let incident = std::fs::read(&path).expect("a recording");
    for _ in 0..3 {
        let said = agent().with(format!("-join={}", world.empty_ip())).run();
        assert_eq!(said.code, Some(1), "{said:?}");
        assert!(std::fs::read(&previous).expect("a recording") == incident && !path.exists());
    }
    // What a kill or a full disk leaves of the header and the first checkpoint.
    for len in [0, 64, 70, 200] {
        std::fs::write(&path, &incident[..len]).expect("a file");
        agent().start().interrupt();
        assert!(std::fs::read(&previous).expect("a recording") == incident, "{len}");
    }
}

#[test]
fn the_first_checkpoint_knows_that_nonces_have_their_own_rng() {
    let world = World::new(Wire::Encrypted);
    let path = world.path("a.flight");
    let first = world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display())).start();
    // With enough members, a shifted RNG shows in the targets of gossip.
    let _others = ["b", "c", "d", "e", "f"].map(|it| world.agent(Ours, it).joining(&first).start());
    for _ in 0..5 {
        first.does(&["event", "deploy"]);
    }
    first.does(&["why", "b"]);
    assert_eq!(replayed(&path, "b"), "alive");
}
