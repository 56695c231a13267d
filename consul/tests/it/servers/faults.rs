//! Servers are partitioned, paused and killed, and their disks are slowed, while clients write and read. The history must
//! be linearizable.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant as Timestamp;
use uwasa_testkit::strace::Strace;
use uwasa_testkit::wait::wait_for;

use super::history::{Seen, contradiction};
use super::keys::{End, write_with_retry};
use super::lan::{Lan, on_own_network};
use super::logs;
use crate::support::agent::{Agent, call_within};
use crate::support::cluster::Cluster;

const SERVERS: usize = 3;
/// The number of keys that all clients share.
const KEYS: u64 = 3;
/// How many writes must succeed during a fault, and again after it.
const ENOUGH: u64 = 30;
/// Clients retry after this time. An agent may wait much longer for a partitioned leader.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The duration under `UWASA_HEAVY=1`.
const LONG: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The server is isolated in both directions.
    CutOff,
    /// The server receives packets, but those that it sends are lost.
    Mute,
    /// The link to one other server is cut; the third server reaches both.
    Apart,
    Stopped,
    Killed,
    /// Every fsync is delayed.
    SlowDisk,
}

const FAULTS: [Fault; 6] =
    [Fault::CutOff, Fault::Mute, Fault::Apart, Fault::Stopped, Fault::Killed, Fault::SlowDisk];

/// The history of all clients.
struct Record {
    start: Instant,
    /// The completed requests, by key.
    seen: Vec<Mutex<Vec<Seen>>>,
    /// The next value to write. Values are unique.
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

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(u64::try_from(self.start.elapsed().as_nanos()).expect("it is short"))
    }

    /// Writes or reads a key. A failed request is not recorded, because its outcome is unknown.
    fn ask(&self, ip: Ipv4Addr, key: u64, is_write: bool) -> Option<()> {
        let began = self.now();
        let (index, value) = if is_write {
            let value = self.next.fetch_add(1, Ordering::Relaxed);
            let text = BASE64_STANDARD.encode(value.to_string());
            let set = json!([{"KV": {"Verb": "set", "Key": format!("k{key}"), "Value": text}}]);
            let answer =
                call_within(TIMEOUT, ip, ("PUT", "/v1/txn"), &[], Some(set.to_string().as_bytes()))
                    .ok()?;
            (answer.json()["Results"][0]["KV"]["ModifyIndex"].as_u64()?, value)
        } else {
            let answer =
                call_within(TIMEOUT, ip, ("GET", &format!("/v1/kv/k{key}?consistent")), &[], None)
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

    fn progress(&self, what: &str) {
        let wanted = self.writes.load(Ordering::Relaxed) + ENOUGH;
        wait_for(what, || (self.writes.load(Ordering::Relaxed) >= wanted).then_some(()));
    }
}

/// Injects a fault into a server, waits for writes to make progress, and heals the fault.
fn inject(
    lan: &Lan,
    strace: Option<&Strace>,
    cluster: &mut Cluster,
    (fault, whom): (Fault, usize),
    progress: &dyn Fn(),
) {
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
        Fault::CutOff | Fault::Mute | Fault::Apart => progress(),
        Fault::Stopped => {
            agent.signal(Signal::SIGSTOP);
            progress();
            agent.signal(Signal::SIGCONT);
        }
        Fault::Killed => {
            agent.stop(Signal::SIGKILL);
            progress();
            agent.start();
        }
        Fault::SlowDisk => {
            let _slow = strace
                .expect("a fault that is played")
                .delay_disk(agent.id(), Duration::from_millis(300));
            progress();
        }
    }
    cut.iter().for_each(|(from, to)| lan.heal(*from, *to));
}

