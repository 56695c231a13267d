//! Regressions, each named after its cause.

use serde_json::json;
use uuid::Uuid;
use uwasa_core::time::MILLISECOND;

use super::{CACHED, READER, WEB, answer, cluster, get, register, send, watch};
use crate::agent::net::{CLIENT, PRIMARY, ROOT, SECONDARY};
use crate::agent::outcome;
use crate::agent::requests::views::VIEWS_MAX;
use crate::api::QueryMeta;
use crate::rpc::{BackupCall, RpcRequest};
use crate::store::Snapshot;
use crate::store::restore::Step;

/// Leaves a view that has contents and no fetch.
const OPENS: &str = "health/service/web?index=1";

#[test]
fn a_reader_that_arrives_during_the_first_snapshot_has_a_timer() {
    let mut net = cluster(1);
    // The client learns the rules of the token, so that the next fetch is the snapshot.
    get(&mut net, CLIENT, ROOT, "catalog/nodes?index=1");
    let path = format!("{WEB}index={}", get(&mut net, PRIMARY, ROOT, WEB).header("X-Consul-Index"));
    send(&mut net, CLIENT, ROOT, &path, "");
    let late = send(&mut net, CLIENT, ROOT, &format!("{path}&wait=5s"), "");
    net.pass(4);
    assert!(net.done.is_empty());
    net.pass(2);
    assert!(net.done.contains_key(&(CLIENT, late)));
}

#[test]
fn a_long_fetch_does_not_use_up_the_hold_time_of_its_readers() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, OPENS);
    let early = watch(&mut net, CLIENT, ROOT, WEB);
    net.pass(30);
    net.isolate(PRIMARY);
    // It replaces the fetch.
    send(&mut net, CLIENT, ROOT, WEB, "");
    net.pass(1);
    assert!(net.done.is_empty());
    net.isolated.clear();
    register(&mut net, 1, "passing");
    assert_eq!(answer(&mut net, CLIENT, early).nodes().len(), 2);
}

#[test]
fn a_restore_wakes_a_reader_with_the_index_of_another_cluster() {
    let mut net = cluster(1);
    let (backup, id) = (Snapshot::of(&net.agent(PRIMARY).view().store).encode(), Uuid::max());
    let reader = send(&mut net, CLIENT, ROOT, "health/service/web?index=1000000000000", "");
    net.pass(1);
    assert!(net.done.is_empty());
    for step in [Step::Begin(id), Step::Chunk(id, 0, backup.into()), Step::Commit(id, 1)] {
        outcome(net.submit(PRIMARY, ROOT, RpcRequest::Backup(BackupCall::Restore(step, 1))))
            .unwrap();
    }
    assert_eq!(answer(&mut net, CLIENT, reader).nodes(), ["h0"]);
}

#[test]
fn a_pong_from_before_the_fetch_does_not_lower_the_age() {
    let mut net = cluster(1);
    // Another view keeps the pings going.
    get(&mut net, CLIENT, ROOT, "catalog/nodes?cached");
    let path =
        format!("{WEB}index={}", get(&mut net, CLIENT, ROOT, OPENS).header("X-Consul-Index"));
    register(&mut net, 1, "passing");
    net.pass(20);
    net.now = net.now.plus_nanos(MILLISECOND);
    send(&mut net, CLIENT, ROOT, &path, "");
    let now = net.now;
    assert_eq!(
        net.agent(CLIENT).view_states().map(|it| it.0.age(now) / MILLISECOND).max(),
        Some(20_001)
    );
}

#[test]
fn max_age_does_not_admit_a_view_that_is_no_longer_followed() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    net.pass(40);
    register(&mut net, 1, "passing");
    let id = send(&mut net, CLIENT, ROOT, CACHED, "max-age=600");
    assert_eq!(answer(&mut net, CLIENT, id).nodes().len(), 2);
}

#[test]
fn a_change_that_raises_no_index_reaches_a_followed_view() {
    let mut net = cluster(0);
    register(&mut net, 0, "critical");
    let passing = "health/service/web?cached&passing";
    assert!(get(&mut net, CLIENT, ROOT, passing).nodes().is_empty());
    net.pass(1);
    let check = json!({"CheckID": "c", "Name": "c", "ServiceID": "db", "Status": "critical"});
    let moved = json!({"Node": "h0", "Address": "192.0.2.99", "Service": {"Service": "db"}, "Check": check});
    net.ok(PRIMARY, ROOT, "catalog/register", &moved);
    net.pass(1);
    assert_eq!(get(&mut net, CLIENT, ROOT, passing).nodes(), ["h0"]);
}

