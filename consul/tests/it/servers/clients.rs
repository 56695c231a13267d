//! Client agents: their registrations are visible on every agent until they fail.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, write_with_retry};
use super::run;
use crate::support::agent::{Agent, call};
use crate::support::cluster::Cluster;
use crate::support::packet::{decode, exchange, question};

const WEB: &str = "web.service.consul";

/// Resolves a name through an agent's DNS port.
pub(crate) fn addresses(agent: &Agent, name: &str) -> Option<Vec<Value>> {
    let answer = decode(&exchange(agent.ip, &question(name, 1), false).ok()?);
    let records = answer["answer"].as_array()?.iter().map(|record| record["data"].clone());
    Some(records.collect())
}

/// Waits until every running agent returns exactly these instances, by DNS and by HTTP.
fn everyone_knows(cluster: &Cluster, wanted: &[&Agent]) {
    let mut wanted: Vec<String> = wanted.iter().map(|agent| agent.ip.to_string()).collect();
    wanted.sort();
    for asked in cluster.running() {
        wait_for(&format!("{} knows {wanted:?}", asked.name()), || {
            let found = ask(asked, "/v1/health/service/web?passing").json();
            let by_http = found.as_array()?.iter().map(|row| row["Node"]["Address"].clone());
            let all = [by_http.collect(), addresses(asked, WEB)?].map(|found: Vec<Value>| {
                let texts = found.iter().filter_map(Value::as_str).map(str::to_owned);
                let mut texts: Vec<String> = texts.collect();
                texts.sort();
                texts
            });
            all.iter().all(|found| *found == wanted).then_some(())
        });
    }
}

fn put(agent: &Agent, target: &str, body: &Value) -> Value {
    let answer = agent.put(target, body);
    assert_eq!(answer.status, 200, "{} {target}: {}", agent.name(), answer.text());
    answer.json()
}

fn session(agent: &Agent) -> String {
    let made = put(agent, "/v1/session/create", &json!({"LockDelay": "0s"}));
    made["ID"].as_str().expect("an id").to_owned()
}

#[test]
fn a_client_s_services_and_sessions_are_visible_everywhere_until_it_fails() {
    let mut cluster = Cluster::with_stable_leader(3, 2);
    let service = json!({"Name": "web", "Port": 80, "Check": {"TTL": "60m", "Status": "passing"}});
    for client in &cluster.agents[3..] {
        put(client, "/v1/agent/service/register", &service);
        // A TTL update survives a restart.
        put(client, "/v1/agent/check/pass/service:web", &Value::Null);
    }
    everyone_knows(&cluster, &[&cluster.agents[3], &cluster.agents[4]]);
    let (first, second) = (session(&cluster.agents[3]), session(&cluster.agents[4]));
    let lock = |agent: &Agent, session: &str| {
        put(agent, &format!("/v1/kv/lock?acquire={session}"), &json!(1))
    };
    assert_eq!(lock(&cluster.agents[3], &first), true);
    assert_eq!(lock(&cluster.agents[4], &second), false);

    cluster.kill(&[3]);
    let (dead, other) = (&cluster.agents[3], &cluster.agents[4]);
    wait_for("its node is critical", || {
        let found = ask(other, &format!("/v1/health/node/{}", dead.name())).json();
        let mut checks = found.as_array()?.iter();
        checks.any(|c| c["CheckID"] == "serfHealth" && c["Status"] == "critical").then_some(())
    });
    everyone_knows(&cluster, &[other]);
    wait_for("its session ends", || {
        let found = ask(other, &format!("/v1/session/info/{first}?consistent")).json();
        (found == json!([])).then_some(())
    });
    assert_eq!(lock(other, &second), true, "its lock is free");

    cluster.start();
    everyone_knows(&cluster, &[&cluster.agents[3], &cluster.agents[4]]);
}

#[test]
fn a_client_fails_over_to_another_server() {
    let mut cluster = Cluster::new(3, 1);
    for round in 0..3 {
        // Each server is killed in turn, so the client's server is among them.
        cluster.kill(&[round]);
        let key = format!("round{round}");
        write_with_retry(&cluster.agents[3], &key);
        assert_eq!(ask(&cluster.agents[3], &format!("/v1/kv/{key}?raw")).text(), key);
        cluster.start();
        cluster.settled();
    }
}

#[test]
fn a_client_that_leaves_is_gone_from_the_catalog() {
    let mut cluster = Cluster::new(3, 1);
    assert_eq!(run(&cluster.agents[3], &["leave"]).trim(), "Graceful leave complete");
    assert!(cluster.agents[3].end().success());
    for server in cluster.running() {
        wait_for("its node is gone", || {
            let found = ask(server, &format!("/v1/catalog/node/{}", cluster.agents[3].name()));
            found.json().is_null().then_some(())
        });
    }
}

#[test]
fn an_agent_changes_its_own_tags_despite_enable_tag_override() {
    let cluster = Cluster::new(3, 1);
    let client = &cluster.agents[3];
    for tag in ["replica", "primary", "replica"] {
        let service = json!({"Name": "db", "Tags": [tag], "EnableTagOverride": true});
        put(client, "/v1/agent/service/register", &service);
        wait_for(&format!("DNS knows it as {tag}"), || {
            let found = addresses(client, &format!("{tag}.db.service.consul"))?;
            (found == [json!(client.ip)]).then_some(())
        });
    }
}

#[test]
fn a_client_that_knows_no_server_says_so_and_what_to_do() {
    let mut cluster = Cluster::prepared(0, 1);
    cluster.agents[0].config["performance"] = json!({"rpc_hold_timeout": "1s"});
    cluster.start();
    let client = &cluster.agents[0];
    let said = wait_for("an answer", || call(client.ip, ("GET", "/v1/kv/a"), &[], None).ok());
    assert_eq!((said.status, &*said.text()), (500, "No known Consul servers"));
    wait_for("the log names the key", || {
        client
            .log()
            .contains(
                "no server is known, and nobody hears of the services here: name one in retry_join",
            )
            .then_some(())
    });
}
