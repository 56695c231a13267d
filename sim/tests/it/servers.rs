//! Scenarios with servers as users write them: writes go on when a leader is lost, answers have one order, and what is old is
//! found.

use std::path::Path;

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::{SeedResult, Writes};
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::{load, run, run_pool};

const SECOND: u64 = 1_000_000_000;
/// Those of the library that are about servers.
const SCENARIOS: [&str; 5] =
    ["three-servers", "five-servers-jepsen", "split-brain", "lock-holder-dies", "rolling-upgrade"];

fn scenario(text: &str) -> Spec {
    let text = format!("title = \"t\"\n{text}");
    Spec::parse(&text, Path::new("t.toml"), &[]).unwrap_or_else(|errors| panic!("{errors}"))
}

fn go(scenario: &Spec, seed: u64) -> (SeedResult, Writes) {
    let mut result = run_pool(scenario, seed);
    let writes = result.writes.take().expect("it has servers");
    (result, writes)
}

/// Name and first break of every invariant that is broken.
fn broken(result: &SeedResult) -> Vec<String> {
    let first = result.invariants.iter().filter_map(|it| Some((it.name, it.first.as_ref()?)));
    first.map(|(name, first)| format!("{name}: {}", first.text)).collect()
}

fn standing(result: &SeedResult, name: &str) -> Standing {
    let found = result.invariants.iter().find(|it| it.name == name);
    found.unwrap_or_else(|| panic!("{name} was not checked")).standing
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_library_with_servers_breaks_nothing_and_puts_everything_to_the_test() {
    for name in SCENARIOS {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/{name}.toml"));
        let scenario = load(&file, &[]).unwrap_or_else(|errors| panic!("{errors}"));
        let (result, writes) = go(&scenario, 1);
        assert_eq!(broken(&result), Vec::<String>::new(), "{name}");
        let missed = result.verdicts.iter().find(|verdict| !verdict.held);
        assert!(missed.is_none(), "{name}: {missed:?}");
        assert_eq!(standing(&result, "one_leader"), Standing::Pass, "{name}");
        if name == "five-servers-jepsen" {
            for invariant in ["one_leader", "acknowledged", "linearizable", "one_holder", "indexes"]
            {
                assert_eq!(standing(&result, invariant), Standing::Pass, "{invariant}");
            }
            assert!(writes.acknowledged > 1_000 && writes.reads > 1_000, "{writes:?}");
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_run_and_servers_leave_gossip_as_it_was() {
    let text = "nodes = 4\nduration = \"9s\"\n[[fault]]\nat = \"4s\"\ncrash = [\"host1\"]\n";
    let alone = run(&scenario(text), 1);
    let text = format!("servers = 3\n{text}[[work]]\nat = \"1s\"\nput = \"a\"\n");
    let servers = scenario(&text);
    let (first, again) = (go(&servers, 1), go(&servers, 1));
    assert_eq!(first.0.trace_hash, again.0.trace_hash);
    assert_eq!(first.1, again.1);
    assert_ne!(first.0.trace_hash, go(&servers, 2).0.trace_hash);
    assert_ne!(first.0.trace_hash, alone.trace_hash, "what servers do counts");
    assert_eq!(first.0.totals.datagrams_sent, alone.totals.datagrams_sent);
    assert_eq!(first.0.departures[0].delays, alone.departures[0].delays);
    assert!(alone.invariants.iter().all(|it| it.name != "one_leader"), "there is nobody to lead");
}

#[test]
fn without_a_majority_nobody_writes_and_the_expectation_says_so() {
    let scenario = scenario(
        "nodes = 4\nservers = 3\nduration = \"20s\"\n[[work]]\nat = \"0s\"\nput = \"a\"\nclients = 3\n\
         [[fault]]\nat = \"6s\"\ncrash = [\"host1..host2\"]\n[[expect]]\nwrites_again = { within = \"5s\" }\n",
    );
    for seed in 1..=campaign::size(1, 3) {
        let (result, writes) = go(&scenario, seed);
        assert_eq!(writes.again, [None], "seed {seed}");
        assert!(!result.verdicts[0].held);
        assert!(
            result.verdicts[0].measured.contains("writes did not resume"),
            "{:?}",
            result.verdicts
        );
        assert_eq!(broken(&result), Vec::<String>::new());
    }
}

/// Stale reads promise nothing. Whoever holds them to what the others promise finds that they are old.
#[test]
fn stale_reads_are_not_linearizable() {
    let every = campaign::size("50ms", "5ms");
    let text = |strict: bool| {
        format!(
            "nodes = 5\nservers = 3\nduration = \"12s\"\n\
             [[work]]\nat = \"1s\"\nput = \"a\"\nclients = 2\nevery = \"{every}\"\n\
             [[work]]\nat = \"1s\"\nread = \"a\"\nclients = 2\nevery = \"{every}\"\nmode = \"stale\"\nstrict = {strict}\n\
             [[fault]]\nat = \"5s\"\nfor = \"4s\"\npartition = [[\"host1\"], [\"host2..host3\"]]\n"
        )
    };
    let (result, _) = go(&scenario(&text(false)), 1);
    assert_eq!(broken(&result), Vec::<String>::new());
    let (result, _) = go(&scenario(&text(true)), 1);
    assert_eq!(standing(&result, "linearizable"), Standing::Fail);
    assert!(broken(&result)[0].contains("was read after write"), "{:?}", broken(&result));
}

#[test]
fn a_paused_a_slow_and_a_blocked_leader_are_each_replaced() {
    for fault in [
        "pause = [\"host1..host3\"]\ncycle = { on = \"3s\", off = \"6s\", each = true }",
        "slow = { nodes = [\"host1\"], per_input = \"800ms\" }",
        "block = [\"host1\"]",
    ] {
        let load = campaign::size("every = '300ms'", "clients = 3");
        let scenario = scenario(&format!(
            "nodes = 4\nservers = 3\nduration = \"30s\"\n[[work]]\nat = \"0s\"\nput = \"a\"\n{load}\n\
             [[fault]]\nat = \"5s\"\nfor = \"20s\"\n{fault}\n"
        ));
        let losses = |seed| {
            let (result, writes) = go(&scenario, seed);
            assert_eq!(broken(&result), Vec::<String>::new(), "{fault}, seed {seed}");
            assert!(writes.again.iter().flatten().all(|time| *time < 20 * SECOND), "{writes:?}");
            writes.again.len()
        };
        campaign::pinned(fault, 1, 1..=6, |seed| (losses(seed) > 0).then_some(()));
        if campaign::is_on() {
            (1..=6).for_each(|seed| _ = losses(seed));
        }
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_server_that_was_away_for_long_gets_the_tables() {
    let scenario = scenario(
        "nodes = 5\nservers = 3\nduration = \"40s\"\n\
         [[work]]\nat = \"1s\"\nput = [\"a\", \"b\"]\nclients = 8\nevery = \"5ms\"\nuntil = \"36s\"\n\
         [[fault]]\nat = \"4s\"\ncrash = [\"host2\"]\n[[fault]]\nat = \"30s\"\nrestart = [\"host2\"]\n",
    );
    let (result, writes) = go(&scenario, 1);
    assert!(writes.acknowledged > 3_000, "{writes:?}");
    assert_eq!(broken(&result), Vec::<String>::new());
}

#[test]
fn a_disk_that_stands_still_holds_up_whatever_must_be_synced() {
    let text = "nodes = 2\nservers = 1\nduration = \"12s\"\n[[work]]\nat = \"1s\"\nput = \"a\"\n";
    let whole = go(&scenario(text), 1).1.acknowledged;
    let text = format!("{text}[[fault]]\nat = \"4s\"\nfor = \"6s\"\nhang_disk = [\"host1\"]\n");
    let (result, writes) = go(&scenario(&text), 1);
    assert_eq!(broken(&result), Vec::<String>::new());
    assert!(writes.acknowledged > whole / 4 && writes.acknowledged < whole * 3 / 5, "{writes:?}");
}

#[test]
fn wrong_servers_are_explained() {
    let text = "title = \"t\"\nnodes = 3\nduration = \"20s\"\nservers = 5\n";
    let said = |text: &str| {
        let errors = Spec::parse(text, Path::new("x.toml"), &[]).expect_err("it is wrong");
        errors.messages.join("\n")
    };
    assert_eq!(
        said(text),
        "x.toml:4:11: servers: 5 servers need as many nodes, but there are 3: use fewer servers, or add nodes"
    );
    insta::assert_snapshot!(said(
        "title = \"t\"\nnodes = 3\nduration = \"20s\"\n\
         servers = { count = 3, election = \"1ms\", sink = \"1ms\" }\n\
         [[work]]\nat = \"1s\"\nput = []\nevery = 5\n\
         [[work]]\nat = \"1s\"\nput = \"a\"\nmode = \"stale\"\ncount = 4\n\
         [[work]]\nat = \"1s\"\nread = \"a\"\nmode = \"sure\"\n\
         [[work]]\nat = \"1s\"\nread = \"a\"\nstrict = true\nfor = \"40s\"\n\
         [[work]]\nat = \"1s\"\nlock = \"\"\nclients = 0\n\
         [[work]]\nat = \"1s\"\nlock = \"a\"\nevent = \"b\"\n\
         [[expect]]\nwrites_again = { by = \"3s\" }\n"
    ));
    let none =
        said("title = \"t\"\nnodes = 3\nduration = \"20s\"\n[[work]]\nat = \"1s\"\nput = \"a\"\n");
    assert_eq!(
        none,
        "x.toml:4:1: work[0]: needs servers, and the scenario has none: add servers = 3"
    );
    let disk = "title = \"t\"\nnodes = 4\nduration = \"20s\"\nservers = 3\n[[fault]]\nat = \"1s\"\nhang_disk = [\"host4\"]\n";
    assert_eq!(
        said(disk),
        "x.toml:7:13: fault[0].hang_disk: host4 runs no server: servers run on the first nodes, as many as `servers` specifies"
    );
    let with = |fault| said(&disk.replace("hang_disk = [\"host4\"]", fault));
    assert!(with("reconfigure = 'host4'\nserver = true").contains("set `servers.spare` to 1"));
    assert!(with("roll_back_disk = 'host1'\nfor = '30s'").ends_with("or raise `duration`"));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_second_comparison_of_a_client_does_not_ask_for_a_third() {
    // Full syncs every three seconds, instead of every minute, would quadruple the traffic.
    let idle = scenario(
        "nodes = 4
        servers = 3
        duration = '600s'
        service = [{ name = 'web', check = false }]
        expect = [{ figure = { name = 'rpc_bytes_per_second', at_most = 150 } }]",
    );
    let verdicts = go(&idle, 1).0.verdicts;
    assert!(verdicts.len() == 1 && verdicts[0].held, "{verdicts:?}");
}
