//! The handlers that write a file, with recorded members.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::handlers::bench::{Bench, Done, LB, Member, WEB1, WEB2};

/// A member whose name and tags are meant to become configuration.
const RUDE: Member<'_> = (
    "x 1.1.1.1\n    bind :80 \"$(id)\"",
    "10.0.0.66",
    "alive",
    &[("port", "1 ; }"), ("role", "web"), ("role\": \"db", "\", \"")],
);

const HAPROXY: [&str; 3] = [
    "HAPROXY_CONFIG=DIR/haproxy.cfg",
    "HAPROXY_CHECK=if grep bad DIR/haproxy.cfg; then exit 1; fi",
    "HAPROXY_RELOAD=echo reload >> DIR/reloads",
];
const BEFORE: &str = "backend web\n    option redispatch\n    # BEGIN serf web\n";
const AFTER: &str =
    "    # END serf web\n\nbackend web2\n    # BEGIN serf web2\n    # END serf web2\n\n";

fn haproxy() -> Vec<Bench> {
    let benches = Bench::both("haproxy", &HAPROXY);
    for bench in &benches {
        bench.write("haproxy.cfg", &format!("{BEFORE}{AFTER}"));
    }
    benches
}

#[test]
fn haproxy_gets_the_living_members_of_a_role() {
    for bench in haproxy() {
        let follows = |members: &[Member<'_>], servers: &str, reloads: usize| {
            bench.members(members);
            bench.run().well();
            assert_eq!(bench.read("haproxy.cfg"), format!("{BEFORE}{servers}{AFTER}"));
            assert_eq!(bench.read("reloads").lines().count(), reloads);
            assert_eq!(bench.files(), ["haproxy.cfg", "reloads"]);
        };
        let web1 = "        server web1 10.0.0.11:80\n";
        let web2 = "        server web2 [fd00::2]:8080\n";
        follows(&[LB, WEB1, WEB2], &format!("{web1}{web2}"), 1);
        let inode = || fs::metadata(bench.path("haproxy.cfg")).expect("a file").ino();
        let before = inode();
        follows(&[LB, WEB1, WEB2], &format!("{web1}{web2}"), 1);
        assert_eq!(inode(), before);
        let [mut failed, mut left] = [WEB1, WEB1];
        (failed.2, left.2) = ("failed", "left");
        follows(&[LB, failed, WEB2], web2, 2);
        follows(&[LB, left, WEB2], web2, 2);
        follows(&[LB, WEB1], web1, 3);
        // Two names for one server, one of which is no word.
        let rude = "        server 10.0.0.66:80 10.0.0.66:80\n";
        follows(&[RUDE, LB, WEB1, ("web1b", WEB1.1, "alive", WEB1.3)], &format!("{rude}{web1}"), 4);
    }
}

#[test]
fn the_last_servers_stay() {
    for bench in haproxy() {
        bench.members(&[LB, WEB1]);
        bench.run().well();
        let config = bench.read("haproxy.cfg");
        // An agent that has just started knows nobody yet.
        bench.members(&[WEB2]);
        bench.run().declines("the agent knows nobody but itself: ");
        bench.members(&[LB, ("web1", "10.0.0.11", "failed", &[("role", "web")])]);
        bench.run().declines("no member with role=web is alive: ");
        bench.write("serf", "#!/bin/sh\necho Error connecting; exit 1\n");
        bench.run().fails("the agent does not tell its members: Error connecting\n");
        assert_eq!(bench.read("haproxy.cfg"), config);
        assert_eq!(bench.files(), ["haproxy.cfg", "reloads"]);
    }
}

#[test]
fn what_haproxy_refuses_is_taken_back() {
    for bench in haproxy() {
        let config = bench.read("haproxy.cfg");
        bench.members(&[LB, ("bad", "10.0.0.11", "alive", &[("role", "web")])]);
        bench
            .run()
            .fails("haproxy.cfg is as before; with its change:         server bad 10.0.0.11:80\n");
        assert_eq!(bench.read("haproxy.cfg"), config);
        assert_eq!(bench.files(), ["haproxy.cfg"]);
        bench.run_with("HAPROXY_ROLE", "we\"b").fails("a role may have letters, ");
        bench.run_with("HAPROXY_ROLE", "db").declines("no member with role=db is alive: ");
        bench.write("haproxy.cfg", &config.replace("# END serf web\n", "# END serf wep\n"));
        bench.run().fails("needs the lines '# BEGIN serf web' and '# END serf web', once each\n");
        assert_eq!(bench.files(), ["haproxy.cfg"]);
        bench
            .run_with("HAPROXY_CONFIG", "/nowhere/haproxy.cfg")
            .fails("there is no folder for /nowhere/");
    }
}

