//! TLS between agents, and the migration to it.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};

use serde_json::json;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::keys::{list_keys, write, write_while, write_with_retry};
use super::run;
use crate::support::agent::Agent;
use crate::support::authority::{Authority, SERVER};
use crate::support::cluster::Cluster;

/// Enables settings for the next start or reload.
fn ask_for(agent: &mut Agent, settings: &[&str]) {
    settings.iter().for_each(|name| agent.config[*name] = json!(true));
}

/// Saves an agent's configuration and reloads it.
fn reload(agent: &Agent) {
    agent.save();
    assert_eq!(run(agent, &["reload"]).trim(), "Configuration reload triggered");
}

/// Waits until a write fails for want of a leader, with this in its cause. Returns the error.
pub(super) fn fails_because(agent: &Agent, cause: &str) -> String {
    wait_for(cause, || {
        // The agent may still be starting.
        TcpStream::connect((agent.ip, 8500)).ok()?;
        let error = agent.put("/v1/kv/a", &json!(1)).text();
        (error.starts_with("No cluster leader: ") && error.contains(cause)).then_some(error)
    })
}

/// Sends bytes to port 8300, and reads until the connection closes.
fn answer(ip: Ipv4Addr, said: &[u8]) -> String {
    let mut stream = TcpStream::connect((ip, 8300)).expect("a connection");
    stream.set_read_timeout(Some(DEADLINE)).expect("a limit");
    stream.write_all(said).expect("it is heard");
    let mut heard = Vec::new();
    // Invalid input may reset the connection.
    let _ = stream.read_to_end(&mut heard);
    String::from_utf8_lossy(&heard).into_owned()
}

#[test]
fn only_a_server_certificate_admits_a_server_and_both_logs_say_why() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let mut cluster = Cluster::prepared(4, 1);
    cluster.set_retry_join(3);
    for (at, agent) in cluster.agents.iter_mut().enumerate() {
        if at < 4 {
            agent.config["bootstrap_expect"] = json!(3);
        }
        ours.certify(agent, if at < 4 { SERVER } else { "client.dc1.consul" });
        ask_for(agent, &["verify_incoming", "verify_outgoing", "verify_server_hostname"]);
    }
    [0, 1, 2, 4].into_iter().for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    write_with_retry(&cluster.agents[4], "a");
    for said in [
        &b"\x16\x03\x01\x00\x05hello"[..],
        b"\x16\xff\xff\xff\xff\xff\xff\xff",
        b"GET / HTTP/1.0\r\n\r\n",
    ] {
        answer(cluster.agents[0].ip, said);
    }

    other.certify(&mut cluster.agents[3], SERVER);
    cluster.agents[3].config["performance"]["rpc_hold_timeout"] = json!("200ms");
    cluster.agents[3].start();
    let stranger = &cluster.agents[3];
    let is_told = |why_there: &str, why_here: &str| {
        wait_for("both logs say why", || {
            let place = format!("there is no way to the server at {}", stranger.ip);
            let is_here = |server: &Agent| {
                server.log().lines().any(|line| line.contains(&place) && line.contains(why_here))
            };
            let is_there = stranger.log().contains(why_there);
            (is_there && cluster.agents[..3].iter().any(is_here)).then_some(())
        });
        let found = cluster.agents[0].get("/v1/operator/raft/configuration");
        assert_eq!(found["Servers"].as_array().map(Vec::len), Some(3), "{found}");
        assert_eq!(stranger.get("/v1/status/leader"), "", "it follows nobody");
    };
    is_told("its certificate is of none of the CAs", "its certificate is of none of the CAs");
    fails_because(stranger, "its certificate is of none of the CAs");
    // A client certificate does not authenticate a server.
    ours.issue(stranger.dir.path(), &["client.dc1.consul"], 2100);
    reload(stranger);
    is_told("may be for another name", "is not for server.dc1.consul but for client.dc1.consul");
    fails_because(stranger, "put a server's certificate in cert_file");

    ours.issue(stranger.dir.path(), &[SERVER], 2100);
    reload(stranger);
    cluster.wait_for_voters(&[0, 1, 2, 3]);
    write_with_retry(&cluster.agents[3], "b");
}

#[test]
fn a_cluster_is_moved_to_tls_one_agent_after_the_other() {
    let (ours, mut cluster) = (Authority::new("ours"), Cluster::new(3, 1));
    write_with_retry(&cluster.agents[3], "before");
    for at in 0..4 {
        ours.certify(&mut cluster.agents[at], SERVER);
        cluster.kill(&[at]);
        cluster.start();
        cluster.settled();
        write_with_retry(&cluster.agents[3], &format!("certificate/{at}"));
    }
    for name in ["verify_outgoing", "verify_incoming"] {
        cluster.agents.iter_mut().for_each(|agent| ask_for(agent, &[name]));
        let through: Vec<&Agent> = cluster.agents.iter().collect();
        let acknowledged = write_while(name, &through, |progress| {
            for agent in &through {
                reload(agent);
                progress(20);
            }
        });
        assert!(
            acknowledged.is_subset(&list_keys(&cluster.agents[3], name)),
            "{name}: a key is lost"
        );
    }
    let heard = answer(cluster.agents[0].ip, b"uwasa-s\x01\0\0\0\0");
    assert!(heard.contains("takes TLS only: set verify_outgoing"), "{heard:?}");
}

#[test]
fn a_reload_that_drops_a_ca_closes_its_rpc_connections_in_both_directions() {
    let (of_server, of_client) = (Authority::new("server"), Authority::new("client"));
    let mut cluster = Cluster::prepared(1, 1);
    cluster.set_retry_join(1);
    of_server.certify(&mut cluster.agents[0], SERVER);
    of_client.certify(&mut cluster.agents[1], "client.dc1.consul");
    let file = |agent: &Agent| agent.dir.path().join("ca.pem");
    let own = [0, 1].map(|at| std::fs::read(file(&cluster.agents[at])).expect("a CA"));
    for agent in &mut cluster.agents {
        std::fs::write(file(agent), own.concat()).expect("a file");
        ask_for(agent, &["verify_incoming", "verify_outgoing"]);
        agent.config["performance"]["rpc_hold_timeout"] = json!("200ms");
    }
    cluster.start();
    cluster.settled();
    for (agent, own_ca) in cluster.agents.iter().zip(&own) {
        write_with_retry(&cluster.agents[1], "trusted");
        std::fs::write(file(agent), own_ca).expect("a file");
        reload(agent);
        assert!(!write(&cluster.agents[1], "distrusted"), "{} kept the connection", agent.name());
        fails_because(&cluster.agents[1], "unknown certificate authority");
        std::fs::write(file(agent), own.concat()).expect("a file");
        reload(agent);
    }
}

#[test]
fn all_agents_learn_that_tls_on_one_side_prevents_an_election() {
    let (ours, mut cluster) = (Authority::new("ours"), Cluster::prepared(2, 1));
    cluster.set_retry_join(2);
    // Only the first server uses TLS, and only to dial. So the dials of the other agents succeed.
    ours.certify(&mut cluster.agents[0], SERVER);
    ask_for(&mut cluster.agents[0], &["verify_outgoing"]);
    for agent in &mut cluster.agents {
        agent.config["performance"]["rpc_hold_timeout"] = json!("200ms");
    }
    cluster.start();
    for agent in &cluster.agents {
        fails_because(agent, "it hangs up when it is called by TLS");
    }
}
