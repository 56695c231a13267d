//! The real thing: `serf agent` processes, their logs, and the `serf` command line against them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use uwasa_testkit::process::{self, Launch, Process};
use uwasa_testkit::program::Program;
use uwasa_testkit::report_skip;
use uwasa_testkit::wait::{DEADLINE, wait_for};

/// What a handler script prints for each user event; see [`delivery`].
const HANDLER: &str = r#"user=echo "got $SERF_USER_EVENT $SERF_USER_LTIME <$(cat)>""#;

/// What a handler script prints for each member event; see [`handled`].
const MEMBERS: &str = "member-join,member-leave,member-failed,member-update,member-reap=\
                       while read -r name rest; do echo \"heard $SERF_EVENT $name.\"; done";

/// What an agent answers to the query `load`.
const ANSWERS: &str = r#"query:load=echo "$SERF_SELF_NAME got <$(cat)>""#;

/// Held while an agent starts. Starting processes is most of the work of these tests. If all tests did so at once on a
/// busy machine, members would miss their probes and declare each other failed.
static STARTING: Mutex<()> = Mutex::new(());

/// Held while a command reads the state of an agent, for the same reason: tests poll with these commands.
static READING: Mutex<()> = Mutex::new(());

/// Takes a lock, also if another test has failed while it held it.
fn take_turn(lock: &Mutex<()>) -> MutexGuard<'_, ()> {
    lock.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether Serf is installed. Without it the test is reported as skipped, and the caller returns.
pub(crate) fn is_installed() -> bool {
    if !cfg!(target_os = "linux") {
        report_skip("needs Linux: many loopback addresses");
        return false;
    }
    Program::Serf.or_skip().is_some()
}

fn serf() -> Command {
    Program::Serf.if_asked().expect("the test asked `is_installed`").command()
}

/// Both sockets of a member at an address that a stopped member had.
pub(crate) fn bind_again(addr: SocketAddr) -> (UdpSocket, TcpListener) {
    let what = format!("{addr} is free again");
    wait_for(&what, || UdpSocket::bind(addr).ok().zip(TcpListener::bind(addr).ok()))
}

/// A loopback network of one test: nobody else uses these addresses, not even another run of the same test.
pub(crate) struct Network {
    high: u8,
    test: u8,
}

impl Network {
    pub(crate) fn new(test: u8) -> Self {
        let high = u8::try_from(std::process::id() % 200).expect("below 200");
        Self { high: high + 50, test }
    }

    fn ip(&self, host: u8) -> IpAddr {
        let own = Ipv4Addr::new(127, self.high, self.test, host);
        IpAddr::V4(if cfg!(target_os = "linux") { own } else { Ipv4Addr::LOCALHOST })
    }

    /// Both sockets of a member, on one free port.
    pub(crate) fn bind(&self, host: u8) -> (UdpSocket, TcpListener) {
        wait_for("a port free for UDP and TCP", || {
            let udp = UdpSocket::bind((self.ip(host), 0)).expect("a loopback address");
            let tcp = TcpListener::bind(udp.local_addr().expect("it is bound")).ok()?;
            Some((udp, tcp))
        })
    }

    /// Two different free addresses.
    fn free(&self, host: u8) -> [SocketAddr; 2] {
        [self.bind(host), self.bind(host)].map(|(udp, _)| udp.local_addr().expect("it is bound"))
    }
}

/// How to start an agent.
#[derive(Default)]
pub(crate) struct Setup<'a> {
    /// The key in base64.
    pub(crate) key: Option<&'a str>,
    pub(crate) no_compression: bool,
    pub(crate) join: Option<SocketAddr>,
    /// In the form `name=value`.
    pub(crate) tags: &'a [&'a str],
    /// Instead of the name made from the host number.
    pub(crate) name: Option<&'a str>,
    /// Instead of a free address.
    pub(crate) addr: Option<SocketAddr>,
    pub(crate) snapshot: Option<&'a Path>,
    /// Join the members of the snapshot even after a leave.
    pub(crate) rejoin: bool,
}

/// A running agent. Dropping it kills the process; after a failure its log is printed.
pub(crate) struct Agent {
    pub(crate) name: String,
    pub(crate) addr: SocketAddr,
    rpc: SocketAddr,
    pub(crate) process: Process,
}

impl Agent {
    /// Starts an agent on `host` of the network, and waits until it answers and has completed the join of `setup`.
    pub(crate) fn start(network: &Network, host: u8, setup: &Setup<'_>) -> Self {
        let ready =
            if setup.join.is_some() { "agent: joined: 1 nodes" } else { "Serf agent running!" };
        let _turn = take_turn(&STARTING);
        wait_for("the agent's ports are free", || {
            let agent = Self::spawn(network, host, setup);
            if agent.process.poll_stdout(DEADLINE, |log| log.contains(ready)) {
                return Some(agent);
            }
            // A child process that another test is starting holds copies of our closed sockets until its `exec`.
            assert!(agent.logged("address already in use") > 0, "{} did not start", agent.name);
            None
        })
    }

