//! One server with a catalog: its start, its answers and writes, and what much data costs it.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use super::{Bench, MIB, Values, float};
use crate::failure::Failure;
use crate::http::{Connection, request};
use crate::process;
use crate::server::Server;

/// Clients that read, and that write at once.
const READERS: usize = 8;
const WRITERS: usize = 64;
/// Changes in a transaction when keys are loaded.
const STEPS: usize = 64;
/// A question for the addresses of `web.service.consul`.
const QUESTION: &[u8] =
    b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01";

pub(super) fn measure(bench: &mut Bench, values: &mut Values) -> Result<(), Failure> {
    starts(bench, values)?;
    let mut server = Server::new(&mut bench.place)?;
    let mut connection = server.run()?;
    sleep(bench.pace.settle);
    values.set("catalog.resident", process::memory(server.id()?)?.resident as f64 / MIB);
    writes(bench, &server, values)?;
    reads(bench, &server, &mut connection, values)?;
    fill(bench, &server)?;
    sleep(bench.pace.settle);
    values.set("catalog.full_resident", process::memory(server.id()?)?.resident as f64 / MIB);
    let all = [("catalog.keys", "/v1/kv/?recurse&"), ("catalog.checks", "/v1/health/state/any?")];
    for (key, target) in all {
        values.set(key, after_a_change(&server, target)?);
    }
    waiting(bench, &server, values)?;
    server.end();
    let begin = Instant::now();
    server.start()?;
    let last = request("GET", "/v1/kv/all/0?stale", b"");
    server.until(&mut server.connect()?, &last)?;
    values.set("catalog.restart", begin.elapsed().as_secs_f64() * 1e3);
    Ok(())
}

fn starts(bench: &mut Bench, values: &mut Values) -> Result<(), Failure> {
    let (mut answers, mut writes) = (Vec::new(), Vec::new());
    for _ in 0..bench.pace.starts.min(5) {
        let mut server = Server::new(&mut bench.place)?;
        let begin = Instant::now();
        server.start()?;
        let mut connection = server.connect()?;
        server.until(&mut connection, &request("GET", "/v1/agent/self", b""))?;
        answers.push(begin.elapsed().as_secs_f64() * 1e3);
        server.until(&mut connection, &request("PUT", "/v1/kv/a", b"1"))?;
        writes.push(begin.elapsed().as_secs_f64() * 1e3);
    }
    values.set_median("catalog.start", &answers);
    values.set_median("catalog.first_write", &writes);
    Ok(())
}

/// Requests per second of so many clients, each on a connection of its own, and microseconds of the server's processor time
/// for one.
pub(super) fn rate(
    server: &Server,
    clients: usize,
    time: Duration,
    client: impl Fn(usize, &dyn Fn() -> bool) -> Result<(), Failure> + Sync,
) -> Result<(f64, f64), Failure> {
    let (count, before, begin) = (AtomicU64::new(0), process::cpu(server.id()?)?, Instant::now());
    // Counts an answer, and says whether there is time for another.
    let next = || {
        count.fetch_add(1, Ordering::Relaxed);
        begin.elapsed() < time
    };
    let (client, next) = (&client, &next);
    let done: Vec<Result<(), Failure>> = scope(|scope| {
        let running: Vec<_> =
            (0..clients).map(|number| scope.spawn(move || client(number, next))).collect();
        let gone = |_| Err(Failure::Cluster("a client has ended".to_owned()));
        running.into_iter().map(|client| client.join().unwrap_or_else(gone)).collect()
    });
    done.into_iter().collect::<Result<(), Failure>>()?;
    let (seconds, count) = (begin.elapsed().as_secs_f64(), count.into_inner() as f64);
    let cpu = process::cpu(server.id()?)?.saturating_sub(before).as_secs_f64();
    Ok((count / seconds, cpu * 1e6 / count))
}

/// The same for one request that reads. One thread looks after all connections: a thread for each would take as much of the
/// processors as the server.
pub(super) fn gets(
    server: &Server,
    clients: usize,
    time: Duration,
    asked: &[u8],
) -> Result<(f64, f64), Failure> {
    rate(server, 1, time, |_, next| {
        let connect = |_| -> Result<_, Failure> {
            let mut connection = server.connect()?;
            connection.send(asked)?;
            Ok(connection)
        };
        let mut connections = (0..clients).map(connect).collect::<Result<Vec<_>, _>>()?;
        loop {
            for connection in &mut connections {
                connection.succeeds()?;
                if !next() {
                    return Ok(());
                }
                connection.send(asked)?;
            }
        }
    })
}

fn writes(bench: &Bench, server: &Server, values: &mut Values) -> Result<(), Failure> {
    for (key, clients) in [("catalog.put", 1), ("catalog.put64", WRITERS)] {
        let (puts, _) = rate(server, clients, bench.pace.throughput, |number, next| {
            let mut connection = server.connect()?;
            let put = request("PUT", &format!("/v1/kv/put/{number}"), &[b'v'; 100]);
            loop {
                connection.does(&put)?;
                if !next() {
                    return Ok(());
                }
            }
        })?;
        values.set(key, puts);
    }
    Ok(())
}

