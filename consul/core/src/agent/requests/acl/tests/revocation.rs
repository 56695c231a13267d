//! Replication and cached tokens.

use std::sync::Arc;

use serde_json::json;
use uuid::Uuid;

use super::WEB;
use crate::acl::{Object, Policy};
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, SECONDARY};
use crate::agent::outcome;
use crate::agent::requests::task::Purpose;
use crate::entry::AclChange;
use crate::rpc::{BackupCall, RpcRequest};
use crate::server::View;
use crate::store::Snapshot;
use crate::store::restore::Step;

fn register(net: &mut Net, at: u8, token: &str) -> u16 {
    net.put(at, token, "agent/service/register", &json!({"Name": "web"})).0
}

fn write_keys(net: &mut Net, count: usize) {
    (0..count).for_each(|n| _ = net.ok(PRIMARY, ROOT, "kv/a", &json!(n)));
}

fn copied(net: &mut Net) -> Policy {
    net.agent(SECONDARY).view().store.acls().policies.named("app").unwrap().object.clone()
}

#[test]
fn replication_does_not_go_on_from_an_index_of_a_lost_history() {
    // The rebuilt primary stays below that index, or passes it.
    for writes in [0, 60] {
        let mut net = Net::new();
        net.token("app", "");
        let backup = Snapshot::of(&net.agent(PRIMARY).view().store).encode();
        write_keys(&mut net, 30);
        net.set_rules("app", WEB);
        net.pass(2);
        assert_eq!(copied(&mut net).rules, WEB);
        net.isolate(PRIMARY);
        net.start(PRIMARY);
        let id = Uuid::max();
        for step in [Step::Begin(id), Step::Chunk(id, 0, backup.into()), Step::Commit(id, 1)] {
            outcome(net.submit(PRIMARY, ROOT, RpcRequest::Backup(BackupCall::Restore(step, 1))))
                .unwrap();
        }
        write_keys(&mut net, writes);
        net.isolated.clear();
        net.pass(4);
        assert_eq!(copied(&mut net).rules, "");
    }
}

#[test]
fn replication_repairs_a_difference_that_no_index_shows() {
    let mut net = Net::new();
    net.token("app", "");
    net.pass(2);
    let wider = Object::Policy(Policy { rules: WEB.into(), ..copied(&mut net) });
    net.agent(SECONDARY)
        .requests()
        .propose_own(Purpose::AclDuty, AclChange::Replace(Vec::new(), vec![wider]));
    net.pass(1);
    assert_eq!(copied(&mut net).rules, WEB);
    net.pass(70);
    assert_eq!(copied(&mut net).rules, "");
}

#[test]
fn an_outage_extends_only_the_rights_that_were_not_revoked() {
    for (at, misses_the_change) in
        [(CLIENT, false), (CLIENT, true), (SECONDARY, false), (SECONDARY, true)]
    {
        let mut net = Net::new();
        let tokens = ["app", "other"].map(|name| net.token(name, WEB));
        net.pass(1);
        assert_eq!(tokens.each_ref().map(|it| register(&mut net, at, it)), [200, 200]);
        net.pass(5);
        if misses_the_change {
            net.isolate(at);
        }
        net.set_rules("app", "");
        net.isolated.clear();
        net.pass(5);
        net.isolate(PRIMARY);
        net.pass(40);
        assert_eq!(
            tokens.each_ref().map(|it| register(&mut net, at, it)),
            [403, 200],
            "{at} {misses_the_change}"
        );
    }
}

#[test]
fn a_server_that_has_missed_a_revocation_does_not_undo_it_at_a_client() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    let store = Arc::clone(&net.agent(PRIMARY).view().store);
    assert_eq!(register(&mut net, CLIENT, &token), 200);
    net.set_rules("app", "");
    net.pass(40);
    // From now on it is a follower with the old state, and without a leader.
    net.agent(PRIMARY).take_server();
    net.agent(PRIMARY).shared().view = Arc::new(View { store, ..View::default() });
    assert_eq!(register(&mut net, CLIENT, &token), 403);
}

#[test]
fn an_expired_local_token_is_not_looked_up_as_the_anonymous_one() {
    let mut net = Net::new();
    Arc::make_mut(&mut net.agent(SECONDARY).shared().gate).settings.replicates_tokens = true;
    let links = json!({"ServiceIdentities": [{"ServiceName": "web"}]});
    net.ok(PRIMARY, ROOT, "acl/token/00000000-0000-0000-0000-000000000002", &links);
    let token =
        net.ok(SECONDARY, ROOT, "acl/token", &json!({"Local": true, "ExpirationTTL": "1m"}));
    net.pass(60);
    assert_eq!(register(&mut net, SECONDARY, token["SecretID"].as_str().unwrap()), 403);
}
