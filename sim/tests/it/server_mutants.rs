//! Planted bugs of servers. Each has a small world of its own in which the checker that is named here finds it; the same world
//! without the bug breaks nothing, and a random one in which it is found becomes small.

use std::path::Path;

use rayon::prelude::*;
use uwasa_consul_core::mutant::Mutant;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_lab::generate::generate;
use uwasa_sim_scenario::{ServerMutant, Spec};
use uwasa_sim_search::capsule::{Capsule, size};
use uwasa_sim_search::shrink::Limits;
use uwasa_sim_search::swarm::Bounds;
use uwasa_sim_search::swarm::document::Document;
use uwasa_testkit::campaign;

use crate::harness::{load, run, run_text, shrink};
use crate::worlds::capsule;

/// Seeds in which a bug must be found: who leads is drawn.
const SEEDS: u64 = 60;
/// Seeds within which the swarm must find a bug.
const SWARM_SEEDS: u64 = 2_000;
/// Runs within which a random scenario must become small.
const RUNS: usize = 200;

/// The checker that must find it in its small world, and the pinned seed.
const fn case(mutant: ServerMutant) -> (&'static str, u64) {
    match mutant {
        ServerMutant::CommitsWithoutQuorum | ServerMutant::AnswersBeforeSync => ("acknowledged", 1),
        ServerMutant::ReadsWithoutMajority => ("linearizable", 1),
        ServerMutant::ForgetsVote => ("one_leader", 1),
        ServerMutant::GivesLockTwice => ("one_holder", 1),
    }
}

fn scenario(name: &str, sets: &[String]) -> Spec {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/mutants/servers/{name}.toml"));
    load(&file, sets).unwrap_or_else(|errors| panic!("{}", errors.messages.join("\n")))
}

/// With the bug in it.
fn mutated(name: &str) -> Spec {
    let spec = scenario(name, &[]);
    let plain = spec.root().servers().expect("it has servers");
    let sets = if spec.root().text.contains("servers = {") {
        vec![format!("servers.mutant={name}")]
    } else {
        vec![format!("servers={{ count = {}, mutant = \"{name}\" }}", plain.count)]
    };
    scenario(name, &sets)
}

fn breaks(scenario: &Spec, seed: u64) -> Vec<&'static str> {
    let result = run(scenario, seed);
    let failed = result.invariants.iter().filter(|it| it.standing == Standing::Fail);
    failed.map(|it| it.name).collect()
}

#[test]
fn every_bug_of_servers_is_found_by_its_checker_in_a_small_world() {
    for (mutant, name) in ServerMutant::ALL {
        let scenario = mutated(name);
        let servers = scenario.root().servers().map_or(0, |servers| servers.count);
        assert!(servers <= 3 && scenario.root().faults.len() <= 3, "{name} is small");
        let (checker, seed) = case(mutant);
        campaign::pinned(name, seed, 1..=SEEDS, |seed| {
            breaks(&scenario, seed).contains(&checker).then_some(())
        });
    }
}

#[test]
fn the_same_worlds_without_the_bugs_break_nothing() {
    for (_, name) in ServerMutant::ALL {
        let scenario = scenario(name, &[]);
        for seed in 1..=campaign::size(1, SEEDS / 4) {
            assert_eq!(breaks(&scenario, seed), Vec::<&str>::new(), "{name}, seed {seed}");
        }
    }
}

/// For each bug, the pinned seed and the label of the scenarios that are searched, and the checker that finds it.
const FOUND: [(&str, u64, &str, &str); 9] = [
    ("commits_without_quorum", 1, "servers", "acknowledged"),
    ("reads_without_majority", 496, "fault server cut from servers", "linearizable"),
    ("answers_before_sync", 1, "servers", "durability"),
    ("forgets_vote", 273, "servers", "one_leader"),
    ("gives_lock_twice", 8, "clients that lock", "one_holder"),
    ("torn_after_commit", 243, "fault torn write after a cut", "acknowledged"),
    ("zeroed_block", 238, "fault zeroed block", "acknowledged"),
    ("restore_new_cluster_watch", 23, "work restore in a new cluster", "indexes"),
    ("client_of_cut_server", 343, "incident the server of a client is cut off", "progress"),
];

/// The capsule of a random scenario within the first 2,000 in which this checker finds the bug.
fn caught(name: &str, seed: u64, label: &str, checker: &str) -> Capsule {
    let bounds = Bounds { mutant: Some(name.into()), ..Bounds::default() };
    campaign::pinned(name, seed, 1..=SWARM_SEEDS, |seed| {
        capsule(&Some(generate(seed, &bounds)).filter(|it| it.labels.contains(label))?, checker)
    })
}

