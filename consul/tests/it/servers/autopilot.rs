//! The autopilot configuration decides which servers vote.

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::logs;
use crate::support::cluster::Cluster;

const CONFIGURATION: &str = "/v1/operator/autopilot/configuration";

#[test]
fn a_new_server_waits_for_its_stabilization_and_a_dead_one_stays_without_cleanup() {
    let mut cluster = Cluster::prepared(4, 0);
    for (at, agent) in cluster.agents.iter_mut().enumerate() {
        agent.config["bootstrap_expect"] = json!(if at < 3 { 3 } else { 0 });
        agent.config["autopilot"] = json!({"server_stabilization_time": "1h"});
    }
    cluster.start();
    cluster.settled();
    let state = |cluster: &Cluster| cluster.agents[0].get("/v1/operator/autopilot/state");
    let id = cluster.agents[3].config["node_id"].as_str().unwrap().to_owned();
    wait_for("it has caught up", || {
        let server = state(&cluster)["Servers"][&id].clone();
        (server["Healthy"] == true && server["LastIndex"].as_u64() > Some(0)).then_some(())
    });
    cluster.wait_for_voters(&[0, 1, 2]);
    let set = |cluster: &Cluster, cleans: bool| {
        let config = json!({"CleanupDeadServers": cleans, "ServerStabilizationTime": "1s"});
        wait_for("it is set", || {
            (cluster.agents[0].put(CONFIGURATION, &config).json() == true).then_some(())
        });
    };
    set(&cluster, false);
    cluster.wait_for_voters(&[0, 1, 2, 3]);
    cluster.kill(&[3]);
    (0..3).for_each(|at| logs(&cluster.agents[at], &["EventMemberFailed: srv-4 "]));
    set(&cluster, false);
    assert_eq!(state(&cluster)["Servers"][&id]["Status"], "voter");
    set(&cluster, true);
    cluster.wait_for_voters(&[0, 1, 2]);
}
