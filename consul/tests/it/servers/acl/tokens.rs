//! Which token a request uses, and what its revocation or an outage does.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread::scope;

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::super::datacenters::dig;
use super::super::logs;
use super::{NONE, ROOT, Token, cluster, ok};
use crate::support::agent::Agent;

const AGENT_READ: &str = r#"agent_prefix "" { policy = "read" } key_prefix "" { policy = "read" }"#;

#[test]
fn without_servers_an_unknown_token_is_refused_and_no_list_is_empty() {
    let mut cluster = cluster(1, 1, |config| {
        config["acl"]["tokens"]["agent_recovery"] = json!("recovery");
        config["acl"]["token_ttl"] = json!("0s");
        config["performance"]["rpc_hold_timeout"] = json!("1s");
    });
    let cached = Token::new(&cluster.agents[0], "p", AGENT_READ);
    ok(&cached.get(&cluster.agents[1], "/v1/agent/self"));
    assert_eq!(
        cluster.agents[0].send_as("recovery", "GET", "/v1/kv/a", &NONE).text(),
        "ACL not found"
    );
    cluster.kill(&[0]);
    let client = &cluster.agents[1];
    assert_eq!(
        client
            .send_as("made-up", "PUT", "/v1/agent/service/register", &json!({"Name": "x"}))
            .status,
        403
    );
    for target in ["/v1/agent/services", "/v1/agent/members", "/v1/health/service/consul"] {
        assert!(client.send_as("not-cached", "GET", target, &NONE).status >= 403, "{target}");
    }
    ok(&cached.get(client, "/v1/agent/self"));
    ok(&client.send_as("recovery", "PUT", "/v1/agent/token/default", &json!({"Token": "x"})));
}

#[test]
fn a_waiting_query_and_a_monitor_end_with_their_token() {
    let cluster = cluster(1, 1, |_| {});
    for agent in &cluster.agents {
        let token = Token::new(agent, agent.name(), AGENT_READ);
        agent.write("/v1/kv/a", "old");
        let index = token.get(agent, "/v1/kv/a").header("x-consul-index").unwrap().to_owned();
        let mut monitor = TcpStream::connect((agent.ip, 8500)).unwrap();
        monitor.set_read_timeout(Some(DEADLINE)).unwrap();
        write!(
            monitor,
            "GET /v1/agent/monitor?token={} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
            token.secret
        )
        .unwrap();
        let mut status = [0; 12];
        monitor.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
        let answer = scope(|scope| {
            let waiting =
                scope.spawn(|| token.get(agent, &format!("/v1/kv/a?index={index}&wait=30s")));
            // Whether or not the query has arrived by now, it must be refused.
            std::thread::sleep(std::time::Duration::from_millis(300));
            token.delete(agent);
            agent.write("/v1/kv/a", "new");
            waiting.join().unwrap()
        });
        assert_eq!((answer.status, answer.text().as_str()), (403, "ACL not found"));
        monitor.read_to_end(&mut Vec::new()).expect("the stream ends");
    }
}

#[test]
fn a_new_token_works_everywhere_at_once_and_its_deletion_is_pushed() {
    let cluster = cluster(3, 1, |config| config["acl"]["token_ttl"] = json!("1h"));
    let (leader, follower) =
        (&cluster.agents[cluster.leader()], &cluster.agents[cluster.followers()[0]]);
    ok(&leader.put("/v1/acl/policy", &json!({"Name": "p", "Rules": AGENT_READ})));
    for _ in 0..10 {
        // The follower gets the request and the tokens at the same moment.
        follower.signal(Signal::SIGSTOP);
        let tokens: Vec<_> =
            (0..10).map(|_| Token::of(leader, &json!({"Policies": [{"Name": "p"}]}))).collect();
        follower.signal(Signal::SIGCONT);
        for token in tokens.iter().rev() {
            for agent in [follower, &cluster.agents[3]] {
                // On a busy machine the leader may take longer than the second that the follower waits for it.
                let get = |path| {
                    wait_for("the leader answers in time", || {
                        Some(token.get(agent, path))
                            .filter(|it| !it.text().contains("cannot be checked"))
                    })
                };
                let absent = get("/v1/kv/absent?stale");
                assert_eq!(absent.status, 404, "{}", absent.text());
                ok(&get("/v1/agent/metrics"));
            }
        }
        tokens[0].delete(leader);
        for agent in &cluster.agents {
            wait_for("the token is gone", || {
                (tokens[0].get(agent, "/v1/agent/metrics").status == 403).then_some(())
            });
        }
    }
}

