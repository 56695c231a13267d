//! What is recorded of servers, and the file that it is kept in.

use std::path::Path;
use std::sync::LazyLock;

use uwasa_sim_engine::results::history::{Document, LIMIT, leaders};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::metrics::servers::{Act, Ballot, End, Role, ServerHistory, State};
use uwasa_sim_report::why::leaders::WhyLeader;
use uwasa_sim_scenario::Spec;

use crate::harness::{record, run};

const SECOND: u64 = 1_000_000;

const CRASH: &str = r#"
nodes = 5
servers = 3
duration = "14s"
work = [
  { at = "0s", put = ["a", "b"], clients = 3, every = "100ms" },
  { at = "0s", swap = "a", clients = 2, every = "100ms" },
  { at = "0s", read = "a", every = "100ms" },
  { at = "0s", lock = "only one", clients = 2 },
]
"#;

fn scenario(text: &str) -> Spec {
    let text = format!("title = \"t\"\n{text}");
    Spec::parse(&text, Path::new("t.toml"), &[]).unwrap_or_else(|errors| panic!("{errors}"))
}

fn recorded(scenario: &Spec, limit: usize) -> (Document, Option<ServerHistory>) {
    let SeedResult { history, writes, .. } = record(scenario, 1, limit);
    (history.expect("a history was asked for"), writes.and_then(|it| it.history))
}

/// The scenario in which whoever leads after five seconds is switched off.
fn leader_dies() -> (u32, Document, ServerHistory) {
    static RUN: LazyLock<(u32, Document, ServerHistory)> = LazyLock::new(|| {
        let crash = "[[fault]]\nat = \"5s\"\ncrash = \"leader\"\n";
        let (document, servers) = recorded(&scenario(&format!("{CRASH}{crash}")), LIMIT);
        let servers = servers.expect("it has servers");
        let led = leaders::of(&servers, document.duration, None).iter().find_map(|it| it.leader);
        (led.expect("somebody leads").0, document, servers)
    });
    RUN.clone()
}

#[test]
fn recording_does_not_change_the_run() {
    let scenario = scenario(&CRASH.replace("14s", "4s"));
    let alone = run(&scenario, 1);
    assert_eq!(recorded(&scenario, LIMIT).0.trace_hash, format!("{:016x}", alone.trace_hash));
}

