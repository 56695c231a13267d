//! The examples do what they say: `pair` prints always the same, and members made of `udp` find each other and an agent
//! of Serf.
#![expect(clippy::disallowed_methods, reason = "members on real sockets need threads")]

#[path = "../../examples/pair.rs"]
#[expect(dead_code, reason = "nobody calls its `main` here")]
mod pair;
#[path = "../../examples/udp.rs"]
#[expect(dead_code, reason = "nobody calls its `main` here")]
mod udp;

use std::io::{BufRead as _, BufReader, PipeWriter, Write as _, pipe};
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, channel};
use std::thread::{JoinHandle, spawn};

use uwasa_testkit::wait::DEADLINE;

use crate::interop::peer::{Agent, Network, Setup, is_installed};
use crate::interop::wait_for_status;

#[test]
fn pair_prints_what_the_readme_shows() {
    let mut printed = Vec::new();
    pair::run(&mut printed).expect("a buffer takes everything");
    let printed = String::from_utf8(printed).expect("text");
    let readme = include_str!("../../README.md");
    assert!(
        readme.contains(&format!("```text\n{printed}```\n")),
        "core/README.md lacks:\n{printed}"
    );
}

/// A member that the example `udp` runs in a thread.
struct Member {
    addr: SocketAddr,
    /// What its user types.
    input: PipeWriter,
    /// What it prints, line by line.
    lines: Receiver<String>,
    thread: JoinHandle<()>,
}

impl Member {
    fn start(name: &'static str, network: &Network, host: u8, seeds: Vec<SocketAddr>) -> Self {
        // Of these sockets only the address counts. Their port would not be free at once: a process that another test
        // starts meanwhile holds them until it runs its program.
        let ip = network.bind(host).0.local_addr().expect("it is bound").ip();
        let (typed, input) = pipe().expect("a pipe");
        let (shown, mut screen) = pipe().expect("a pipe");
        let thread = spawn(move || {
            udp::run(name, (ip, 0).into(), seeds, typed, &mut screen).expect("it leaves")
        });
        let (sender, lines) = channel();
        spawn(move || {
            for line in BufReader::new(shown).lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        let start = lines.recv_timeout(DEADLINE).expect("it starts");
        let addr = start.strip_prefix(&format!("{name} is at ")).expect("it says where");
        Self { addr: addr.parse().expect("an address"), input, lines, thread }
    }

    fn types(&mut self, line: &str) {
        writeln!(self.input, "{line}").expect("it reads");
    }

    /// Reads on until it has printed this line.
    fn prints(&self, line: &str) {
        let mut seen = Vec::new();
        while seen.last().is_none_or(|last| last != line) {
            match self.lines.recv_timeout(DEADLINE) {
                Ok(next) => seen.push(next),
                Err(error) => panic!("{error}: {line:?} after {seen:#?}"),
            }
        }
    }

    /// Ends its input, and waits until it has left.
    fn leaves(self) {
        drop(self.input);
        self.thread.join().expect("it leaves");
    }
}

#[test]
fn members_join_talk_and_leave() {
    let network = Network::new(60);
    let mut first = Member::start("host1", &network, 1, Vec::new());
    first.prints(&format!("Join: host1 {}", first.addr));
    let second = Member::start("host2", &network, 2, vec![first.addr]);
    first.prints(&format!("Join: host2 {}", second.addr));
    second.prints(&format!("Join: host1 {}", first.addr));
    first.types("deploy v42 now");
    for member in [&first, &second] {
        member.prints("Event: deploy v42 now");
    }
    let left = format!("Leave: host2 {}", second.addr);
    second.leaves();
    first.prints(&left);
}

#[test]
fn members_and_an_agent_of_serf_are_one_cluster() {
    if !is_installed() {
        return;
    }
    let network = Network::new(61);
    let agent = Agent::start(&network, 1, &Setup::default());
    let mut first = Member::start("host2", &network, 2, vec![agent.addr]);
    let second = Member::start("host3", &network, 3, vec![agent.addr]);
    for member in [&first, &second] {
        member.prints(&format!("Join: {} {}", agent.name, agent.addr));
    }
    for name in ["host2", "host3"] {
        wait_for_status(&agent, name, "alive");
    }
    first.types("deploy v42");
    agent.wait_for_log("got deploy ");
    agent.must("event", &["restart", "web"]);
    first.prints("Event: restart web");

    second.leaves();
    wait_for_status(&agent, "host3", "left");
    agent.must("leave", &[]);
    first.prints(&format!("Leave: {} {}", agent.name, agent.addr));
}
