//! Servers are cut off, stopped and killed, and their disks are slow, while clients write and read. One order of all writes
//! must explain what the clients have seen.

use std::fs;
use std::net::Ipv4Addr;
use std::process::{Child, Command};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant as Moment;

use crate::agent::{Agent, call_within, wait_for};
use crate::group::Cluster;
use crate::history::{Seen, contradiction};
use crate::keys::{End, write_soon};
use crate::lan::{Lan, on_own_network};

const SERVERS: usize = 3;
/// Keys that all clients share.
const KEYS: u64 = 3;
/// Writes that a fault must let through, and as many when it is over.
const ENOUGH: u64 = 30;
/// After this time a client asks again: an agent may wait much longer for a leader that is cut off.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long the long form goes on.
const LONG: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Nobody reaches it, and it reaches nobody.
    CutOff,
    /// It hears the others, who do not hear it.
    Mute,
    /// It and one other do not reach each other; the third reaches both.
    Apart,
    Stopped,
    Killed,
    /// Whatever it syncs takes long.
    SlowDisk,
}

const FAULTS: [Fault; 6] =
    [Fault::CutOff, Fault::Mute, Fault::Apart, Fault::Stopped, Fault::Killed, Fault::SlowDisk];

/// What all clients have seen.
struct Record {
    start: Instant,
    /// By key.
    seen: Vec<Mutex<Vec<Seen>>>,
    /// Values are never the same.
    next: AtomicU64,
    writes: AtomicU64,
    is_over: AtomicBool,
}

impl Record {
    fn new() -> Self {
        let seen = (0..KEYS).map(|_| Mutex::default()).collect();
        let (next, writes, is_over) =
            (AtomicU64::new(1), AtomicU64::new(0), AtomicBool::new(false));
        Self { start: Instant::now(), seen, next, writes, is_over }
    }

    fn now(&self) -> Moment {
        Moment::from_nanos(u64::try_from(self.start.elapsed().as_nanos()).expect("it is short"))
    }

    /// Writes or reads a key. What is refused may have happened or not: it tells nothing.
    fn ask(&self, ip: Ipv4Addr, key: u64, is_write: bool) -> Option<()> {
        let began = self.now();
        let (index, value) = if is_write {
            let value = self.next.fetch_add(1, Ordering::Relaxed);
            let text = BASE64_STANDARD.encode(value.to_string());
            let set = json!([{"KV": {"Verb": "set", "Key": format!("k{key}"), "Value": text}}]);
            let answer = call_within(
                PATIENCE,
                ip,
                ("PUT", "/v1/txn"),
                &[],
                Some(set.to_string().as_bytes()),
            )
            .ok()?;
            (answer.json()["Results"][0]["KV"]["ModifyIndex"].as_u64()?, value)
        } else {
            let answer =
                call_within(PATIENCE, ip, ("GET", &format!("/v1/kv/k{key}?consistent")), &[], None)
                    .ok()?;
            match answer.status {
                200 => {
                    let row = &answer.json()[0];
                    let text = BASE64_STANDARD.decode(row["Value"].as_str()?).ok()?;
                    (row["ModifyIndex"].as_u64()?, String::from_utf8(text).ok()?.parse().ok()?)
                }
                404 => (0, 0),
                _ => return None,
            }
        };
        let ended = self.now();
        let seen = Seen { began, ended, index, value, is_write };
        let at = usize::try_from(key).expect("few keys");
        self.seen[at].lock().unwrap().push(seen);
        self.writes.fetch_add(u64::from(is_write), Ordering::Relaxed);
        Some(())
    }

    /// Writes and reads through one agent until the run is over.
    fn client(&self, ip: Ipv4Addr, seed: u64) {
        let mut rng = Rng::from_seed_stream([9; 32], seed);
        while !self.is_over.load(Ordering::Acquire) {
            if self.ask(ip, rng.below(KEYS), rng.chance(500_000)).is_none() {
                sleep(Duration::from_millis(20));
            }
        }
    }

    fn go_on(&self, what: &str) {
        let wanted = self.writes.load(Ordering::Relaxed) + ENOUGH;
        wait_for(what, || (self.writes.load(Ordering::Relaxed) >= wanted).then_some(()));
    }
}

/// A tool that holds up every sync of a process.
struct SlowDisk(Child);

impl SlowDisk {
    fn new(agent: &Agent, delay: Duration) -> Self {
        let tool = Command::new("strace")
            .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync"])
            .args([
                "-e",
                &format!("inject=fsync,fdatasync:delay_enter={}", delay.as_micros()),
                "-p",
                &agent.id().to_string(),
            ])
            .spawn();
        let slow = Self(tool.expect("strace is there"));
        let (status, tool) = (format!("/proc/{}/status", agent.id()), format!("\t{}", slow.0.id()));
        wait_for("strace has hold of the server", || {
            let status = fs::read_to_string(&status).ok()?;
            let by = status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?;
            (by == tool).then_some(())
        });
        slow
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // It lets go of the process only if it is asked to end.
        let id = Pid::from_raw(i32::try_from(self.0.id()).expect("an id"));
        kill(id, Signal::SIGTERM).expect("it runs");
        self.0.wait().expect("a status");
    }
}