/// `UWASA_HEAVY=1` adds five minutes of random faults.
#[test]
fn no_fault_loses_a_write_or_breaks_linearizability() {
    on_own_network(|lan| {
        let strace = Strace::or_skip();
        let mut faults = FAULTS.to_vec();
        faults.retain(|fault| strace.is_some() || !matches!(fault, Fault::SlowDisk));
        let mut cluster = Cluster::prepared(SERVERS, 1);
        for (number, agent) in cluster.agents.iter_mut().enumerate() {
            let (ip, through) = lan.machine(number);
            agent.move_to(ip);
            agent.prefix = through;
        }
        cluster.set_retry_join(SERVERS);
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
                inject(lan, strace.as_ref(), &mut cluster, (fault, whom), &|| {
                    record.progress(&format!("others make progress while {whom} is {fault:?}"));
                });
                record.progress(&format!("all make progress after {whom} was {fault:?}"));
                cluster.leader()
            };
            let mut leader = play(Fault::Killed, 0);
            for &fault in &faults {
                leader = play(fault, leader);
            }
            if std::env::var_os("UWASA_HEAVY").is_some() {
                let mut rng = Rng::from_seed([3; 32]);
                while record.start.elapsed() < LONG {
                    play(faults[rng.index(faults.len())], rng.index(SERVERS));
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
fn a_leader_whose_disk_stalls_steps_down() {
    let Some(strace) = Strace::or_skip() else { return };
    let cluster = Cluster::new(SERVERS, 0);
    let leader = cluster.leader();
    let follower = (leader + 1) % SERVERS;
    let _slow = strace.delay_disk(cluster.agents[leader].id(), Duration::from_secs(120));
    write_with_retry(&cluster.agents[follower], "goes-on");
    assert_ne!(cluster.leader(), leader);
}

/// Followers wait for 2 to 4 s, less than the leader's fsync takes. They have no quorum without it, so it does not step down.
#[test]
fn heartbeats_do_not_wait_for_the_disk() {
    let Some(strace) = Strace::or_skip() else { return };
    let cluster = Cluster::with_stable_leader(SERVERS, 0);
    let leader = cluster.leader();
    let elections = || -> usize {
        cluster.agents.iter().map(|agent| agent.log().matches("leads the servers").count()).sum()
    };
    // A log may lag behind the API.
    let elected = format!("{} leads the servers", cluster.agents[leader].name());
    cluster.agents.iter().for_each(|agent| logs(agent, &[&elected]));
    let before = elections();
    let _slower =
        strace.delay_disk(cluster.agents[cluster.followers()[0]].id(), Duration::from_secs(120));
    let slow = strace.delay_disk(cluster.agents[leader].id(), Duration::from_secs(5));
    let since = Instant::now();
    while since.elapsed() < Duration::from_secs(8) {
        write_with_retry(&cluster.agents[leader], "hangs");
    }
    drop(slow);
    assert_eq!((cluster.leader(), elections()), (leader, before));
}

#[test]
fn the_process_outlives_its_response_to_a_leave() {
    let Some(strace) = Strace::or_skip() else { return };
    let mut agent = Agent::new(&json!({}), true);
    agent.start().ready();
    let _slow = strace.delay(agent.id(), "sendto,writev", Duration::from_millis(500));
    assert_eq!(agent.put("/v1/agent/leave", &json!(null)).status, 200);
    assert!(agent.end().success());
}

#[test]
fn a_delay_begins_only_when_strace_has_attached_to_every_thread() {
    const THREADS: usize = 200;
    let Some(strace) = Strace::or_skip() else { return };
    let mut agent = Agent::new(&json!({}), true);
    agent.prefix = vec!["env".to_owned(), format!("TOKIO_WORKER_THREADS={THREADS}")];
    agent.start().ready();
    let threads = fs::read_dir(format!("/proc/{}/task", agent.id())).unwrap();
    let statuses = Vec::from_iter(threads.map(|thread| thread.unwrap().path().join("status")));
    assert!(statuses.len() > THREADS, "{} threads", statuses.len());
    let _slow = strace.delay_disk(agent.id(), Duration::from_secs(1));
    // `strace` reaches the youngest thread last. A thread may have exited.
    for status in statuses.iter().rev().filter_map(|file| fs::read_to_string(file).ok()) {
        assert!(!status.contains("TracerPid:\t0\n"), "{status}");
    }
}
