//! The Raft status that servers report, and `?consistent` reads.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, write_with_retry};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;

fn raft(agent: &Agent) -> Value {
    agent.get("/v1/agent/self")["Stats"]["raft"].clone()
}

#[test]
fn a_consistent_read_does_not_trust_the_lease() {
    let mut cluster = Cluster::prepared(3, 0);
    for agent in &mut cluster.agents {
        // A lease of 1.6 s.
        agent.config["performance"] = json!({"raft_multiplier": 10, "rpc_hold_timeout": "500ms"});
    }
    cluster.start();
    cluster.settled();
    let (leader, followers) = (&cluster.agents[cluster.leader()], cluster.followers());
    write_with_retry(leader, "key");
    wait_for("a consistent read", || {
        (ask(leader, "/v1/kv/key?consistent").status == 200).then_some(())
    });
    followers.iter().for_each(|at| cluster.agents[*at].signal(Signal::SIGSTOP));
    assert_eq!(ask(leader, "/v1/kv/key?consistent").status, 500);
    assert_eq!(ask(leader, "/v1/kv/key?stale").status, 200);
}

#[test]
fn info_health_and_metrics_report_the_real_state() {
    let mut cluster = Cluster::prepared(3, 0);
    // Gossip does not notice the frozen server.
    cluster
        .agents
        .iter_mut()
        .for_each(|agent| agent.config["gossip_lan"] = json!({"suspicion_mult": 100}));
    cluster.start();
    cluster.settled();
    let frozen = cluster.followers()[0];
    let follower = raft(&cluster.agents[frozen]);
    assert_eq!(follower["last_snapshot_term"], "1", "{follower}");
    assert!(follower["last_contact"].as_str().unwrap().ends_with('s'), "{follower}");
    cluster.agents[frozen].signal(Signal::SIGSTOP);
    let (other, last) = ((frozen + 1) % 3, (frozen + 2) % 3);
    wait_for("the frozen server is unhealthy and lags", || {
        write_with_retry(&cluster.agents[other], "key");
        let health = ask(&cluster.agents[other], "/v1/operator/autopilot/health").json();
        let (stopped, running) = (&health["Servers"][frozen], &health["Servers"][other]);
        let lags = stopped["LastIndex"].as_u64()? < running["LastIndex"].as_u64()?;
        (lags && stopped["Healthy"] == false && health["FailureTolerance"] == 0).then_some(())
    });
    cluster.kill(&[other]);
    let last = &cluster.agents[last];
    wait_for("the last one is a candidate", || (raft(last)["state"] == "Candidate").then_some(()));
    let gauges = last.get("/v1/agent/metrics")["Gauges"].clone();
    let gauge = |name: &str| {
        gauges.as_array().unwrap().iter().find(|it| it["Name"] == name).unwrap()["Value"].clone()
    };
    assert_eq!((gauge("consul.server.isLeader"), gauge("consul.raft.peers")), (json!(0), json!(3)));
    assert_eq!(gauge("consul.raft.last_index").to_string(), raft(last)["last_log_index"]);
}