/// Strikes a server, waits until the others go on, and makes it good again.
fn strike(lan: &Lan, cluster: &mut Cluster, (fault, whom): (Fault, usize), go_on: &dyn Fn()) {
    let others: Vec<usize> = (0..cluster.agents.len()).filter(|at| *at != whom).collect();
    let to_others = others.iter().map(|other| (whom, *other));
    let from_others = others.iter().map(|other| (*other, whom));
    let cut: Vec<(usize, usize)> = match fault {
        Fault::CutOff => to_others.chain(from_others).collect(),
        Fault::Mute => to_others.collect(),
        Fault::Apart => vec![(whom, others[0]), (others[0], whom)],
        Fault::Stopped | Fault::Killed | Fault::SlowDisk => Vec::new(),
    };
    cut.iter().for_each(|(from, to)| lan.cut(*from, *to));
    let agent = &mut cluster.agents[whom];
    match fault {
        Fault::CutOff | Fault::Mute | Fault::Apart => go_on(),
        Fault::Stopped => {
            agent.signal(Signal::SIGSTOP);
            go_on();
            agent.signal(Signal::SIGCONT);
        }
        Fault::Killed => {
            agent.stop(Signal::SIGKILL);
            go_on();
            agent.start();
        }
        Fault::SlowDisk => {
            let _slow = SlowDisk::new(agent, Duration::from_millis(300));
            go_on();
        }
    }
    cut.iter().for_each(|(from, to)| lan.mend(*from, *to));
}

/// `UWASA_HEAVY=1`: five minutes of faults, drawn by chance.
#[test]
fn no_fault_loses_a_write_or_turns_a_read_back() {
    on_own_network(|lan| {
        let mut cluster = Cluster::prepared(SERVERS, 1);
        for (number, agent) in cluster.agents.iter_mut().enumerate() {
            let (ip, through) = lan.machine(number);
            agent.move_to(ip);
            agent.through = through;
        }
        cluster.meets(SERVERS);
        cluster.start();
        cluster.settled();
        let record = Record::new();
        let ips: Vec<Ipv4Addr> = cluster.agents.iter().map(|agent| agent.ip).collect();
        scope(|scope| {
            let _end = End(&record.is_over);
            for (ip, seed) in ips.iter().chain(&ips).zip(0..) {
                let record = &record;
                scope.spawn(move || record.client(*ip, seed));
            }
            let mut play = |fault, whom| {
                strike(lan, &mut cluster, (fault, whom), &|| {
                    record.go_on(&format!("others go on while {whom} is {fault:?}"));
                });
                record.go_on(&format!("all go on after {whom} was {fault:?}"));
                cluster.leader()
            };
            let mut leader = play(Fault::Killed, 0);
            for fault in FAULTS {
                leader = play(fault, leader);
            }
            if std::env::var_os("UWASA_HEAVY").is_some() {
                let mut rng = Rng::from_seed([3; 32]);
                while record.start.elapsed() < LONG {
                    play(FAULTS[rng.index(FAULTS.len())], rng.index(SERVERS));
                }
            }
        });
        for (key, seen) in (0..).zip(&record.seen) {
            wait_for("the last read", || record.ask(ips[0], key, false));
            let seen = seen.lock().unwrap();
            let found = contradiction(&seen);
            assert!(found.is_none(), "key {key}, {} requests: {found:#?}", seen.len());
        }
    });
}

#[test]
fn a_leader_whose_disk_stands_still_gives_way() {
    let cluster = Cluster::new(SERVERS, 0);
    let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
    let _slow = SlowDisk::new(&cluster.agents[leader], Duration::from_secs(120));
    write_soon(&cluster.agents[follower], "goes-on");
    assert_ne!(cluster.leader(), leader);
}

/// Followers wait for half a second. They are no majority without the leader, so it does not give way.
#[test]
fn heartbeats_do_not_wait_for_the_disk() {
    let cluster = Cluster::new(SERVERS, 0);
    let leader = cluster.leader();
    let elections = || -> usize {
        cluster.agents.iter().map(|agent| agent.log().matches("leads the servers").count()).sum()
    };
    let before = elections();
    let _slower = SlowDisk::new(&cluster.agents[cluster.followers()[0]], Duration::from_secs(120));
    let slow = SlowDisk::new(&cluster.agents[leader], Duration::from_secs(2));
    let since = Instant::now();
    while since.elapsed() < Duration::from_secs(5) {
        write_soon(&cluster.agents[leader], "hangs");
    }
    drop(slow);
    assert_eq!((cluster.leader(), elections()), (leader, before));
}
