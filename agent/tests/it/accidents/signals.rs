//! Signals that nobody meant for an agent: a program in Go shrugs off most of them, and so must its replacement.

use std::process::Command;
use std::time::Duration;

use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::strace::Strace;

use crate::world::{Kind, Wire, World, at_once, has_peer, run};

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

fn start(world: &World, kind: Kind) -> Process {
    let mut command = Command::new(kind.program());
    command.current_dir(world.folder()).args(["agent", "-node=a"]);
    let ip = world.empty_ip();
    command.args([format!("-bind={ip}"), format!("-rpc-addr={ip}:7373")]);
    let agent = Process::start(&mut command);
    agent.wait_for_stdout("agent: Received event: member-join");
    agent
}

/// `nix` has no real-time signals, so the shell's built-in `kill` sends those.
fn send(agent: &Process, signal: i32) {
    if let Ok(signal) = Signal::try_from(signal) {
        return agent.signal(signal);
    }
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("kill -{signal} {}", agent.id())]);
    run(shell).well();
}

fn kinds() -> Vec<Kind> {
    let peer = has_peer().then_some(Kind::Peer);
    [Kind::Ours].into_iter().chain(peer).collect()
}

#[test]
fn signals_that_a_program_in_go_survives() {
    at_once(&kinds(), |&kind| {
        let world = World::new(Wire::Plain);
        let agent = start(&world, kind);
        for signal in HARMLESS.into_iter().chain(36..=64) {
            send(&agent, signal);
            assert_eq!(agent.status(), None, "{signal}");
        }
        let mut members = Command::new(kind.program());
        members.args(["members", &format!("-rpc-addr={}:7373", world.empty_ip())]);
        assert!(run(members).well().contains("alive"));
        assert_eq!(agent.status(), None);
    });
}

#[test]
fn signals_that_end_a_program_in_go() {
    for kind in kinds() {
        at_once(&FATAL, |&(signal, text)| {
            let world = World::new(Wire::Plain);
            let agent = start(&world, kind);
            send(&agent, signal);
            assert_eq!(agent.wait().code(), Some(2), "{signal} {kind:?}");
            let said = agent.stderr();
            assert!(said.starts_with(text), "{said}");
        });
    }
}

#[test]
fn signals_are_handled_before_the_start_is_reported() {
    let Some(strace) = Strace::or_skip() else { return };
    let world = World::new(Wire::Plain);
    let seed = world.agent(Kind::Ours, "seed").start();
    // The join holds the agent until its calls are delayed.
    seed.signal(Signal::SIGSTOP);
    let mut agent = world.agent(Kind::Ours, "new").joining(&seed).launch();
    agent.process.wait_for_stdout("Joining cluster");
    let _slow = strace.delay(agent.process.pid(), "rt_sigaction", Duration::from_millis(200));
    seed.signal(Signal::SIGCONT);
    agent.process.wait_for_stdout("agent: Serf agent starting");
    assert_eq!(agent.interrupt(), Some(0));
}
