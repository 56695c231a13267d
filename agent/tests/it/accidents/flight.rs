//! The file of the flight recorder.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use uwasa_core::recording::Recording;

use crate::world::{Kind::Ours, Wire, World};

/// What the recorded node thinks of `member` at the end of the replay.
fn replayed(path: &Path, member: &str) -> &'static str {
    let file = std::fs::read(path).expect("a recording");
    let run = Recording::read(&file).and_then(|it| it.replay()).expect("it replays");
    assert_eq!((&run.divergences[..], run.gaps), (&[][..], 0));
    let why = run.evidence.explain(&run.node, &run.pool, member, &|_| String::new());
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