#[test]
fn a_reload_that_failed_or_never_came_is_made_up_for() {
    for bench in haproxy() {
        bench.members(&[LB, WEB1]);
        bench
            .run_with("HAPROXY_RELOAD", "exit 1")
            .fails("this failed, and is tried again at the next run: exit 1\n");
        assert!(bench.read("haproxy.cfg").contains("server web1"));
        bench.run().well();
        assert_eq!(bench.read("reloads"), "reload\n");
        // A run that is killed while it reloads.
        bench.members(&[LB, WEB2]);
        let done = bench.run_with("HAPROXY_RELOAD", "kill -KILL $PPID");
        assert_eq!(done.code, None, "{done:?}");
        bench.run().well();
        assert_eq!(bench.read("reloads"), "reload\nreload\n");
        assert_eq!(bench.files(), ["haproxy.cfg", "reloads"]);
    }
}

#[test]
fn a_failed_reload_asks_for_a_repeat_that_needs_no_live_backend() {
    for bench in haproxy() {
        bench.members(&[LB, WEB1]);
        let mut command = bench.command();
        command.env("HAPROXY_RELOAD", "false").env("UWASA_REPEAT", bench.path("repeat"));
        Done::from(command.output().expect("it runs")).fails("this failed");
        assert!(bench.path("repeat").exists());
        bench.members(&[LB, (WEB1.0, WEB1.1, "failed", WEB1.3)]);
        bench.run().declines("no member with role=web is alive: ");
        assert_eq!(bench.read("reloads"), "reload\n");
    }
}

#[test]
fn a_stale_backup_does_not_undo_edits() {
    for bench in haproxy() {
        bench.members(&[LB, WEB1]);
        bench.run_with("HAPROXY_RELOAD", "false").fails("this failed");
        let edited = bench.read("haproxy.cfg") + "backend bad\n";
        bench.write("haproxy.cfg", &edited);
        bench.run().fails("is as before");
        assert_eq!(bench.read("haproxy.cfg"), edited);
        bench.write("haproxy.cfg", &edited.replace("bad", "good"));
        bench.run().well();
        assert_eq!(bench.read("reloads"), "reload\n");
    }
}

