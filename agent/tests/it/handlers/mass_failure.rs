//! The balancer handlers during a mass failure.

use std::net::TcpListener;
use std::process::Command;

use serde_json::{Map, Value, json};

use crate::handlers::bench::{Bench, Done, LB, Member, WEB1, WEB2};
use crate::world::Kind::Ours;

/// Records the members of a mass failure, and the addresses that accept no connection.
fn lose(bench: &Bench, members: &[Member<'_>], unreachable: &str) {
    let lost: Map<String, Value> =
        members.iter().map(|it| (it.0.to_owned(), format!("{}:7946", it.1).into())).collect();
    bench.write("info", &format!("{:#}", json!({"mass_failure": lost, "tags": {"old": "x"}})));
    bench.write("probe", unreachable);
}

fn with<'a>(status: &'a str, member: Member<'a>) -> Member<'a> {
    (member.0, member.1, status, member.3)
}

fn servers(bench: &Bench) -> Vec<String> {
    bench.run().well();
    let config = bench.read("config");
    config.lines().filter_map(|line| Some(line.trim().strip_prefix("server ")?.into())).collect()
}

/// Runs a handler through a mass failure; `web1` and `web2` are the lines of kept members, without `end`.
fn keeps_backends(bench: &Bench, [web1, web2]: [&str; 2], end: &str) {
    // Only HAProxy, whose lines have no `end`, gets backups.
    let backup = end.is_empty().then(|| format!("{web2} backup"));
    let [web1, web2] = [web1, web2].map(|line| format!("{line}{end}"));
    let old = ("old", "10.0.0.13", "failed", WEB1.3);
    bench.members(&[LB, old, with("failed", WEB1), with("failed", WEB2)]);
    lose(bench, &[WEB1, WEB2], "[fd00::2]:8080\n");
    assert_eq!(servers(bench), Vec::from_iter([web1.clone()].into_iter().chain(backup)));
    assert_eq!(bench.read("repeat"), "10");
    // Reaped members stay, and there are never only backups.
    bench.members(&[LB]);
    lose(bench, &[WEB1, WEB2], "10.0.0.11:80\n[fd00::2]:8080\n");
    assert_eq!(servers(bench), [&*web1, &*web2]);
    bench.members(&[LB, with("left", WEB1)]);
    lose(bench, &[WEB2], "[fd00::2]:8080\n");
    assert_eq!(servers(bench), [&*web2]);

    bench.members(&[LB, WEB1, with("failed", WEB2)]);
    bench.write("info", "{}");
    assert_eq!(servers(bench).len(), 1);
    assert_eq!(bench.read("repeat"), "");
}

#[test]
fn haproxy_keeps_backends_that_only_gossip_has_lost() {
    let settings = [
        "HAPROXY_CONFIG=DIR/config",
        "HAPROXY_CHECK=:",
        "HAPROXY_RELOAD=:",
        "UWASA_REPEAT=DIR/repeat",
    ];
    for bench in Bench::both("haproxy", &settings) {
        bench.write("config", "# BEGIN serf web\n# END serf web\n");
        keeps_backends(&bench, ["web1 10.0.0.11:80 check", "web2 [fd00::2]:8080 check"], "");
    }
}

#[test]
fn nginx_keeps_backends_that_only_gossip_has_lost() {
    let settings =
        ["NGINX_FILE=DIR/config", "NGINX_CHECK=:", "NGINX_RELOAD=:", "UWASA_REPEAT=DIR/repeat"];
    for bench in Bench::both("nginx", &settings) {
        keeps_backends(&bench, ["10.0.0.11:80", "[fd00::2]:8080"], ";");
    }
}

#[test]
fn a_lost_member_whose_gossip_address_is_reused_is_dropped() {
    let settings = ["NGINX_FILE=DIR/config", "NGINX_CHECK=:", "NGINX_RELOAD=:"];
    for bench in Bench::both("nginx", &settings) {
        let admin = ("admin", WEB1.1, "alive", LB.3);
        lose(&bench, &[WEB1, WEB2], "");
        bench.members(&[admin, LB, with("failed", WEB1), with("failed", WEB2)]);
        assert_eq!(servers(&bench), ["[fd00::2]:8080;"]);
        // With another port, `admin` is a second agent on the same host.
        bench.write("members.json", &bench.read("members.json").replacen(":7946", ":7947", 1));
        assert_eq!(servers(&bench), ["10.0.0.11:80;", "[fd00::2]:8080;"]);
        // Both lost members are reaped.
        bench.members(&[admin, LB]);
        assert_eq!(servers(&bench), ["[fd00::2]:8080;"]);
    }
}

#[test]
fn a_refused_gossip_port_retires_a_backend_only_while_another_host_accepts() {
    let settings =
        ["NGINX_FILE=DIR/config", "NGINX_CHECK=:", "NGINX_RELOAD=:", "SERF_SELF_NAME=lb"];
    for bench in Bench::both("nginx", &settings) {
        bench.members(&[LB, with("failed", WEB1), WEB2]);
        lose(&bench, &[WEB1], "");
        for (witness, kept) in [("refused", 2), ("accepted", 1)] {
            bench.write(
                "outcomes",
                &format!("10.0.0.11:7946\trefused\n[fd00::2]:7946\t{witness}\n"),
            );
            assert_eq!(servers(&bench).len(), kept);
        }
    }
}

#[test]
fn the_probe_prints_the_addresses_that_refuse() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let open = listener.local_addr().expect("an address").to_string();
    let outcomes = format!("{open}\taccepted\n");
    for (command, closed, expected) in
        [("probe", "127.0.0.1:0", "127.0.0.1:0\n"), ("outcomes", "none", &outcomes)]
    {
        let words = ["handlers", command, &open, closed, "nonsense"];
        let output = Command::new(Ours.program()).args(words).output().expect("it runs");
        assert_eq!(Done::from(output).well(), expected);
    }
}
