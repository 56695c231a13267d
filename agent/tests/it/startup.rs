//! Starts of the agent that were recorded with Serf: what it says, and how it ends, byte for byte.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::collections::BTreeMap;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use uwasa_testkit::process::{Launch, Output, Process, Signal};
use uwasa_testkit::wait::DEADLINE;

use crate::data::{self, Step};

/// The network of the recordings; each test has one of its own.
const RECORDED_NET: &str = "127.0.77.";

/// A directory with the recorded files, and a network.
struct World {
    dir: TempDir,
    net: String,
}

impl World {
    /// `test` must differ between the tests of this file: they run at the same time.
    fn new(test: u8) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let files: BTreeMap<String, String> =
            serde_json::from_str(include_str!("../data/startup_files.json")).unwrap();
        for (name, content) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let process = std::process::id();
        let net =
            format!("127.{}.{}.", 100 + process / 16 % 100, process % 16 * 16 + u32::from(test));
        Self { dir, net }
    }

    fn fit(&self, text: &str) -> String {
        text.replace(RECORDED_NET, &self.net).replace("{DIR}", self.dir.path().to_str().unwrap())
    }

    /// The recorded steps of a case, in this world.
    fn steps(&self, case: &str) -> Vec<Step> {
        let mut steps = data::steps(case);
        for step in &mut steps {
            for text in step.argv.iter_mut().chain([&mut step.stdout, &mut step.stderr]) {
                *text = self.fit(text);
            }
        }
        steps
    }
}

/// A running agent whose standard output is read line by line.
struct Running {
    process: Process,
    /// The lines up to the one that was awaited last.
    seen: String,
}

impl Running {
    fn start(words: &[String]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_serf"));
        let process = Launch::new(command.args(words)).output(Output::Pipes).start();
        Self { process, seen: String::new() }
    }

    /// Reads on until a line holds `text`.
    fn read_until(&mut self, text: &str) {
        let up_to_it = |stdout: &str| {
            let lines = Vec::from_iter(stdout.split_inclusive('\n'));
            let is_it = |&at: &usize| lines[at].contains(text) && lines[at].ends_with('\n');
            let last = (self.seen.lines().count()..lines.len()).find(is_it)?;
            Some(lines[..=last].iter().copied().map(without_time).collect::<String>())
        };
        assert!(self.process.poll_stdout(DEADLINE, |it| up_to_it(it).is_some()), "no {text:?}");
        self.seen = up_to_it(&self.process.stdout()).unwrap();
    }

    /// Reads to the end: standard output, standard error and the status.
    fn end(self) -> (String, String, i32) {
        let done = self.process.finish();
        let exit = done.status.code().or(done.status.signal().map(|number| -number)).unwrap();
        (done.stdout.split_inclusive('\n').map(without_time).collect(), done.stderr, exit)
    }
}

/// The placeholder of the recordings in place of a log line's time.
fn without_time(line: &str) -> String {
    let is_time = |text: &str| {
        let shape = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
        shape.eq(*b"0000/00/00 00:00:00")
    };
    match (line.get(..4), line.get(4..23), line.get(23..)) {
        (Some("    "), Some(time), Some(rest)) if is_time(time) => format!("    {{TS}}{rest}"),
        _ => line.to_owned(),
    }
}

/// Lines whose place depends on how tasks take turns are left out.
fn settled(stdout: &str) -> String {
    stdout.split_inclusive('\n').filter(|line| !line.contains("Received event")).collect()
}

fn check(step: &Step, ended: (String, String, i32)) {
    let (stdout, stderr, exit) = ended;
    assert_eq!(settled(&stdout), settled(&step.stdout), "{:?}", step.argv);
    assert_eq!(data::without_hints(&stderr), step.stderr, "{:?}", step.argv);
    assert_eq!(exit, step.exit, "{:?}", step.argv);
}

/// Serf words a syntax error in JSON differently, and does not say where it is. This puts Serf's words in place of ours.
fn with_recorded_syntax_error(stdout: &str, recorded: &str) -> String {
    match (stdout.rsplit_once(": "), recorded.rsplit_once(": ")) {
        (Some((start, ours)), Some((_, theirs))) if ours.contains(" at line 1 column ") => {
            format!("{start}: {theirs}")
        }
        _ => stdout.to_owned(),
    }
}

#[test]
fn configuration_errors() {
    let world = World::new(1);
    let steps = world.steps("agent-config-errors");
    assert_eq!(steps.len(), 33);
    // Keys that only newer versions of Serf know, and accept.
    let newer = |step: &Step| {
        step.argv
            .last()
            .is_some_and(|word| word.ends_with("e16.json") || word.ends_with("e17.json"))
    };
    for step in steps.iter().filter(|step| !newer(step)) {
        let (stdout, stderr, exit) = Running::start(&step.argv).end();
        check(step, (with_recorded_syntax_error(&stdout, &step.stdout), stderr, exit));
    }
}

#[test]
fn startup_errors() {
    let world = World::new(2);
    let steps = world.steps("agent-startup-errors");
    assert_eq!(steps.len(), 25);
    for step in &steps {
        check(step, Running::start(&step.argv).end());
    }
}

#[test]
fn busy_ports() {
    let world = World::new(3);
    let steps = world.steps("agent-busy-ports");
    let host = format!("{}30", world.net);
    let listen = |port: u16| TcpListener::bind((host.as_str(), port)).unwrap();
    let gossip = listen(7_946);
    check(&steps[0], Running::start(&steps[0].argv).end());
    drop(gossip);
    let rpc = listen(7_373);
    check(&steps[1], Running::start(&steps[1].argv).end());
    drop(rpc);
    check(&steps[2], Running::start(&steps[2].argv).end());
}

