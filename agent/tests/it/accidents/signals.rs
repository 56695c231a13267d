//! Signals that nobody meant for an agent: a program in Go shrugs off most of them, and so must its replacement.

use std::process::Command;

use crate::world::{Kind, Terminal, Wire, World, at_once, has_peer, run};

/// Signals that Serf survives: all that end a program unless it says otherwise, and some that never do.
const HARMLESS: [i32; 15] = [10, 12, 13, 14, 17, 18, 23, 24, 25, 26, 27, 28, 29, 30, 35];

/// Signals that end Serf with status 2, and what it says then.
const FATAL: [(i32, &str); 6] = [
    (3, "SIGQUIT: quit\n"),
    (5, "SIGTRAP: trace trap\n"),
    (6, "SIGABRT: abort\n"),
    (7, "SIGBUS: bus error\n"),
    (16, "SIGSTKFLT: stack fault\n"),
    (31, "SIGSYS: bad system call\n"),
];

/// An agent that has noted its process number.
fn start(world: &World, kind: Kind) -> Terminal {
    let mut command = Command::new("sh");
    command.args(["-c", "echo $$ > pid; exec \"$0\" \"$@\""]).current_dir(world.folder());
    command.arg(kind.program()).args(["agent", "-node=a"]);
    let ip = world.empty_ip();
    command.args([format!("-bind={ip}"), format!("-rpc-addr={ip}:7373")]);
    let agent = Terminal::open(world.folder(), command);
    agent.shows("agent: Received event: member-join");
    agent
}

/// By number: real-time signals have no names.
fn send(world: &World, signal: i32) {
    let mut command = Command::new("kill");
    command.arg(format!("-{signal}")).arg(world.read("pid").trim());
    run(world.folder(), command).well();
}

fn kinds(test: &str) -> Vec<Kind> {
    let peer = has_peer(test).then_some(Kind::Peer);
    [Kind::Ours].into_iter().chain(peer).collect()
}

#[test]
fn signals_that_a_program_in_go_survives() {
    at_once(&kinds("signals_that_a_program_in_go_survives"), |&kind| {
        let world = World::new(Wire::Plain);
        let mut agent = start(&world, kind);
        for signal in HARMLESS.into_iter().chain(36..=64) {
            send(&world, signal);
            assert_eq!(agent.ended(), None, "{signal}");
        }
        let mut members = Command::new(kind.program());
        members.args(["members", &format!("-rpc-addr={}:7373", world.empty_ip())]);
        assert!(run(world.folder(), members).well().contains("alive"));
        assert_eq!(agent.ended(), None);
    });
}

#[test]
fn signals_that_end_a_program_in_go() {
    for kind in kinds("signals_that_end_a_program_in_go") {
        at_once(&FATAL, |&(signal, text)| {
            let world = World::new(Wire::Plain);
            let mut agent = start(&world, kind);
            send(&world, signal);
            assert_eq!(agent.ends(), Some(2), "{signal} {kind:?}");
            let said = agent.shown_as_error();
            assert!(said.starts_with(text), "{said}");
        });
    }
}
