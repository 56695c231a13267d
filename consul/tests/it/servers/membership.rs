//! Servers join, leave and are removed.

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::keys::{ask, list_keys, some_keys, wait_for_local_keys, write_while, write_with_retry};
use super::run;
use crate::support::agent::{Agent, call};
use crate::support::cluster::Cluster;

#[test]
fn a_fourth_server_with_an_empty_disk_catches_up_and_replaces_a_dead_one() {
    let mut cluster = Cluster::prepared(4, 0);
    cluster.set_retry_join(3);
    cluster.agents.iter_mut().for_each(|agent| agent.config["bootstrap_expect"] = json!(3));
    (0..3).for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    let keys = some_keys(&cluster.agents[0], "before/");
    let dead = cluster.followers()[0];
    cluster.kill(&[dead]);
    cluster.agents[3].start();
    wait_for_local_keys(&cluster.agents[3], "before/", &keys);
    let left: Vec<usize> = (0..4).filter(|at| *at != dead).collect();
    cluster.wait_for_voters(&left);
    // Two of the remaining three are a quorum.
    let leader = cluster.leader();
    cluster.kill(&[leader]);
    write_with_retry(&cluster.agents[3], "after");
    assert!(keys.is_subset(&list_keys(&cluster.agents[3], "before/")));
}

/// `UWASA_HEAVY=1`: half a gigabyte, else a tenth of that.
#[test]
fn an_empty_server_installs_a_large_snapshot_under_writes() {
    let count = if std::env::var_os("UWASA_HEAVY").is_some() { 1_000 } else { 100 };
    let mut cluster = Cluster::prepared(4, 0);
    cluster.set_retry_join(3);
    cluster.agents.iter_mut().for_each(|agent| agent.config["bootstrap_expect"] = json!(3));
    (0..3).for_each(|at| _ = cluster.agents[at].start());
    cluster.settled();
    let (value, ip) = (vec![b'v'; 500_000], cluster.agents[0].ip);
    for number in 0..count {
        wait_for("a large value is taken", || {
            let target = format!("/v1/kv/large/{number}");
            let answer = call(ip, ("PUT", &target), &[], Some(&value)).ok()?;
            // Such large fsyncs may cause an election.
            (answer.status == 200).then_some(())
        });
    }
    let (others, new) = cluster.agents.split_at_mut(3);
    let acknowledged = write_while("during/", &[&others[0], &others[1]], |progress| {
        new[0].start().ready();
        wait_for("the new server has installed the snapshot", || {
            let found = new[0].get("/v1/kv/large/?keys&stale");
            progress(10);
            (found.as_array()?.len() == count).then_some(())
        });
    });
    wait_for_local_keys(&cluster.agents[3], "during/", &list_keys(&cluster.agents[0], "during/"));
    assert!(acknowledged.is_subset(&list_keys(&cluster.agents[3], "during/")));
    cluster.wait_for_voters(&[0, 1, 2, 3]);
}

#[test]
fn a_leaving_leader_transfers_leadership_and_can_rejoin() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.leader();
    let left: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let agents = &cluster.agents;
    let through: Vec<&Agent> = [&left[..], &[3]].concat().iter().map(|at| &agents[*at]).collect();
    let acknowledged = write_while("during/", &through, |progress| {
        progress(50);
        assert_eq!(run(&agents[leader], &["leave"]).trim(), "Graceful leave complete");
        progress(50);
    });
    assert!(cluster.agents[leader].end().success());
    cluster.wait_for_voters(&left);
    let found = list_keys(&cluster.agents[3], "during/");
    assert!(acknowledged.is_subset(&found), "{:?}", acknowledged.difference(&found));
    cluster.start();
    cluster.settled();
    cluster.wait_for_voters(&[0, 1, 2]);
    wait_for_local_keys(&cluster.agents[leader], "during/", &found);
}

/// The columns of `operator raft list-peers`, by node.
fn peers(agent: &Agent) -> Vec<Vec<String>> {
    let text = run(agent, &["operator", "raft", "list-peers"]);
    let mut lines = text.lines().map(|line| line.split_whitespace().map(str::to_owned).collect());
    let head: Vec<String> = lines.next().expect("a head");
    assert_eq!(
        head.join(" "),
        "Node ID Address State Voter RaftProtocol Commit Index Trails Leader By"
    );
    let mut rows: Vec<Vec<String>> = lines.collect();
    rows.sort();
    rows
}

#[test]
fn dead_servers_are_listed_until_somebody_removes_them() {
    let mut cluster = Cluster::with_stable_leader(3, 1);
    let (leader, dead) = (cluster.leader(), cluster.followers()[0]);
    cluster.wait_for_voters(&[0, 1, 2]);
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
    cluster.wait_for_voters(&left);
    cluster.start();
    cluster.settled();
    cluster.wait_for_voters(&[0, 1, 2]);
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
            cluster.set_retry_join(3);
        } else {
            cluster.set_retry_join(1);
        }
        cluster.start();
        cluster.settled();
        cluster.wait_for_voters(&[0, 1, 2]);
        cluster.agents.iter().for_each(|agent| wait_for_local_keys(agent, "alone/", &keys));
        // The other two have a quorum without the first server.
        cluster.kill(&[0]);
        write_with_retry(&cluster.agents[1], "after");
        let found = ask(&cluster.agents[2], "/v1/catalog/service/old").json();
        assert_eq!(found[0]["Node"], cluster.agents[0].name());
    }
}