#[test]
fn a_port_that_is_busy_for_udp_alone_is_told() {
    let world = World::new(4);
    let host = format!("{}30", world.net);
    let _gossip = UdpSocket::bind((host.as_str(), 7_946)).unwrap();
    let words = ["agent", "-node=n", "-bind", &host].map(str::to_owned);
    let (stdout, _, exit) = Running::start(&words).end();
    let text = format!(
        "Failed to start UDP listener on \"{host}\" port 7946: listen udp {host}:7946: bind: address already in use"
    );
    assert!(stdout.contains(&text), "{stdout}");
    assert_eq!(exit, 1);
}

/// The banner, up to the first log lines. Recordings on `127.0.0.1` and `::1` are left out: others use these ports.
#[test]
fn banners() {
    let world = World::new(5);
    let steps = world.steps("agent-banner");
    for (index, step) in
        steps.iter().enumerate().filter(|(index, _)| !matches!(index, 8 | 9 | 11 | 12))
    {
        let mut running = Running::start(&step.argv);
        if step.exit == -9 {
            let last = step.stdout.trim_end().lines().last().unwrap();
            running.read_until(last.rsplit("] ").next().unwrap());
            let seen = running.seen.clone();
            assert_eq!(settled(seen.trim_end()), settled(step.stdout.trim_end()), "{index}");
        } else {
            check(step, running.end());
        }
    }
}

#[test]
fn signals() {
    use Signal::{SIGHUP, SIGINT, SIGTERM, SIGUSR1};
    let world = World::new(6);
    let steps = world.steps("agent-signals");
    let sent: [&[Signal]; 8] = [
        &[SIGINT],
        &[SIGTERM],
        &[SIGTERM],
        &[SIGINT],
        &[SIGINT, SIGINT],
        &[SIGINT, SIGTERM],
        &[SIGINT, SIGHUP],
        &[SIGUSR1, SIGINT],
    ];
    for (step, signals) in steps.iter().zip(sent) {
        let mut running = Running::start(&step.argv);
        running.read_until("Received event: member-join");
        for (index, &signal) in signals.iter().enumerate() {
            if index > 0 && signals[0] != SIGUSR1 {
                running.read_until("serf: EventMemberLeave");
            }
            running.process.signal(signal);
        }
        let mut ended = running.end();
        if signals[0] == SIGUSR1 {
            // Whether an interval is complete depends on the time of day.
            ended.1.clear();
        }
        check(step, ended);
    }
}

#[test]
fn a_quit_signal_ends_the_process_at_once() {
    let world = World::new(7);
    let step = &world.steps("agent-signals")[8];
    let mut running = Running::start(&step.argv);
    running.read_until("Received event: member-join");
    running.process.signal(Signal::SIGQUIT);
    let (_, stderr, exit) = running.end();
    assert!(stderr.starts_with("SIGQUIT: quit\n"), "{stderr}");
    assert_eq!(exit, 2);
}

/// The second recording of reloads: a bad level keeps the old one, and the rest is taken over.
#[test]
fn a_reload_takes_over_all_but_a_bad_level() {
    let world = World::new(8);
    let step = &world.steps("agent-reload")[1];
    let file = world.dir.path().join("hup").join("a.json");
    let write = |path: &Path, text: &str| fs::write(path, text).unwrap();
    fs::create_dir(file.parent().unwrap()).unwrap();
    write(&file, r#"{"leave_on_terminate": true}"#);
    let mut running = Running::start(&step.argv);
    running.read_until("Received event: member-join");
    write(&file, r#"{"log_level": "nope", "tags": {"v": "3"}}"#);
    running.process.signal(Signal::SIGHUP);
    running.read_until("serf: EventMemberUpdate");
    running.process.signal(Signal::SIGTERM);
    check(step, running.end());
}

#[test]
fn a_reload_that_fails_keeps_everything() {
    let world = World::new(9);
    let host = format!("{}30", world.net);
    let file = world.dir.path().join("a.json");
    fs::write(&file, r#"{"leave_on_terminate": true}"#).unwrap();
    let words =
        ["agent", "-node=n", "-bind", &host, "-rpc-addr", &format!("{host}:0"), "-config-file"];
    let words: Vec<String> =
        words.into_iter().chain([file.to_str().unwrap()]).map(str::to_owned).collect();
    let mut running = Running::start(&words);
    running.read_until("Received event: member-join");
    fs::write(&file, r#"{"oops": 1}"#).unwrap();
    running.process.signal(Signal::SIGHUP);
    running.read_until("==> Failed to reload configs");
    assert!(running.seen.contains("* '' has invalid keys: oops\n"), "{}", running.seen);
    running.process.signal(Signal::SIGTERM);
    running.read_until("==> Gracefully shutting down agent...");
    assert_eq!(running.end().2, 0);
}

#[test]
fn a_configuration_is_validated_without_a_start() {
    let world = World::new(10);
    let taken = TcpListener::bind(format!("{}1:0", world.net)).unwrap();
    let bind = format!("-bind={}", taken.local_addr().unwrap());
    let lost = format!("-keyring-file={}", world.dir.path().join("lost").display());
    for (flag, status) in [("-node=n", 0), ("-profile=fast", 1), ("-log-level=x", 1), (&lost, 1)] {
        let words = ["agent", &bind, flag, "-validate"].map(str::to_owned);
        let (stdout, stderr, exit) = Running::start(&words).end();
        assert_eq!(exit, status, "{flag}: {stdout}{stderr}");
    }
}
