//! `?dc=` and `-datacenter`.

use std::thread;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::{A, dig, federate, get, prepared, register, run, said};

#[test]
fn a_request_runs_in_the_datacenter_that_it_names_and_in_no_other() {
    let [dc1, dc2] =
        federate([prepared("dc1", 1, 1, &json!({})), prepared("dc2", 3, 0, &json!({}))]);
    let there = &dc2.agents[0];
    for asked in &dc1.agents {
        assert_eq!(asked.get("/v1/catalog/datacenters"), json!(["dc1", "dc2"]));
        let key = format!("/v1/kv/{}", asked.name());
        asked.write(&format!("{key}?dc=dc2"), "1");
        assert_eq!(
            (get(asked, &key).status, get(there, &format!("{key}?raw")).text()),
            (404, "1".to_owned())
        );
        let index = there.get(&key)[0]["ModifyIndex"].clone();
        thread::scope(|scope| {
            let blocked =
                scope.spawn(|| get(asked, &format!("{key}?dc=dc2&raw&index={index}")).text());
            there.write(&key, "2");
            assert_eq!(blocked.join().unwrap(), "2");
        });
        assert_eq!(asked.get("/v1/status/peers?dc=dc2").as_array().map(Vec::len), Some(3));
        assert_eq!(
            asked.get("/v1/operator/raft/configuration?dc=dc2")["Servers"].as_array().map(Vec::len),
            Some(3)
        );
        for unknown in ["dc9", "DC2"] {
            assert_eq!(
                said(&get(asked, &format!("{key}?dc={unknown}"))),
                (500, "No path to datacenter".to_owned())
            );
        }
        wait_for("coordinates of both", || {
            (asked.get("/v1/coordinate/datacenters")[1]["Coordinates"][0].is_object()).then_some(())
        });
    }
    let client = &dc1.agents[1];
    let node = |datacenter: &str| json!({"Datacenter": datacenter, "Node": "external", "Address": "192.0.2.1"});
    assert_eq!(client.put("/v1/catalog/register?dc=dc2", &node("dc1")).status, 400);
    assert_eq!(client.put("/v1/catalog/register?dc=dc2", &node("")).status, 200);
    assert_eq!(client.get("/v1/catalog/node/external"), Value::Null);
    assert_eq!(there.get("/v1/catalog/node/external")["Node"]["Address"], "192.0.2.1");
    assert_eq!(client.put("/v1/catalog/deregister", &node("dc2")).status, 200);
    assert_eq!(there.get("/v1/catalog/node/external"), Value::Null);

    // Larger than a frame that arrives in one piece.
    let large = "x".repeat(500_000);
    client.write("/v1/kv/large?dc=dc2", &large);
    run(client, &["snapshot", "save", "-datacenter=dc2", "dc2.snap"]);
    run(client, &["kv", "delete", "-datacenter=dc2", "large"]);
    run(client, &["snapshot", "restore", "-datacenter=dc2", "dc2.snap"]);
    assert_eq!(
        (
            get(client, "/v1/kv/large?dc=dc2&raw").text() == large,
            get(client, "/v1/kv/large").status
        ),
        (true, 404)
    );
    assert_eq!(
        said(&get(client, "/v1/snapshot?dc=dc9")),
        (500, "No path to datacenter".to_owned())
    );
}

#[test]
fn events_commands_locks_and_watches_reach_only_the_named_datacenter() {
    let config = json!({"disable_remote_exec": false, "encrypt": "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="});
    let [dc1, dc2] = federate([prepared("dc1", 1, 1, &config), prepared("dc2", 1, 0, &config)]);
    // No node of dc2 has the name of this client.
    let (client, there) = (&dc1.agents[1], &dc2.agents[0]);
    run(client, &["event", "-datacenter=dc2", "-name=deploy"]);
    wait_for("the event", || (there.get("/v1/event/list")[0]["Name"] == "deploy").then_some(()));
    let output = run(client, &["exec", "-datacenter=dc2", "echo ran"]);
    assert!(output.contains("srv-1: ran") && output.contains("1 / 1 node(s)"), "{output}");
    assert_eq!(
        dc1.agents.iter().map(|agent| agent.get("/v1/event/list")).collect::<Vec<_>>(),
        [json!([]), json!([])]
    );
    let read = format!(
        "{} kv get -detailed -datacenter=dc2 job/.lock",
        crate::support::agent::program().display()
    );
    assert!(run(client, &["lock", "-datacenter=dc2", "job", &read]).contains("LockIndex        1"));
    there.write("/v1/kv/watched", "x");
    assert!(
        run(client, &["watch", "-datacenter=dc2", "-type=key", "-key=watched"]).contains("eA==")
    );
    assert_eq!(
        run(client, &["env", "-datacenter=dc2", "-once", "-pristine", "-prefix=/", "env"]),
        "watched=x\n"
    );
}

#[test]
fn a_frozen_or_removed_server_of_another_datacenter_is_passed_over() {
    let [dc1, mut dc2] =
        federate([prepared("dc1", 1, 0, &json!({})), prepared("dc2", 3, 0, &json!({}))]);
    let asked = &dc1.agents[0];
    asked.write("/v1/kv/key?dc=dc2", "value");
    let read = || assert_eq!(said(&get(asked, "/v1/kv/key?dc=dc2&raw")), (200, "value".to_owned()));
    for frozen in 0..3 {
        dc2.leader();
        dc2.agents[frozen].signal(Signal::SIGSTOP);
        read();
        dc2.agents[frozen].signal(Signal::SIGCONT);
    }
    run(&dc2.agents[0], &["leave"]);
    dc2.agents[0].end();
    read();
}

#[test]
fn asking_another_datacenter_needs_no_leader_in_the_own() {
    let [mut dc1, dc2] =
        federate([prepared("dc1", 2, 1, &json!({})), prepared("dc2", 1, 0, &json!({}))]);
    register(&dc2.agents[0], "web", "192.0.2.2");
    dc1.kill(&[0]);
    wait_for("no leader", || (dc1.agents[1].get("/v1/status/leader") == "").then_some(()));
    for asked in &dc1.agents[1..] {
        asked.write("/v1/kv/key?dc=dc2", "value");
        assert_eq!(dig(asked, "web.service.dc2.consul", A), "NOERROR 192.0.2.2");
    }
}