#[test]
fn events_at_once_wait_for_each_other() {
    for bench in haproxy() {
        bench.members(&[LB, WEB1, WEB2]);
        let start = || {
            bench.command().stderr(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs")
        };
        let running: Vec<_> = (0..8).map(|_| start()).collect();
        for child in running {
            Done::from(child.wait_with_output().expect("its end")).well();
        }
        assert_eq!(bench.read("reloads"), "reload\n");
        assert_eq!(bench.read("haproxy.cfg").matches("server web").count(), 2);
    }
}

#[test]
fn nginx_gets_an_upstream() {
    let settings = [
        "NGINX_FILE=DIR/web.conf",
        "NGINX_CHECK=if grep bad DIR/web.conf; then exit 1; fi",
        "NGINX_RELOAD=echo reload >> DIR/reloads",
    ];
    for bench in Bench::both("nginx", &settings) {
        let upstream = |servers: &str| {
            format!(
                "# Made by a handler of the Serf agent, which replaces it.\nupstream web {{\n{servers}}}\n"
            )
        };
        bench.members(&[LB, LB]);
        bench.run().well();
        assert_eq!(bench.read("web.conf"), upstream("    server 127.0.0.1:80 down;\n"));
        bench.members(&[RUDE, LB, WEB1, WEB2]);
        bench.run().well();
        let servers =
            "    server 10.0.0.66:80;\n    server 10.0.0.11:80;\n    server [fd00::2]:8080;\n";
        assert_eq!(bench.read("web.conf"), upstream(servers));
        bench.members(&[LB, LB]);
        bench.run().declines("no member with role=web is alive: ");
        assert_eq!(bench.read("web.conf"), upstream(servers));
        assert_eq!(bench.read("reloads"), "reload\nreload\n");
        assert_eq!(bench.files(), ["reloads", "web.conf"]);
    }
}

#[test]
fn a_carriage_return_hides_no_name_of_the_hosts_file() {
    for bench in Bench::both("hosts", &["HOSTS_FILE=DIR/hosts"]) {
        bench.write("hosts", "10.1.1.1 web1\r\n");
        bench.members(&[LB, WEB1]);
        assert_eq!(bench.run().code, Some(0));
        assert!(!bench.read("hosts").contains(WEB1.1));
    }
}

#[test]
fn two_new_upstreams_that_need_each_other_both_get_written() {
    let settings = ["NGINX_CHECK=test -s DIR/one -a -s DIR/two", "NGINX_RELOAD=:"];
    for bench in Bench::both("nginx", &settings) {
        bench.members(&[LB, WEB1]);
        let run = |file| bench.run_with("NGINX_FILE", &bench.path(file).to_string_lossy());
        run("one").fails("with it and without it");
        run("two").well();
        run("one").well();
    }
}

#[test]
fn hosts_have_the_names_that_nobody_else_has() {
    const OWN: &str = "127.0.0.1 localhost\n127.0.1.1 lb # web1\n";
    for bench in Bench::both("hosts", &["HOSTS_FILE=DIR/hosts"]) {
        // The last line is not complete.
        bench.write("hosts", OWN.trim_end());
        let failed = ("Web1", "10.0.0.11", "failed", &[][..]);
        let left = ("web3", "10.0.0.13", "left", &[][..]);
        let thief = ("localhost", "10.0.0.66", "alive", &[][..]);
        let other = ("db1.example.com", "10.0.0.21", "alive", &[][..]);
        bench.members(&[LB, failed, WEB2, left, thief, other]);
        bench.run().declines("left out: db1.example.com\n");
        let block = |lines: &str| format!("{OWN}# BEGIN serf hosts\n{lines}# END serf hosts\n");
        assert_eq!(bench.read("hosts"), block("10.0.0.11 web1\nfd00::2 web2\n"));

        // What follows the block stays too.
        bench.write("hosts", &(block("") + "::1 web2\n"));
        let done = bench.run_with("HOSTS_DOMAIN", "example.com");
        assert_eq!(done.well(), "");
        let lines = "10.0.0.1 lb.example.com\n10.0.0.11 web1.example.com web1\nfd00::2 web2.example.com\n\
                     10.0.0.66 localhost.example.com\n10.0.0.21 db1.example.com db1\n";
        assert_eq!(bench.read("hosts"), block(lines) + "::1 web2\n");

        bench.members(&[LB, RUDE]);
        bench.run().declines("left out: x 1.1.1.1\\n ");
        assert_eq!(bench.read("hosts"), block("") + "::1 web2\n");
        bench.run_with("HOSTS_DOMAIN", "a b").fails("HOSTS_DOMAIN is no domain: a b\n");
        bench.write("hosts", "# BEGIN serf hosts\n");
        bench.run().fails("needs the lines");
        assert_eq!(bench.files(), ["hosts"]);
    }
}

#[test]
fn prometheus_gets_all_who_have_not_left() {
    for bench in Bench::both("prometheus", &["PROMETHEUS_FILE=DIR/serf.json"]) {
        let failed = ("web1", "10.0.0.11", "failed", &[("role", "web")][..]);
        let left = ("web3", "10.0.0.13", "left", &[("role", "web")][..]);
        bench.members(&[LB, failed, WEB2, left, RUDE]);
        bench.run().well();
        let told = || serde_json::from_str::<Value>(&bench.read("serf.json")).expect("JSON");
        let target = |address: &str, labels: Value| json!({"targets": [address], "labels": labels});
        let lb = target("10.0.0.1:9100", json!({"member": "lb", "__meta_serf_tag_role": "lb"}));
        let web = [
            target("10.0.0.11:9100", json!({"member": "web1", "__meta_serf_tag_role": "web"})),
            target(
                "[fd00::2]:9100",
                json!({"member": "web2", "__meta_serf_tag_dc": "east", "__meta_serf_tag_port": "8080",
                       "__meta_serf_tag_role": "web"}),
            ),
            target(
                "10.0.0.66:9100",
                json!({"member": RUDE.0, "__meta_serf_tag_port": "1 ; }", "__meta_serf_tag_role": "web",
                       "__meta_serf_tag_role______db": "\", \""}),
            ),
        ];
        let all: Vec<Value> = [lb].into_iter().chain(web.clone()).collect();
        assert_eq!(told(), Value::from(all));
        bench.run_with("PROMETHEUS_ROLE", "web").well();
        assert_eq!(told(), Value::from(web.to_vec()));
        bench.run_with("PROMETHEUS_ROLE", "no").well();
        assert_eq!(told(), json!([]));
        assert_eq!(bench.files(), ["serf.json"]);
    }
}