#[test]
fn roles_logs_and_elections_tell_how_a_leader_was_replaced() {
    let (leader, document, servers) = leader_dies();
    for server in 0..3 {
        let mut roles: Vec<_> = servers.roles.iter().filter(|it| it.server == server).collect();
        roles.sort_by_key(|role| role.from);
        let mut until = 0;
        for role in roles {
            assert_eq!(role.from, until, "a server is always something");
            until = role.until;
        }
        assert_eq!(until, document.duration);
        let logs: Vec<_> = servers.logs.iter().filter(|it| it.0 == server).collect();
        assert!(logs.windows(2).all(|pair| pair[0].1 <= pair[1].1 && pair[0].3 <= pair[1].3));
        assert!(logs.iter().all(|(_, _, last, agreed)| last >= agreed));
        assert!(logs.len() > 30 && logs.len() < 250, "{}", logs.len());
    }
    let down = |it: &&Role| it.state == State::Down;
    let gone: Vec<_> = servers.roles.iter().filter(down).map(|it| (it.server, it.from)).collect();
    assert_eq!(gone, [(leader, 5 * SECOND)]);
    let leads = leaders::of(&servers, document.duration, None);
    let lost = leads.iter().position(|it| it.at == 5 * SECOND).expect("the loss is told");
    assert_eq!(leads[lost].leader, None);
    let (next, term) = leads[lost + 1].leader.expect("another one leads");
    assert_ne!(next, leader);
    let won = servers.elections.iter().find(|it| it.server == next && it.term == term && !it.trial);
    let won = won.expect("it was elected");
    assert!(won.ballots.contains(&(leader, Ballot::Down)), "{won:?}");
    assert!(won.ballots.iter().any(|(_, ballot)| *ballot == Ballot::Granted), "{won:?}");
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_hanging_disk_is_marked_and_named_where_an_election_waits_for_it() {
    let leader = leader_dies().0 + 1;
    let hangs = |ends: &str| {
        let crash = format!("[[fault]]\nat = \"5s\"\ncrash = [\"host{leader}\"]\n");
        let hang = format!("[[fault]]\nat = \"4s\"\n{ends}hang_disk = [\"host1..host3\"]\n");
        let (document, servers) = recorded(&scenario(&format!("{CRASH}{crash}{hang}")), LIMIT);
        let told = WhyLeader::new(&document, &servers.expect("it has servers")).text(None, None);
        (document.happenings, told)
    };
    let (happenings, told) = hangs("for = \"6s\"\n");
    assert!(happenings.contains(&(4 * SECOND, "disks of 3 nodes hang".into())), "{happenings:?}");
    assert!(happenings.contains(&(10 * SECOND, "disks recover".into())), "{happenings:?}");
    assert!(told.contains("an fsync on"), "{told}");
    let (_, told) = hangs("");
    assert!(told.contains("hangs until the run ends"), "{told}");
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_leader_that_gives_way_for_its_disk_is_said_to() {
    let leader = leader_dies().0 + 1;
    let hang = format!("[[fault]]\nat = \"5s\"\nhang_disk = [\"host{leader}\"]\n");
    let (document, servers) = recorded(&scenario(&format!("{CRASH}{hang}")), LIMIT);
    let told = WhyLeader::new(&document, &servers.expect("it has servers")).text(None, None);
    assert!(
        told.contains(&format!("host{leader} steps down because its fsync has stalled")),
        "{told}"
    );
}

#[test]
fn operations_tell_who_did_what_and_what_came_of_it() {
    let (_, _, servers) = leader_dies();
    assert_eq!(servers.keys, ["a", "b", "only one"]);
    assert_eq!(servers.clients.len(), 8);
    let count = |act: Act, end: End| {
        servers.operations.iter().filter(|it| (it.act, it.end) == (act, end)).count()
    };
    for (act, end) in [
        (Act::Put, End::Done),
        (Act::Put, End::Silent),
        (Act::Swap, End::Done),
        (Act::Swap, End::Refused),
        (Act::Read, End::Done),
        (Act::Lock, End::Done),
    ] {
        assert!(count(act, end) > 0, "{act:?} {end:?}");
    }
    assert!(servers.operations.iter().all(|it| it.began <= it.ended));
    // Only a read that finds no key has no log index.
    let done = servers.operations.iter().filter(|it| it.end == End::Done && it.act != Act::Lock);
    for it in done {
        assert!(it.place > 0 || (it.act, it.value) == (Act::Read, 0), "{it:?}");
    }
    assert_eq!(servers.omitted, "");
}

#[test]
fn the_limit_holds_for_operations_too_and_is_said() {
    let (_, servers) = recorded(&scenario(CRASH), 1_200);
    let servers = servers.expect("it has servers");
    assert_eq!(servers.operations.len(), 200);
    assert!(servers.omitted.starts_with("Omitted: "), "{}", servers.omitted);
}

#[test]
fn a_file_with_servers_is_read_by_those_who_know_none() {
    let (_, document, servers) = leader_dies();
    let bytes = document.to_bytes_with(Some(&servers)).expect("bytes");
    assert_eq!(Document::from_bytes(&bytes).expect("a history"), document);
    let (again, found) = Document::read_with_servers(&bytes).expect("a history");
    assert_eq!((again, found), (document.clone(), Some(servers.clone())));
    let old = document.to_bytes().expect("bytes");
    assert_eq!(Document::read_with_servers(&old).expect("a history").1, None);
    let mut broken = servers;
    broken.count = 1;
    let bytes = document.to_bytes_with(Some(&broken)).expect("bytes");
    let error = Document::from_bytes(&bytes).expect_err("it names servers that are not there");
    assert!(error.to_string().contains("servers"), "{error}");
}

#[test]
fn a_run_without_servers_writes_nothing_about_them() {
    let (document, servers) = recorded(&scenario("nodes = 3\nduration = \"5s\"\n"), LIMIT);
    assert_eq!(servers, None);
    let bytes = document.to_bytes_with(None).expect("bytes");
    assert_eq!(bytes, document.to_bytes().expect("bytes"));
}
