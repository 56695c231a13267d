//! Links that drop every packet, and addresses that pass to another datacenter.

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::super::lan::{Lan, on_own_network};
use super::{A, dig, federate, get, prepare, prepared, reach_each_other, register, run, said};
use crate::support::cluster::Cluster;

const OLD_KEY: &str = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";
const NEW_KEY: &str = "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s=";

/// Three datacenters of one server each, on machines 0 to 2. dc1 has a client too.
fn three(lan: &Lan, config: &Value) -> [Cluster; 3] {
    let mut all = [("dc1", 1), ("dc2", 0), ("dc3", 0)]
        .map(|(name, clients)| prepared(name, 1, clients, config));
    for (at, cluster) in all.iter_mut().enumerate() {
        for (agent, machine) in cluster.agents.iter_mut().zip([at, 3]) {
            let (ip, prefix) = lan.machine(machine);
            agent.move_to(ip);
            agent.prefix = prefix;
        }
        cluster.set_retry_join(1);
    }
    federate(all)
}

/// The links of dc2.
const LINKS: [(usize, usize); 4] = [(0, 1), (1, 0), (1, 2), (2, 1)];

#[test]
fn a_silent_datacenter_fails_fast_and_is_never_taken_for_an_empty_one() {
    on_own_network(|lan| {
        let [dc1, dc2, dc3] = three(lan, &json!({}));
        let client = &dc1.agents[1];
        prepare(client, "web", &json!({"Datacenters": ["dc2", "dc3"]}));
        prepare(client, "db", &json!({"Datacenters": ["dc2", "dc3"]}));
        register(&dc2.agents[0], "web", "192.0.2.2");
        register(&dc2.agents[0], "db", "192.0.2.2");
        register(&dc3.agents[0], "web", "192.0.2.3");
        assert_eq!(dig(client, "web.query.consul", A), "NOERROR 192.0.2.2");
        LINKS.iter().for_each(|(from, to)| lan.cut(*from, *to));
        assert_eq!(dig(client, "web.query.consul", A), "NOERROR 192.0.2.3");
        assert_eq!(dig(client, "db.query.consul", A), "SERVFAIL");
        assert_eq!(dig(client, "web.service.dc2.consul", A), "SERVFAIL");
        assert_eq!(client.get("/v1/query/web/execute")["Failovers"], 2);
        let unreachable = (500, "Remote DC has no server currently reachable".to_owned());
        assert_eq!(said(&client.put("/v1/kv/key?dc=dc2", &json!(1))), unreachable);
        [client, &dc2.agents[0]]
            .iter()
            .for_each(|agent| agent.write("/v1/kv/local", "each works on alone"));
        LINKS.iter().for_each(|(from, to)| lan.heal(*from, *to));
        reach_each_other(&[&dc1, &dc2, &dc3]);
        assert_eq!(
            get(client, "/v1/kv/key?dc=dc2").status,
            404,
            "a refused write is not sent later"
        );
    });
}

#[test]
fn a_key_is_used_or_removed_only_if_all_datacenters_answer() {
    on_own_network(|lan| {
        let quick = json!({"probe_interval": "500ms", "probe_timeout": "250ms", "suspicion_mult": 2, "gossip_interval": "100ms"});
        let [dc1, dc2, dc3] = three(lan, &json!({"encrypt": OLD_KEY, "gossip_wan": quick}));
        let client = &dc1.agents[1];
        let change =
            |method, key| said(&client.send(method, "/v1/operator/keyring", &json!({"Key": key})));
        LINKS.iter().for_each(|(from, to)| lan.cut(*from, *to));
        for (method, key) in [("POST", NEW_KEY), ("PUT", NEW_KEY), ("DELETE", OLD_KEY)] {
            let (status, text) = change(method, key);
            assert!(status == 500 && text.contains("dc2 (LAN) error"), "{method}: {text}");
            assert_eq!(text.contains("no key was changed"), method != "POST", "{text}");
        }
        let local = &client.get("/v1/operator/keyring?local-only=true")[0];
        assert_eq!(
            json!([local["Keys"], local["PrimaryKeys"]]),
            json!([{OLD_KEY: 2, NEW_KEY: 2}, {OLD_KEY: 2}])
        );
        LINKS.iter().for_each(|(from, to)| lan.heal(*from, *to));
        wait_for("gossip heals", || {
            (client.get("/v1/operator/keyring")[0]["NumNodes"] == 3).then_some(())
        });
        assert!(change("PUT", NEW_KEY).1.contains("install it first"));
        for (flag, key) in [("-install", NEW_KEY), ("-use", NEW_KEY), ("-remove", OLD_KEY)] {
            run(client, &["keyring", flag, key]);
        }
        let pools =
            wait_for("a listing", || dc2.agents[0].get("/v1/operator/keyring").as_array().cloned());
        let keys: Vec<&Value> = pools.iter().map(|pool| &pool["Keys"]).collect();
        assert!(
            keys.len() == 4
                && pools.iter().all(|pool| pool["Keys"] == json!({NEW_KEY: pool["NumNodes"]})),
            "{keys:?}"
        );
        reach_each_other(&[&dc1, &dc2, &dc3]);
    });
}

#[test]
fn no_write_lands_in_the_datacenter_that_has_taken_over_an_address() {
    // Gossip keeps the old addresses for longer than this test takes.
    let slow = json!({"gossip_wan": {"suspicion_mult": 100}});
    let [dc1, mut dc2, mut dc3] =
        federate(["dc1", "dc2", "dc3"].map(|name| prepared(name, 1, 0, &slow)));
    let (two, three) = (dc2.agents[0].ip, dc3.agents[0].ip);
    [&mut dc2, &mut dc3].into_iter().for_each(|cluster| cluster.kill(&[0]));
    for (cluster, ip) in [(&mut dc2, three), (&mut dc3, two)] {
        cluster.agents[0].move_to(ip);
        // Nothing tells dc1 of the swap.
        cluster.agents[0].config["ports"]["serf_wan"] = json!(-1);
        cluster.set_retry_join(1);
        cluster.start();
        cluster.settled();
    }
    super::super::logs(&dc1.agents[0], &["belongs to datacenter \"dc3\"", "srv-1.dc2"]);
    for datacenter in ["dc2", "dc3"] {
        assert_eq!(
            dc1.agents[0].put(&format!("/v1/kv/key?dc={datacenter}"), &json!(1)).status,
            500
        );
    }
    assert_eq!(
        [&dc1, &dc2, &dc3].map(|cluster| get(&cluster.agents[0], "/v1/kv/key").status),
        [404; 3]
    );
}
