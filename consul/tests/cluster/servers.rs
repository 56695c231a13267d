//! Servers come, leave and are taken away.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::agent::{Agent, call, wait_for};
use crate::group::Cluster;
use crate::keys::{ask, has_itself, kept, some_keys, write_soon, write_while};
use crate::run;

#[test]
fn a_fourth_server_with_an_empty_disk_gets_the_tables_and_replaces_a_dead_one() {
    let mut cluster = Cluster::prepared(4, 0);
    cluster.meets(3);
    cluster.agents.iter_mut().for_each(|agent| agent.config["bootstrap_expect"] = json!(3));
    (0..3).for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    let keys = some_keys(&cluster.agents[0], "before/");
    let dead = cluster.followers()[0];
    cluster.kill(&[dead]);
    cluster.agents[3].start();
    has_itself(&cluster.agents[3], "before/", &keys);
    let left: Vec<usize> = (0..4).filter(|at| *at != dead).collect();
    cluster.decide(&left);
    // Two of the three that are left are a majority.
    let leader = cluster.leader();
    cluster.kill(&[leader]);
    write_soon(&cluster.agents[3], "after");
    assert!(keys.is_subset(&kept(&cluster.agents[3], "before/")));
}

/// `UWASA_HEAVY=1`: half a gigabyte, else a tenth of that.
#[test]
fn an_empty_server_takes_large_tables_while_others_write() {
    let count = if std::env::var_os("UWASA_HEAVY").is_some() { 1_000 } else { 100 };
    let mut cluster = Cluster::prepared(4, 0);
    cluster.meets(3);
    cluster.agents.iter_mut().for_each(|agent| agent.config["bootstrap_expect"] = json!(3));
    (0..3).for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    let (value, ip) = (vec![b'v'; 500_000], cluster.agents[0].ip);
    for number in 0..count {
        wait_for("a large value is taken", || {
            let target = format!("/v1/kv/large/{number}");
            let answer = call(ip, ("PUT", &target), &[], Some(&value)).ok()?;
            // Whoever syncs so much may lose the lead for a moment.
            (answer.status == 200).then_some(())
        });
    }
    let (others, new) = cluster.agents.split_at_mut(3);
    let acknowledged = write_while("during/", &[&others[0], &others[1]], |go_on| {
        new[0].start().ready();
        wait_for("the new server has all tables", || {
            let found = new[0].get("/v1/kv/large/?keys&stale");
            go_on(10);
            (found.as_array()?.len() == count).then_some(())
        });
    });
    has_itself(&cluster.agents[3], "during/", &kept(&cluster.agents[0], "during/"));
    assert!(acknowledged.is_subset(&kept(&cluster.agents[3], "during/")));
    cluster.decide(&[0, 1, 2, 3]);
}

#[test]
fn a_leader_that_leaves_hands_over_and_may_come_back() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.leader();
    let left: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let agents = &cluster.agents;
    let through: Vec<&Agent> = [&left[..], &[3]].concat().iter().map(|at| &agents[*at]).collect();
    let acknowledged = write_while("during/", &through, |go_on| {
        go_on(50);
        assert_eq!(run(&agents[leader], &["leave"]).trim(), "Graceful leave complete");
        go_on(50);
    });
    assert!(cluster.agents[leader].end().success());
    cluster.decide(&left);
    let found = kept(&cluster.agents[3], "during/");
    assert!(acknowledged.is_subset(&found), "{:?}", acknowledged.difference(&found));
    cluster.start();
    cluster.settled();
    cluster.decide(&[0, 1, 2]);
    has_itself(&cluster.agents[leader], "during/", &found);
}

/// The columns of `operator raft list-peers`, by node.
fn peers(agent: &Agent) -> Vec<Vec<String>> {
    let text = run(agent, &["operator", "raft", "list-peers"]);
    let mut lines = text.lines().map(|line| line.split_whitespace().map(str::to_owned).collect());
    let head: Vec<String> = lines.next().expect("a head");
    assert_eq!(head.join(" "), "Node ID Address State Voter RaftProtocol");
    let mut rows: Vec<Vec<String>> = lines.collect();
    rows.sort();
    rows
}

