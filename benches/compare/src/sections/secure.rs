//! The setup that the manual recommends: three servers and a client with TLS, gossip encryption and ACLs, asked through the client.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::catalog::{gets, rate};
use super::{Bench, MIB, Values, float};
use crate::failure::Failure;
use crate::http::request_as;
use crate::process;
use crate::server::{MANAGEMENT, Server};
use crate::watches::Watches;

const READERS: usize = 8;
/// The rights of an application that writes keys and discovers services.
const POLICY: &str = r#"{"Name": "app", "Rules": "key_prefix \"put/\" { policy = \"write\" }\nservice_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }"}"#;
const TOKEN: &str = "22222222-0000-4000-8000-000000000000";

pub(super) fn measure(bench: &mut Bench, values: &mut Values) -> Result<(), Failure> {
    let mut agents = Server::secure(&mut bench.place)?;
    agents.iter_mut().try_for_each(Server::start)?;
    let client = &agents[3];
    let mut connection = client.connect()?;
    client.until(
        &mut connection,
        &request_as(MANAGEMENT, "PUT", "/v1/acl/policy", POLICY.as_bytes()),
    )?;
    let token = format!(r#"{{"SecretID": "{TOKEN}", "Policies": [{{"Name": "app"}}]}}"#);
    connection.does(&request_as(MANAGEMENT, "PUT", "/v1/acl/token", token.as_bytes()))?;
    for agent in &agents {
        agent.until(&mut agent.connect()?, &request_as(TOKEN, "PUT", "/v1/kv/put/0", b"1"))?;
    }
    sleep(bench.pace.settle);
    watches(bench, &agents, values)?;
    let (puts, cpu) = writes(bench, &agents, 1)?;
    values.set("secure.put", puts);
    values.set("secure.put_cpu", cpu);
    values.set("secure.put64", writes(bench, &agents, 64)?.0);
    let reads =
        [("secure.get1", "", 1), ("secure.get", "", READERS), ("secure.stale", "?stale", READERS)];
    for (key, mode, clients) in reads {
        let asked = request_as(TOKEN, "GET", &format!("/v1/kv/put/0{mode}"), b"");
        values.set(key, gets(client, clients, bench.pace.throughput, &asked)?.0);
    }
    values.set("secure.anonymous", anonymous(&agents)? / MIB);
    Ok(())
}

/// CPU time of all agents together.
fn cpu(agents: &[Server]) -> Result<Duration, Failure> {
    agents.iter().map(|agent| process::exact_cpu(agent.id()?)).sum()
}

/// Anonymous memory of all agents together, in bytes.
fn anonymous(agents: &[Server]) -> Result<f64, Failure> {
    agents.iter().map(|agent| Ok(process::memory(agent.id()?)?.anonymous as f64)).sum()
}

/// Writes per second through the client, and microseconds of all agents' CPU time for one.
fn writes(bench: &Bench, agents: &[Server], clients: usize) -> Result<(f64, f64), Failure> {
    let (client, before, begin) = (&agents[3], cpu(agents)?, Instant::now());
    let (puts, _) = rate(client, clients, bench.pace.throughput, |number, next| {
        let mut connection = client.connect()?;
        let put = request_as(TOKEN, "PUT", &format!("/v1/kv/put/{number}"), &[b'v'; 100]);
        loop {
            connection.does(&put)?;
            if !next() {
                return Ok(());
            }
        }
    })?;
    let used = cpu(agents)?.saturating_sub(before).as_secs_f64();
    Ok((puts, used * 1e6 / (puts * begin.elapsed().as_secs_f64())))
}

/// One watch for each service over HTTP/2, as Prometheus has them.
fn watches(bench: &Bench, agents: &[Server], values: &mut Values) -> Result<(), Failure> {
    let (client, count) = (&agents[3], bench.pace.services / 5);
    let mut writer = client.connect()?;
    let mut register = |number: usize, port: u16| {
        let (node, address) = (number / 10, number / 10 % 250);
        let body = format!(
            r#"{{"Node": "host{node}", "Address": "10.1.0.{address}", "Service": {{"Service": "s{number}", "Port": {port}}}}}"#
        );
        writer.does(&request_as(MANAGEMENT, "PUT", "/v1/catalog/register", body.as_bytes()))
    };
    (0..count).try_for_each(|number| register(number, 1))?;
    sleep(bench.pace.settle);
    let before = anonymous(agents)?;
    let mut watches = Watches::open(client, TOKEN, count)?;
    watches.idle(bench.pace.settle);
    values
        .set("secure.watch_memory", (anonymous(agents)? - before).max(0.0) / 1024.0 / float(count));
    let (before, changes) = (cpu(agents)?, count / 10);
    for number in (0..changes).map(|it| it * 10) {
        register(number, 2)?;
        watches.wait_for(number, br#""Port":2,"#)?;
    }
    // What a change has set off may go on after its answer.
    watches.idle(Duration::from_millis(200));
    values.set(
        "secure.watch_cpu",
        cpu(agents)?.saturating_sub(before).as_secs_f64() * 1e6 / float(changes),
    );
    Ok(())
}