    fn spawn(network: &Network, host: u8, setup: &Setup<'_>) -> Self {
        let name = setup.name.map_or_else(|| format!("go{host}"), str::to_owned);
        let [free, rpc] = network.free(host);
        let addr = setup.addr.unwrap_or(free);
        let mut command = serf();
        command.args(["agent", "-profile=lan", "-log-level=debug", "-event-handler", HANDLER]);
        command
            .args(["-event-handler", MEMBERS, "-event-handler", ANSWERS])
            .arg(format!("-node={name}"));
        command.arg(format!("-bind={addr}")).arg(format!("-rpc-addr={rpc}"));
        command.args(setup.key.map(|key| format!("-encrypt={key}")));
        command.args(setup.no_compression.then_some("-disable-compression"));
        command.args(setup.join.map(|seed| format!("-join={seed}")));
        command.args(setup.tags.iter().map(|tag| format!("-tag={tag}")));
        command.args(setup.snapshot.map(|file| format!("-snapshot={}", file.display())));
        command.args(setup.rejoin.then_some("-rejoin"));
        let process = Launch::new(&mut command).output(process::Output::Merged).start();
        Self { name, addr, rpc, process }
    }

    /// Sends SIGTERM, on which the agent shuts down without a leave.
    pub(crate) fn terminate(&self) {
        // The tests that start agents run only on Linux.
        #[cfg(unix)]
        self.process.signal(process::Signal::SIGTERM);
    }

    /// Runs `serf <command> -rpc-addr=… <args>`.
    pub(crate) fn serf(&self, command: &str, args: &[&str]) -> Output {
        let rpc = format!("-rpc-addr={}", self.rpc);
        let mut serf = serf();
        serf.arg(command).arg(rpc).args(args).stdin(Stdio::null());
        serf.output().expect("serf runs")
    }

    /// Runs a command that only reads, and that returns at once.
    pub(crate) fn read(&self, command: &str, args: &[&str]) -> Output {
        let _turn = take_turn(&READING);
        self.serf(command, args)
    }

    /// Runs `serf tags`. On a busy machine the command may give up waiting for its broadcast, which goes on spreading.
    pub(crate) fn change_tags(&self, args: &[&str]) {
        let output = self.serf("tags", args);
        let printed = String::from_utf8_lossy(&output.stdout);
        let is_spreading = printed.contains("timeout waiting for update broadcast");
        assert!(output.status.success() || is_spreading, "serf tags: {output:?}");
    }

    /// Runs a command that must succeed, and tells what it prints.
    pub(crate) fn must(&self, command: &str, args: &[&str]) -> String {
        let output = self.serf(command, args);
        assert!(output.status.success(), "serf {command}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// What `serf info` shows about the Serf layer under this key.
    pub(crate) fn info(&self, key: &str) -> Option<u64> {
        let output = self.read("info", &["-format=json"]);
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        answer["serf"][key].as_str()?.parse().ok()
    }

    /// The members of `serf members -format=json`, or nothing while the agent does not answer.
    fn members(&self) -> Option<Vec<Value>> {
        let output = self.read("members", &["-format=json"]);
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        answer["members"].as_array().cloned()
    }

    /// What the agent shows about one member.
    pub(crate) fn member(&self, name: &str) -> Option<Value> {
        self.members()?.into_iter().find(|member| member["name"] == name)
    }

    /// The status the agent shows for one member.
    pub(crate) fn status(&self, name: &str) -> Option<String> {
        self.member(name)?["status"].as_str().map(str::to_owned)
    }

    pub(crate) fn log(&self) -> String {
        let log = self.process.stdout();
        // Our own polling would drown the rest.
        log.split_inclusive('\n').filter(|it| !it.contains("agent.ipc: Accepted client")).collect()
    }

    /// Waits until the log contains `text`. Returns in how many lines it then does.
    pub(crate) fn wait_for_log(&self, text: &str) -> usize {
        let what = format!("{} logs: {text}", self.name);
        wait_for(&what, || Some(self.logged(text)).filter(|&lines| lines > 0))
    }

    /// What the Serf layer of the agent reported about one member, in order: `Join`, `Leave`, `Failed`, `Update`, `Reap`.
    pub(crate) fn story(&self, name: &str) -> Vec<String> {
        let log = self.log();
        let event = |line: &str| {
            let (kind, rest) = line.split_once("serf: EventMember")?.1.split_once(": ")?;
            // The address follows, except for updates.
            let about = rest.strip_prefix(name)?;
            (about.is_empty() || about.starts_with(' '))
                .then(|| kind.trim_end_matches(" (forced)").to_owned())
        };
        log.lines().filter_map(event).collect()
    }

    /// How many lines of the log contain `text`.
    pub(crate) fn logged(&self, text: &str) -> usize {
        self.log().lines().filter(|line| line.contains(text)).count()
    }
}

/// What an agent logs when its handler saw this event: the whole event, as the agent decoded it.
pub(crate) fn delivery(name: &str, ltime: u64, payload: &str) -> String {
    format!("script output: got {name} {ltime} <{payload}>")
}

/// What an agent logs when its handler saw this kind of event about a member. Events that come soon after each other
/// reach the handler together, in one log entry of several lines.
pub(crate) fn handled(kind: &str, name: &str) -> String {
    format!("heard member-{kind} {name}.")
}

/// Complaints of an agent about bytes it got: nothing of ours may ever cause one.
pub(crate) fn complaints(log: &str) -> Vec<&str> {
    const SIGNS: [&str; 6] =
        ["decode", "decrypt", "decompress", "checksum", "not supported", "invalid"];
    let complains = |line: &&str| {
        // Our own command lines hang up on agents.
        let line = line.to_lowercase();
        !line.contains("agent.ipc")
            && (line.contains("[warn]") || line.contains("[err"))
            && SIGNS.iter().any(|sign| line.contains(sign))
    };
    log.lines().filter(complains).collect()
}