#[test]
fn the_swarm_finds_every_bug_of_servers_and_it_becomes_small() {
    assert_eq!(FOUND.map(|(name, ..)| name), Mutant::ALL.map(|(_, name)| name));
    let of = |(name, seed, label, checker): &(&str, u64, &str, &str)| {
        let capsule = caught(name, *seed, label, checker);
        if !campaign::is_on() {
            return None;
        }
        let small = shrink(&capsule, Limits { runs: RUNS }).expect("it breaks");
        let (_, faults, _) = size(&small.scenario).expect("the parser takes it");
        let parsed = Spec::parse(&small.scenario, Path::new("small.toml"), &[]).expect("as before");
        let servers = parsed.root().servers().map_or(0, |servers| servers.count);
        eprintln!("{name}: seed {}, {servers} servers, {faults} faults", capsule.seed);
        let mut fixed = Document::parse(&small.scenario).expect("valid TOML");
        fixed.0["servers"].as_table_mut().expect("a table").remove("mutant");
        let trial = run_text(&fixed.render(), small.seed, checker).expect("the parser takes it");
        // A vote is forgotten only by a restart within an election, which other faults must bring about first.
        let most = if *name == "forgets_vote" { 4 } else { 3 };
        // A torn write shows this bug too seldom for the few seeds with which fewer servers are tried.
        let servers_max = if *name == "torn_after_commit" { 5 } else { 3 };
        (servers > servers_max || faults > most || !trial.failures.is_empty())
            .then(|| small.render())
    };
    let wrong: Vec<String> =
        FOUND[..campaign::size(1, FOUND.len())].par_iter().filter_map(of).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Shows that one seed finds each planted bug of ACLs in a scenario with so many servers, and passes without them.
fn assert_finds_revoked_tokens(text: &str, count: usize, seed: u64) {
    let run = |text: &str, seed| run_text(text, seed, "revocation").expect("a valid scenario");
    let finds = |name: &str, seed| {
        let planted = format!("servers = {{ count = {count}, mutant = '{name}' }}");
        run(&text.replace(&format!("servers = {count}"), &planted), seed)
            .failure("revocation")
            .is_some()
    };
    campaign::pinned("every bug of ACLs", seed, 1..=10, |seed| {
        Mutant::ACL.iter().all(|(_, name)| finds(name, seed)).then_some(())
    });
    assert_eq!(run(text, seed).failures, []);
}

#[test]
fn a_token_that_outlives_its_revocation_is_found() {
    let small = "title = 't'
        nodes = 3
        servers = 1
        duration = '36s'
        acl = { down_policy = 'extend-cache' }
        work = [{ at = '0s', tokens = 'app', from = 'host2..host3', clients = 2, token_ttl = '5s' }]
        fault = [{ at = '25s', partition = 'host1' }]";
    assert_finds_revoked_tokens(small, 1, 2);
    if campaign::is_on() {
        assert_finds_revoked_tokens(include_str!("../../../scenarios/revoked-tokens.toml"), 3, 1);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_forged_login_and_a_token_that_outlives_its_logout_are_found() {
    let text = "title = 't'
        nodes = 3
        servers = 1
        duration = '20s'
        work = [{ at = '0s', tokens = 'app', from = 'host2..host3', clients = 2, logins = true }]";
    for (name, checker) in [("takes_forged_jwt", "rights"), ("logout_keeps_token", "revocation")] {
        let planted =
            text.replace("servers = 1", &format!("servers = {{ count = 1, mutant = '{name}' }}"));
        assert!(
            run_text(&planted, 1, checker).expect("a valid scenario").failure(checker).is_some(),
            "{name}"
        );
        assert_eq!(run_text(text, 1, checker).expect("a valid scenario").failures, []);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_history_that_skips_a_segment_or_crosses_a_gap_is_found() {
    let text = "title = 't'
        nodes = 3
        servers = { count = 3, snapshot_every = 10, history = { retention = '1h' } }
        duration = '20s'
        work = [{ at = '0s', put = 'k', clients = 1, from = 'host1', every = '100ms' }]
        fault = [{ at = '5s', for = '5s', partition = 'host3' }]";
    for (name, finding) in
        [("history_skips_segment", "has a gap"), ("history_crosses_gap", "never had")]
    {
        let planted = text.replace("count = 3", &format!("count = 3, mutant = '{name}'"));
        let trial = run_text(&planted, 1, "history").expect("a valid scenario");
        assert!(trial.failure("history").is_some_and(|it| it.text.contains(finding)), "{name}");
    }
    assert_eq!(run_text(text, 1, "history").expect("a valid scenario").failures, []);
}