#[test]
fn a_service_syncs_with_its_own_token_and_is_removed_with_that_of_the_agent() {
    let cluster = cluster(1, 1, |_| {});
    let client = &cluster.agents[1];
    let token = Token::of(client, &json!({"ServiceIdentities": [{"ServiceName": "web"}]}));
    let register = |port: u16| {
        client.send_as(
            &token.secret,
            "PUT",
            "/v1/agent/service/register",
            &json!({"Name": "web", "Port": port}),
        )
    };
    ok(&register(80));
    client.synced();
    let refusal = client
        .send_as(&token.secret, "PUT", "/v1/agent/service/register", &json!({"Name": "db"}))
        .text();
    assert!(
        [&token.accessor, "'service:write'", "\"db\""].iter().all(|part| refusal.contains(part)),
        "{refusal}"
    );
    token.delete(client);
    ok(&client.put("/v1/agent/service/deregister/web", &NONE));
    wait_for("it leaves the catalog", || {
        (client.get("/v1/catalog/service/web") == json!([])).then_some(())
    });
}

#[test]
fn dns_has_its_own_token_and_filtering_is_explained() {
    let cluster = cluster(1, 1, |_| {});
    let services =
        Token::new(&cluster.agents[0], "services", r#"service_prefix "" { policy = "read" }"#);
    let dns =
        Token::of(&cluster.agents[0], &json!({"ServiceIdentities": [{"ServiceName": "dns"}]}));
    for agent in &cluster.agents {
        let filtered = services.get(agent, "/v1/health/service/consul");
        assert_eq!(
            (ok(&filtered), filtered.header("x-consul-results-filtered-by-acls")),
            (json!([]), Some("true"))
        );
        let lookup_with = |token: &str| {
            ok(&agent.put("/v1/agent/token/dns", &json!({"Token": token})));
            // The second answer may come from the cache.
            [(); 2].map(|()| dig(agent, "consul.service.consul", 1))
        };
        let found = format!("NOERROR {}", cluster.agents[0].ip);
        assert_eq!(lookup_with(&dns.secret), [&*found; 2]);
        assert_eq!(ok(&agent.send_as("", "GET", "/v1/catalog/nodes", &NONE)), json!([]));
        assert_eq!(lookup_with(""), ["NXDOMAIN"; 2]);
        assert_eq!(lookup_with("unknown"), ["SERVFAIL"; 2]);
    }
    logs(&cluster.agents[0], &["DNS answers are filtered"]);
}

#[test]
fn no_secret_shows_in_a_log_an_error_or_the_description_of_an_agent() {
    let cluster = cluster(1, 1, |config| {
        config["log_level"] = json!("trace");
        config["services"] = json!([{"name": "web", "token": "service-secret"}]);
        config["watches"] =
            json!([{"type": "key", "key": "a", "token": "watch-secret", "args": ["true"]}]);
    });
    let reader = Token::new(&cluster.agents[0], "reader", r#"acl = "read""#);
    let mut seen = String::new();
    for agent in &cluster.agents {
        let mut shown = ok(&reader.get(agent, &format!("/v1/acl/token/{}", reader.accessor)));
        assert_eq!(shown["SecretID"], "<hidden>");
        shown["Description"] = json!("written back");
        assert_eq!(
            ok(&agent.put(&format!("/v1/acl/token/{}", reader.accessor), &shown))["SecretID"],
            reader.secret
        );
        assert_eq!(
            agent.send_as("<hidden>", "GET", "/v1/acl/tokens", &NONE).text(),
            "ACL not found"
        );
        ok(&agent.put("/v1/agent/token/default", &json!({"Token": "default-secret"})));
        assert!(agent.send_as("", "GET", "/v1/kv/a", &NONE).text().contains("default token"));
        logs(agent, &["the watch of /v1/kv/a waits", "HTTP status 403"]);
        for target in [
            "agent/self",
            "agent/services",
            "agent/metrics",
            "acl/report",
            "acl/tokens",
            "kv/a?index=x&",
            "nothing",
        ] {
            for token in [ROOT, "wrong-secret", &reader.secret] {
                let mark = if target.ends_with('&') { "" } else { "?" };
                seen += &agent
                    .send_as("", "GET", &format!("/v1/{target}{mark}token={token}"), &NONE)
                    .text();
            }
        }
        seen += &agent.log();
    }
    assert!(!seen.contains("-secret") && !seen.contains(&reader.secret), "{seen}");
}

#[test]
fn the_write_token_keeps_working_beside_acls() {
    let cluster = cluster(1, 0, |config| {
        config["acl"]["default_policy"] = json!("allow");
        config["http_config"] = json!({"write_token": "shared"});
    });
    let put = |token, target| cluster.agents[0].send_as(token, "PUT", target, &json!({})).status;
    assert_eq!(
        ["", "anonymous", "unknown", "shared", ROOT].map(|token| put(token, "/v1/kv/a")),
        [403, 403, 403, 200, 200]
    );
    assert_eq!(put("shared", "/v1/acl/token"), 403);
}

/// A minute is the shortest lifetime of a token.
#[test]
#[ignore = "the shortest TTL is a minute; runs in `.ci/run slow-tests`"]
fn a_token_expires_also_in_caches() {
    let cluster = cluster(1, 1, |config| config["acl"]["token_ttl"] = json!("1h"));
    let token = Token::of(
        &cluster.agents[0],
        &json!({"ExpirationTTL": "1m", "Policies": [{"Name": "global-management"}]}),
    );
    let answers = || {
        let of = |agent| {
            (token.get(agent, "/v1/agent/metrics").status, dig(agent, "consul.service.consul", 1))
        };
        cluster.agents.iter().map(of).collect::<Vec<_>>()
    };
    for agent in &cluster.agents {
        ok(&agent.put("/v1/agent/token/dns", &json!({"Token": token.secret})));
    }
    assert_eq!(answers(), vec![(200, format!("NOERROR {}", cluster.agents[0].ip)); 2]);
    std::thread::sleep(std::time::Duration::from_secs(60));
    assert_eq!(answers(), vec![(403, "SERVFAIL".to_owned()); 2]);
}

#[test]
fn the_down_policy_decides_while_the_servers_are_away() {
    let mut cluster = cluster(1, 3, |config| {
        let policies =
            [("cli-1", "deny"), ("cli-2", "allow"), ("cli-3", "async-cache"), ("srv-1", "deny")];
        config["acl"]["down_policy"] =
            json!(policies.iter().find(|(name, _)| config["node_name"] == *name).unwrap().1);
        config["acl"]["token_ttl"] = json!("0s");
        config["performance"]["rpc_hold_timeout"] = json!("1s");
    });
    let statuses = |agents: &[Agent], token| {
        agents[1..]
            .iter()
            .map(|it| it.send_as(token, "GET", "/v1/agent/metrics", &NONE).status)
            .collect::<Vec<_>>()
    };
    assert_eq!(statuses(&cluster.agents, ROOT), [200; 3]);
    cluster.kill(&[0]);
    assert_eq!(statuses(&cluster.agents, ROOT), [403, 200, 200]);
    assert_eq!(statuses(&cluster.agents, "made-up"), [403, 200, 403]);
}

#[test]
fn listing_keys_needs_list_with_the_key_list_policy() {
    let cluster = cluster(1, 0, |config| config["acl"]["enable_key_list_policy"] = json!(true));
    let agent = &cluster.agents[0];
    let token = Token::new(
        agent,
        "p",
        r#"key_prefix "" { policy = "read" } key_prefix "a/" { policy = "list" }"#,
    );
    agent.write("/v1/kv/a/1", "");
    assert_eq!(
        ["/v1/kv/?keys", "/v1/kv/a/?keys", "/v1/kv/a/1"]
            .map(|target| token.get(agent, target).status),
        [403, 200, 200]
    );
    logs(agent, &["WARN", "ACLs are on without encrypt, verify_incoming, verify_server_hostname"]);
}