#[test]
fn dead_servers_are_listed_until_somebody_removes_them() {
    let mut cluster = Cluster::new(3, 1);
    let (leader, dead) = (cluster.leader(), cluster.followers()[0]);
    cluster.decide(&[0, 1, 2]);
    for agent in &cluster.agents {
        let rows = peers(agent);
        assert_eq!(rows.len(), 3, "{rows:?}");
        for (at, row) in rows.iter().enumerate() {
            let server = &cluster.agents[at];
            let id = server.config["node_id"].as_str().expect("an id");
            let state = if at == leader { "leader" } else { "follower" };
            let address = format!("{}:8300", server.ip);
            assert_eq!(row[..5], [server.name(), id, &address, state, "true"]);
        }
    }
    cluster.kill(&[dead]);
    let address = format!("{}:8300", cluster.agents[dead].ip);
    let client = &cluster.agents[3];
    assert_eq!(peers(client).len(), 3, "a dead server keeps its place");
    run(client, &["operator", "raft", "remove-peer", &format!("-address={address}")]);
    let left: Vec<usize> = (0..3).filter(|at| *at != dead).collect();
    cluster.decide(&left);
    cluster.start();
    cluster.settled();
    cluster.decide(&[0, 1, 2]);
}

#[test]
fn a_single_server_grows_into_three_with_all_it_has() {
    for is_restarted in [false, true] {
        let mut cluster = Cluster::prepared(3, 0);
        cluster.agents[0].config["bootstrap_expect"] = json!(1);
        cluster.agents[0].config["retry_join"] = json!([]);
        cluster.agents[0].start().ready();
        let keys = some_keys(&cluster.agents[0], "alone/");
        let service = json!({"Name": "old", "Check": {"TTL": "10m", "Status": "passing"}});
        assert_eq!(cluster.agents[0].put("/v1/agent/service/register", &service).status, 200);
        if is_restarted {
            cluster.agents[0].stop(Signal::SIGTERM);
            cluster.agents[0].config["bootstrap_expect"] = json!(3);
            cluster.meets(3);
        } else {
            cluster.meets(1);
        }
        cluster.start();
        cluster.settled();
        cluster.decide(&[0, 1, 2]);
        cluster.agents.iter().for_each(|agent| has_itself(agent, "alone/", &keys));
        // The first one is not needed.
        cluster.kill(&[0]);
        write_soon(&cluster.agents[1], "after");
        let found = ask(&cluster.agents[2], "/v1/catalog/service/old").json();
        assert_eq!(found[0]["Node"], cluster.agents[0].name());
    }
}

#[test]
fn the_data_folder_of_the_first_format_grows_into_three_servers() {
    let mut cluster = Cluster::prepared(3, 0);
    let first = &mut cluster.agents[0];
    let (folder, log) = (first.dir.path().join("data/server"), "log-00000000000000000001");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::copy(
        format!("{}/tests/data/format-1/server/{log}", env!("CARGO_MANIFEST_DIR")),
        folder.join(log),
    )
    .unwrap();
    first.config["bootstrap_expect"] = json!(1);
    cluster.start();
    cluster.decide(&[0, 1, 2]);
    cluster.kill(&[0]);
    write_soon(&cluster.agents[1], "after");
    assert_eq!(ask(&cluster.agents[2], "/v1/kv/colour?raw").text(), "blue");
}

#[test]
fn as_many_voters_stay_as_were_expected() {
    let mut cluster = Cluster::new(5, 0);
    let (leader, dead) = (cluster.leader(), cluster.followers()[0]);
    cluster.kill(&[dead]);
    wait_for("it is known to be dead", || {
        cluster.agents[leader].get("/v1/health/state/critical")[0].as_object().map(drop)
    });
    some_keys(&cluster.agents[leader], "meanwhile/");
    assert_eq!(peers(&cluster.agents[leader]).len(), 5);
}

#[test]
fn servers_that_have_all_left_begin_again_with_their_data() {
    let mut cluster = Cluster::new(3, 0);
    let keys = some_keys(&cluster.agents[0], "before/");
    for agent in &mut cluster.agents {
        run(agent, &["leave"]);
        assert!(agent.end().success());
    }
    cluster.start();
    cluster.decide(&[0, 1, 2]);
    assert_eq!(kept(&cluster.agents[0], "before/"), keys);
}

#[test]
fn a_server_that_ran_out_of_descriptors_heals_by_itself() {
    let mut cluster = Cluster::prepared(3, 0);
    let short = &mut cluster.agents[0];
    short.through = ["sh", "-c", "ulimit -n 100; exec \"$@\"", "sh"].map(str::to_owned).to_vec();
    cluster.start();
    cluster.settled();
    let short = &cluster.agents[0];
    let call = |port| {
        let patience = std::time::Duration::from_millis(20);
        std::net::TcpStream::connect_timeout(&(short.ip, port).into(), patience).ok()
    };
    let crowd: Vec<_> = [8300, 8500].into_iter().cycle().take(500).filter_map(call).collect();
    crate::logs(short, &["too many open files"]);
    let keys = some_keys(&cluster.agents[1], "during/");
    drop(crowd);
    has_itself(short, "during/", &keys);
    write_soon(short, "after");
}
