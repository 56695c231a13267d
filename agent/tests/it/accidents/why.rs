//! `serf why` names the cause of a staged failure.

use nix::sys::signal::Signal;
use serde_json::Value;
use uwasa_testkit::process::Process;
use uwasa_testkit::program::Program;
use uwasa_testkit::wait::wait_for;

use super::hosts::{Lan, Machine, on_own_network};
use crate::world::{KEY, KEY_2, Kind, Wire, World};

/// Three machines with an agent each; the third is `victim`.
fn staged(cause: &'static str, plant: impl FnOnce(&Machine<'_>, &mut Process) + Send) {
    on_own_network(move |lan: &Lan| {
        let names = ["observer", "bystander", "victim"];
        let machines = [0, 1, 2].map(|it| lan.host(names[it], &format!("10.7.0.{}/24", it + 1)));
        let mut agents = [0, 1, 2].map(|it| {
            let (node, bind) = (format!("-node={}", names[it]), format!("-bind=10.7.0.{}", it + 1));
            let rest =
                [&node, &bind, "-retry-join=10.7.0.1", "-retry-interval=1s", "-encrypt", KEY];
            machines[it].agent(Kind::Ours, &rest)
        });
        for agent in &agents {
            agent.wait_for_stdout_times("serf: EventMemberJoin", 3);
        }
        plant(&machines[2], &mut agents[2]);
        let why = |format| machines[0].serf(&["why", format, "victim"]).well();
        wait_for(cause, || {
            let found: Value = serde_json::from_str(&why("-format=json")).expect("JSON");
            let is_settled = found["view"] == if cause == "udp_lost" { "alive" } else { "failed" };
            if is_settled && found["cause"] == cause { Ok(()) } else { Err(found) }
        });
        let text = why("-format=text");
        let verdict = if cause == "udp_lost" { "firewalls pass UDP" } else { "Likely cause" };
        assert!(text.contains("observer’s view of victim") && text.contains(verdict), "{text}");
    });
}

#[test]
fn a_cut_link() {
    staged("unreachable", |victim, _| drop(victim.does("ip link set eth0 down")));
}

#[test]
fn a_paused_process() {
    staged("process_paused", |_, agent| agent.signal(Signal::SIGSTOP));
}

#[test]
fn a_killed_process() {
    staged("process_down", |_, agent| agent.kill());
}

#[test]
fn lost_udp() {
    let Some(nft) = Program::Nft.or_skip() else { return };
    staged("udp_lost", |victim, _| {
        victim.does_with(
            &[nft],
            "nft add table ip t; nft add chain ip t c '{ type filter hook input priority 0; }'
             nft add rule ip t c udp dport 7946 drop",
        );
    });
}

#[test]
fn a_wrong_key() {
    staged("wrong_key", |victim, agent| {
        agent.kill();
        *agent = victim.agent(Kind::Ours, &["-node=victim", "-bind=10.7.0.3", "-encrypt", KEY_2]);
    });
}

#[test]
fn a_name_that_is_unknown_or_missing_is_an_error() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Kind::Ours, "alone").start();
    assert!(agent.does(&["why", "alone"]).contains("has no evidence against it"));
    for (words, part) in
        [(&["why", "nobody"][..], "never heard of \"nobody\""), (&["why"], "One node name")]
    {
        let said = agent.told(words);
        assert!(
            said.code == Some(1) && format!("{}{}", said.stdout, said.stderr).contains(part),
            "{said:?}"
        );
    }
}

#[test]
fn a_firewall_that_rejects() {
    let Some(nft) = Program::Nft.or_skip() else { return };
    staged("rejected", |victim, _| {
        victim.does_with(
            &[nft],
            "nft add table ip t; nft add chain ip t c '{ type filter hook input priority 0; }'
             nft add rule ip t c udp dport 7946 reject; nft add rule ip t c tcp dport 7946 reject",
        );
    });
}

#[test]
fn commands_name_the_members_and_paths_that_do_not_answer() {
    let Some(nft) = Program::Nft.or_skip() else { return };
    on_own_network(|lan| {
        let [asker, other] = [1, 2].map(|n| lan.host(&format!("h{n}"), &format!("10.7.0.{n}/24")));
        let config = lan.write("patient.json", r#"{"gossip": {"suspicion_mult": 1000}}"#);
        let config = format!("-config-file={}", config.display());
        let answers = "-event-handler=query=echo here";
        let first = asker.agent(Kind::Ours, &["-node=asker", &config, "-encrypt", KEY, answers]);
        let second =
            other.agent(Kind::Ours, &["-node=other", "-retry-join=10.7.0.1", "-encrypt", KEY]);
        first.wait_for_stdout_times("serf: EventMemberJoin", 2);
        other.does_with(
            &[nft],
            "nft add table ip t; nft add chain ip t c '{ type filter hook input priority 0; }'
             nft add rule ip t c udp dport 7946 udp length gt 1300 drop",
        );
        let said = asker.serf(&["reachability"]);
        assert!(
            said.code == Some(1)
                && said.stdout.contains("other: no ack to a datagram of 1400 bytes\n"),
            "{said:?}"
        );
        let query =
            |flags: &[&str]| asker.serf(&[&["query", "-missing"], flags, &["q"]].concat()).well();
        assert!(query(&[]).ends_with("Total Responses: 1\nNo response from 'other'\n"));
        second.signal(Signal::SIGSTOP);
        let found: Value =
            serde_json::from_str(&query(&["-format=json", "-node=other", "-timeout=500ms"]))
                .expect("JSON");
        assert_eq!(
            found["Missing"],
            serde_json::json!({"Acks": ["other"], "Responses": ["other"]})
        );
        let said = asker.serf(&["keys", "-list", "-missing"]);
        assert!(said.stdout.contains("No response from 'other'"), "{said:?}");
    });
}