#[test]
fn a_server_without_bootstrap_expect_waits_to_be_added_unless_it_has_data() {
    let mut cluster = Cluster::prepared(2, 0);
    cluster.set_retry_join(0);
    let [old, new] = &mut cluster.agents[..] else { panic!("two servers") };
    old.config["bootstrap_expect"] = json!(1);
    let keys = some_keys(old.start().ready(), "old/");
    old.stop(Signal::SIGTERM);
    for server in [&mut *old, &mut *new] {
        server.config["bootstrap_expect"] = json!(0);
        server.start();
    }
    wait_for("the single server is ready", || old.try_get("/v1/status/ready"));
    assert_eq!(wait_for("an answer", || new.try_get("/v1/status/leader")), "");
    wait_for("the flag", || new.log().contains("-bootstrap-expect=1").then_some(()));
    assert!(!old.log().contains("-bootstrap-expect=1"), "{}", old.log());
    run(new, &["join", &old.ip.to_string()]);
    wait_for_local_keys(new, "old/", &keys);
}

#[test]
fn a_join_list_keeps_a_sole_voter_unready_only_while_gossip_lists_another_server() {
    let mut cluster = Cluster::prepared(2, 0);
    let [single, other] = &mut cluster.agents[..] else { panic!("two servers") };
    single.config["bootstrap_expect"] = json!(1);
    single.start().ready().stop(Signal::SIGTERM);
    for server in [&mut *single, &mut *other] {
        server.config["bootstrap_expect"] = json!(0);
    }
    single.config["retry_join"] = json!([single.ip]);
    other.config["retry_join"] = json!([single.ip]);
    single.start();
    wait_for("the single server is ready", || single.try_get("/v1/status/ready"));
    run(other.start().ready(), &["leave"]);
    wait_for("the server that remains is not ready", || {
        let answer = single.send("GET", "/v1/status/ready", &json!(null));
        answer.text().contains("1 of 1 voters are healthy").then_some(())
    });
}

#[test]
fn a_data_directory_of_format_1_grows_into_three_servers() {
    let mut cluster = Cluster::prepared(3, 0);
    let first = &mut cluster.agents[0];
    let (dir, log) = (first.dir.path().join("data/server"), "log-00000000000000000001");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::copy(
        format!("{}/tests/data/format-1/server/{log}", env!("CARGO_MANIFEST_DIR")),
        dir.join(log),
    )
    .unwrap();
    first.config["bootstrap_expect"] = json!(1);
    cluster.start();
    cluster.wait_for_voters(&[0, 1, 2]);
    cluster.kill(&[0]);
    write_with_retry(&cluster.agents[1], "after");
    assert_eq!(ask(&cluster.agents[2], "/v1/kv/colour?raw").text(), "blue");
}

#[test]
fn autopilot_keeps_bootstrap_expect_voters() {
    let mut cluster = Cluster::with_stable_leader(5, 0);
    let (leader, dead) = (cluster.leader(), cluster.followers()[0]);
    cluster.kill(&[dead]);
    wait_for("it is known to be dead", || {
        cluster.agents[leader].get("/v1/health/state/critical")[0].as_object().map(drop)
    });
    some_keys(&cluster.agents[leader], "meanwhile/");
    assert_eq!(peers(&cluster.agents[leader]).len(), 5);
}

#[test]
fn servers_that_have_all_left_restart_with_their_data() {
    let mut cluster = Cluster::new(3, 0);
    let keys = some_keys(&cluster.agents[0], "before/");
    for agent in &mut cluster.agents {
        run(agent, &["leave"]);
        assert!(agent.end().success());
    }
    cluster.start();
    cluster.wait_for_voters(&[0, 1, 2]);
    assert_eq!(list_keys(&cluster.agents[0], "before/"), keys);
}

#[test]
fn a_server_that_ran_out_of_descriptors_heals_by_itself() {
    let mut cluster = Cluster::prepared(3, 0);
    let short = &mut cluster.agents[0];
    short.prefix = ["sh", "-c", "ulimit -n 100; exec \"$@\"", "sh"].map(str::to_owned).to_vec();
    cluster.start();
    cluster.settled();
    let short = &cluster.agents[0];
    let call = |port| {
        let timeout = std::time::Duration::from_millis(20);
        std::net::TcpStream::connect_timeout(&(short.ip, port).into(), timeout).ok()
    };
    let crowd: Vec<_> = [8300, 8500].into_iter().cycle().take(500).filter_map(call).collect();
    super::logs(short, &["too many open files"]);
    let keys = some_keys(&cluster.agents[1], "during/");
    drop(crowd);
    wait_for_local_keys(short, "during/", &keys);
    write_with_retry(short, "after");
}