#[test]
fn a_view_from_a_server_without_a_leader_is_confirmed_when_there_is_one() {
    let (mut net, path) = (cluster(1), "health/service/web?cached&stale");
    get(&mut net, CLIENT, ROOT, path);
    net.agent(CLIENT).requests().with_views(|views, cx| {
        let (key, view) = views.all.iter_mut().next().unwrap();
        view.rows.as_mut().unwrap().meta = QueryMeta { has_leader: false, last_contact: 60_000 };
        let key = key.clone();
        views.cancel_fetch(&key, cx);
        views.unsettled.insert(key);
    });
    net.agent(CLIENT).settle();
    net.pass(2);
    let hit = get(&mut net, CLIENT, ROOT, path);
    assert_eq!(
        (hit.header("X-Consul-Knownleader"), hit.header("X-Consul-Lastcontact")),
        ("true", "0")
    );
}

#[test]
fn a_read_that_has_never_succeeded_is_not_followed() {
    let mut net = cluster(0);
    assert_eq!(get(&mut net, CLIENT, ROOT, "health/service/web?cached&dc=typo").0.status, 500);
    let fetches = net.agent(CLIENT).requests().views.fetches();
    net.pass(30);
    assert_eq!(net.agent(CLIENT).requests().views.fetches(), fetches);
}

#[test]
fn empty_extracts_displace_no_service() {
    let mut net = cluster(1);
    get(&mut net, CLIENT, ROOT, CACHED);
    net.pass(1);
    (0..VIEWS_MAX)
        .for_each(|n| _ = get(&mut net, CLIENT, ROOT, &format!("health/node/{n}?cached")));
    assert_eq!(get(&mut net, CLIENT, ROOT, CACHED).header("X-Cache"), "HIT");
}

#[test]
fn a_view_ages_while_its_delta_waits_although_the_server_answers_pings() {
    for (server, path) in [(PRIMARY, CACHED), (SECONDARY, "health/service/web?cached&dc=dc2")] {
        let mut net = cluster(0);
        let age_after = |net: &mut _, seconds| {
            crate::agent::net::Net::pass(net, seconds);
            get(net, CLIENT, ROOT, path).header("Age").parse::<u64>().ok()
        };
        assert_eq!(age_after(&mut net, 0), None);
        assert!(matches!(age_after(&mut net, 10), Some(0..=1)), "{path}");
        net.stalled = Some(server);
        net.ok(
            server,
            ROOT,
            "catalog/register",
            &json!({"Node": "h", "Address": "192.0.2.9", "Service": {"Service": "web"}}),
        );
        assert!(matches!(age_after(&mut net, 10), Some(10..=12)), "{path}");
    }
}

#[test]
fn rows_of_a_right_that_was_granted_for_a_while_go_with_it() {
    for (server, path) in [
        (PRIMARY, "health/state/any?cached"),
        (PRIMARY, "query/q/execute?cached"),
        (SECONDARY, "health/service/pay?cached&dc=dc2"),
    ] {
        let mut net = cluster(0);
        let token = net.token("p", READER);
        net.ok(PRIMARY, ROOT, "query", &json!({"Name": "q", "Service": {"Service": "pay"}}));
        let shows = |net: &mut _| {
            String::from_utf8_lossy(&get(net, CLIENT, &token, path).0.body).contains("secret")
        };
        assert!(!shows(&mut net));
        net.set_rules("p", &format!(r#"{READER} service "pay" {{ policy = "read" }}"#));
        net.pass(3);
        let check = json!({"Name": "secret", "ServiceID": "pay", "Status": "passing"});
        net.ok(server, ROOT, "catalog/register", &json!({"Node": "h", "Address": "192.0.2.9", "Service": {"Service": "pay"}, "Check": check}));
        net.pass(3);
        assert!(shows(&mut net), "{path}");
        net.set_rules("p", READER);
        net.pass(3);
        assert!(!shows(&mut net), "{path}");
    }
}

#[test]
fn a_restore_into_a_new_cluster_at_the_index_of_a_reader_fails_that_reader() {
    let mut net = cluster(40);
    let (backup, id) = (Snapshot::of(&net.agent(PRIMARY).view().store).encode(), Uuid::max());
    register(&mut net, 7, "critical");
    let index = |net: &mut _| get(net, PRIMARY, ROOT, WEB).header("X-Consul-Index").to_owned();
    let (known, reader) = (index(&mut net), watch(&mut net, CLIENT, ROOT, WEB));
    net.isolate(CLIENT);
    net.start(PRIMARY);
    for step in [Step::Begin(id), Step::Chunk(id, 0, backup.into()), Step::Commit(id, 1)] {
        outcome(net.submit(PRIMARY, ROOT, RpcRequest::Backup(BackupCall::Restore(step, 1))))
            .unwrap();
    }
    assert_eq!(index(&mut net), known);
    assert!(net.done.is_empty());
    net.isolated.clear();
    net.pass(3);
    assert!(net.done[&(CLIENT, reader)].is_err());
}