fn reads(
    bench: &Bench,
    server: &Server,
    connection: &mut Connection,
    values: &mut Values,
) -> Result<(), Failure> {
    let time = bench.pace.throughput;
    let (answers, cpu) = gets(server, READERS, time, &request("GET", "/v1/kv/put/0", b""))?;
    values.set("catalog.get", answers);
    values.set("catalog.get_cpu", cpu);
    let (_, cpu) = gets(server, WRITERS, time, &request("GET", "/v1/kv/put/0", b""))?;
    values.set("catalog.get64_cpu", cpu);
    for number in 1..=3 {
        let body = format!(
            r#"{{"Node": "web{number}", "Address": "10.0.0.{number}", "Service": {{"Service": "web", "Port": 80}}}}"#
        );
        connection.does(&request("PUT", "/v1/catalog/register", body.as_bytes()))?;
    }
    let (answers, cpu) = rate(server, READERS, time, |_, next| {
        let what = || Failure::system("asking for a name");
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(what())?;
        socket.set_read_timeout(Some(Duration::from_secs(5))).map_err(what())?;
        socket.connect(server.names()).map_err(what())?;
        let mut answer = [0; 512];
        loop {
            socket.send(QUESTION).map_err(what())?;
            socket.recv(&mut answer).map_err(what())?;
            // Its number of answers.
            if answer[6..8] != [0, 3] {
                return Err(Failure::Cluster("a name without its three addresses".to_owned()));
            }
            if !next() {
                return Ok(());
            }
        }
    })?;
    values.set("catalog.names", answers);
    values.set("catalog.names_cpu", cpu);
    Ok(())
}

/// Loads keys, and services with a check each.
fn fill(bench: &Bench, server: &Server) -> Result<(), Failure> {
    let (keys, services) = (bench.pace.keys, bench.pace.services);
    let mut connection = server.connect()?;
    for start in (0..keys).step_by(STEPS) {
        let steps: Vec<String> = (start..keys.min(start + STEPS))
            .map(|key| {
                format!(r#"{{"KV": {{"Verb": "set", "Key": "all/{key}", "Value": "dmFsdWU="}}}}"#)
            })
            .collect();
        let body = format!("[{}]", steps.join(","));
        connection.does(&request("PUT", "/v1/txn", body.as_bytes()))?;
    }
    let next = AtomicU64::new(0);
    let load = || {
        let mut connection = server.connect()?;
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= services as u64 {
                return Ok(());
            }
            let body = format!(
                r#"{{"Node": "host{0}", "Address": "10.1.{1}.{2}", "SkipNodeUpdate": false,
                "Service": {{"ID": "s{number}", "Service": "s{3}", "Port": 80}},
                "Check": {{"CheckID": "c{number}", "Name": "alive", "Status": "passing", "ServiceID": "s{number}"}}}}"#,
                number / 10,
                number / 2_500,
                number / 10 % 250,
                number % 1_000,
            );
            connection.does(&request("PUT", "/v1/catalog/register", body.as_bytes()))?;
        }
    };
    let done: Vec<Result<(), Failure>> = scope(|scope| {
        let running: Vec<_> = (0..WRITERS).map(|_| scope.spawn(load)).collect();
        let gone = |_| Err(Failure::Cluster("a client has ended".to_owned()));
        running.into_iter().map(|client| client.join().unwrap_or_else(gone)).collect()
    });
    done.into_iter().collect()
}

/// Milliseconds from a change to the complete answer of a query that waited for it.
fn after_a_change(server: &Server, target: &str) -> Result<f64, Failure> {
    let (mut waiting, mut writer) = (server.connect()?, server.connect()?);
    waiting.does(&request("GET", target.trim_end_matches(['?', '&']), b""))?;
    let index = waiting.header("x-consul-index").unwrap_or_default();
    waiting.send(&request("GET", &format!("{target}index={index}&wait=60s"), b""))?;
    // It waits before the change comes.
    sleep(Duration::from_millis(200));
    let change = match target.starts_with("/v1/kv/") {
        true => request("PUT", "/v1/kv/all/0", b"other"),
        false => request(
            "PUT",
            "/v1/catalog/register",
            br#"{"Node": "host0", "Address": "10.1.0.0", "Check": {"CheckID": "new", "Name": "new", "Status": "passing"}}"#,
        ),
    };
    let begin = Instant::now();
    writer.does(&change)?;
    waiting.answer()?;
    Ok(begin.elapsed().as_secs_f64() * 1e3)
}

/// Many queries that wait for keys of their own.
fn waiting(bench: &Bench, server: &Server, values: &mut Values) -> Result<(), Failure> {
    let ask = |number: usize| {
        let mut connection = server.connect()?;
        let target = format!("/v1/kv/waiting/{number}?index=1000000000&wait=10m");
        connection.send(&request("GET", &target, b""))?;
        Ok(connection)
    };
    let resident = |server: &Server| Ok::<_, Failure>(process::memory(server.id()?)?.resident);
    let before = resident(server)?;
    let all: Vec<Connection> = (0..bench.pace.waiting).map(ask).collect::<Result<_, Failure>>()?;
    sleep(bench.pace.settle);
    let grown = resident(server)?.saturating_sub(before) as f64 / 1024.0;
    values.set("catalog.waiting_memory", grown / float(all.len()));
    let (before, begin) = (process::cpu(server.id()?)?, Instant::now());
    sleep(bench.pace.window);
    let used = process::cpu(server.id()?)?.saturating_sub(before).as_secs_f64();
    values.set("catalog.waiting_cpu", used / (begin.elapsed().as_secs_f64() / 60.0));
    let mut writer = server.connect()?;
    let mut waiter = server.connect()?;
    let mut times = Vec::new();
    for number in 0_u8..20 {
        waiter.ask(&request("GET", "/v1/kv/woken", b""))?;
        let index = waiter.header("x-consul-index").unwrap_or_default();
        waiter.send(&request("GET", &format!("/v1/kv/woken?index={index}&wait=60s"), b""))?;
        sleep(Duration::from_millis(20));
        let begin = Instant::now();
        writer.does(&request("PUT", "/v1/kv/woken", number.to_string().as_bytes()))?;
        waiter.answer()?;
        times.push(begin.elapsed().as_secs_f64() * 1e3);
    }
    values.set_median("catalog.woken", &times);
    Ok(())
}
