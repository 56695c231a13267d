//! The file of the flight recorder.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use uwasa_core::recording::Recording;
use uwasa_core::why::{Account, Diagnosis, Explanation};

use crate::world::{Kind::Ours, Wire, World};

/// The cause that a recording gives for the latest incident of `member`.
fn recorded_cause(path: &Path, member: &str) -> Diagnosis {
    let file = std::fs::read(path).expect("a recording");
    let account = Recording::read(&file).and_then(|it| it.conclude(Account::of_all()));
    account.expect("it opens").explain(member, None, &|_| String::new()).expect("known").cause
}

#[test]
fn an_incident_is_explained_after_a_kill_and_failed_starts() {
    let world = World::new(Wire::Encrypted);
    let path = world.path("a.flight");
    let agent = || world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display()));
    let mut first = agent().with("-flight-recorder-secrets").start();
    let mut other = world.agent(Ours, "b").joining(&first).start();
    other.does(&["event", "deploy", "the-secret-payload"]);
    other.halt();
    first.sees("b", "failed");
    let parsed = |said: String| serde_json::from_str::<Explanation>(&said).expect("JSON");
    // It waits until the recording is written.
    let before = parsed(first.does(&["why", "-format=json", "b"]));
    first.halt();
    let file = std::fs::read(&path).expect("a recording");
    assert!(!String::from_utf8_lossy(&file).contains("the-secret-payload"));
    assert_eq!(path.metadata().expect("a file").permissions().mode() & 0o777, 0o600);
    assert_eq!(agent().with(format!("-join={}", world.empty_ip())).run().code, Some(1));

    let second = agent().start();
    let time = &before.incidents[0].time;
    let after = parsed(second.does(&["why", "-format=json", &format!("-at={time}"), "b"]));
    assert_eq!((&after.incidents[0].time, after.view.as_str()), (time, "unknown"));
    assert!(after.incidents[0].is_explained && after.notes.is_empty(), "{after:?}");
    assert_eq!(recorded_cause(&path, "b"), after.cause);
    assert!(!world.path("a.flight.previous").exists());
    let refused = second.told(&["why", "-at=noon", "b"]);
    assert!(
        refused.code == Some(1) && format!("{refused:?}").contains("is not a time"),
        "{refused:?}"
    );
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
        ("-flight-recorder-size=1", "needs -flight-recorder=FILE"),
    ] {
        let said =
            flags.split(' ').fold(world.agent(Ours, "b"), |it, flag| it.with(placed(flag))).run();
        let text = format!("{}{}", said.stdout, said.stderr);
        assert!(said.code == Some(1) && text.contains(part), "{flags}: {said:?}");
    }
    assert_eq!(world.read("notes"), "mine");
}

#[test]
fn a_recording_of_an_earlier_format_is_set_aside_and_stays() {
    let world = World::new(Wire::Plain);
    let (path, previous) = (world.path("a.flight"), world.path("a.flight.previous"));
    let agent = || world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display()));
    let old = include_bytes!("../../../../sim/tests/formats/recording-2.flight");
    // The shorter ones are what a kill or a full disk leaves of the header and the first frame.
    for len in [old.len(), 0, 20, 70] {
        std::fs::write(&path, &old[..len]).expect("a file");
        agent().start().interrupt();
        assert!(std::fs::read(&previous).expect("a recording") == old, "{len}");
        assert_eq!(recorded_cause(&path, "a"), Diagnosis::None);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_disk_that_refuses_writes_costs_only_the_recording_and_only_while_it_refuses() {
    use rustix::process::{Pid, Resource, getrlimit, prlimit};

    let world = World::new(Wire::Plain);
    let path = world.path("a.flight");
    let agent = world.agent(Ours, "a").with(format!("-flight-recorder={}", path.display())).start();
    let limit_files_to = |bytes: Option<u64>| {
        let mut limit = getrlimit(Resource::Fsize);
        limit.current = bytes.or(limit.current);
        let pid = Pid::from_raw(agent.process.pid().as_raw());
        prlimit(pid, Resource::Fsize, limit).expect("a limit on our own child");
    };
    let fail = |name: &str| {
        let mut other = world.agent(Ours, name).joining(&agent).start();
        agent.sees(name, "alive");
        other.halt();
        agent.sees(name, "failed");
        serde_json::from_str::<Explanation>(&agent.does(&["why", "-format=json", name]))
            .expect("JSON")
    };
    // The limit also stops the file that has the agent's output.
    let log = agent.start_command(Ours, &["monitor"]);
    limit_files_to(Some(0));
    let unwritten = fail("b");
    assert!(unwritten.incidents.len() == 1 && !unwritten.notes.is_empty(), "{unwritten:?}");
    log.wait_for_stdout("The flight recorder cannot write");

    limit_files_to(None);
    let written = fail("c");
    log.wait_for_stdout(&format!("The flight recorder writes {} again", path.display()));
    assert_eq!(recorded_cause(&path, "c"), written.cause);
}
