//! Planted bugs of servers. Each has a small world of its own in which the checker that is named here finds it; the same world
//! without the bug breaks nothing, and a random one in which it is found becomes small.

use std::path::Path;

use rayon::prelude::*;
use uwasa_catalog::mutant::Mutant;
use uwasa_sim::capsule::{Capsule, size};
use uwasa_sim::check::Standing;
use uwasa_sim::scenario::{Scenario, ServerMutant, load, parse};
use uwasa_sim::shrink::{Limits, shrink};
use uwasa_sim::swarm::document::Document;
use uwasa_sim::swarm::trial::run_text;
use uwasa_sim::swarm::{Bounds, generate};
use uwasa_sim::world;

/// Seeds in which a bug must be found: who leads is drawn.
const SEEDS: u64 = 60;
/// Seeds within which the swarm must find a bug.
const SWARM_SEEDS: u64 = 2_000;
/// Runs within which a random scenario must become small.
const RUNS: usize = 200;

/// Which checker must find it.
const fn checker(mutant: ServerMutant) -> &'static str {
    match mutant {
        ServerMutant::CommitsWithoutQuorum | ServerMutant::AnswersBeforeSync => "acknowledged",
        ServerMutant::ReadsWithoutMajority => "linearizable",
        ServerMutant::ForgetsVote => "one_leader",
        ServerMutant::GivesLockTwice => "one_holder",
    }
}

fn scenario(name: &str, sets: &[String]) -> Scenario {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/mutants/servers/{name}.toml"));
    load(&file, sets).unwrap_or_else(|errors| panic!("{}", errors.messages.join("\n")))
}

/// With the bug in it.
fn mutated(name: &str) -> Scenario {
    let plain = scenario(name, &[]).servers().expect("it has servers");
    let sets = if scenario(name, &[]).text.contains("servers = {") {
        vec![format!("servers.mutant={name}")]
    } else {
        vec![format!("servers={{ count = {}, mutant = \"{name}\" }}", plain.count)]
    };
    scenario(name, &sets)
}

fn breaks(scenario: &Scenario, seed: u64) -> Vec<&'static str> {
    let result = world::run(scenario, seed, &mut |_| ());
    let failed = result.invariants.iter().filter(|it| it.standing == Standing::Fail);
    failed.map(|it| it.name).collect()
}

#[test]
fn every_bug_of_servers_is_found_by_its_checker_in_a_small_world() {
    let of = |(mutant, name): &(ServerMutant, &str)| {
        let scenario = mutated(name);
        let servers = scenario.servers().map_or(0, |servers| servers.count);
        assert!(servers <= 3 && scenario.faults.len() <= 3, "{name} is small");
        let found = (1..=SEEDS).find(|seed| breaks(&scenario, *seed).contains(&checker(*mutant)));
        eprintln!("{name}: seed {found:?}");
        found.is_none().then(|| format!("{name}: {} is silent", checker(*mutant)))
    };
    let wrong: Vec<String> = ServerMutant::ALL.par_iter().filter_map(of).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_same_worlds_without_the_bugs_break_nothing() {
    for (_, name) in ServerMutant::ALL {
        let scenario = scenario(name, &[]);
        for seed in 1..=SEEDS / 4 {
            assert_eq!(breaks(&scenario, seed), Vec::<&str>::new(), "{name}, seed {seed}");
        }
    }
}

/// For each bug, the first seed and the label of the scenarios that are searched, and the checker that finds it.
const FOUND: [(&str, u64, &str, &str); 9] = [
    ("commits_without_quorum", 1, "servers", "acknowledged"),
    ("reads_without_majority", 145, "fault server cut from servers", "linearizable"),
    ("answers_before_sync", 1, "servers", "durability"),
    ("forgets_vote", 273, "servers", "one_leader"),
    ("gives_lock_twice", 4, "clients that lock", "one_holder"),
    ("torn_after_commit", 1_020, "fault torn write after a cut", "acknowledged"),
    ("zeroed_block", 189, "fault zeroed block", "acknowledged"),
    ("restore_new_cluster_watch", 13, "work restore in a new cluster", "indexes"),
    ("client_of_cut_server", 247, "fault server cut from servers", "progress"),
];

/// The capsule of a random scenario within the first 2,000 in which this checker finds the bug.
fn search(name: &str, first: u64, label: &str, checker: &str) -> Option<Capsule> {
    let bounds = Bounds { mutant: Some(name.into()), ..Bounds::default() };
    (first..=SWARM_SEEDS).chain(1..first).find_map(|seed| {
        let generated = Some(generate(seed, &bounds)).filter(|it| it.labels.contains(label))?;
        let text = generated.document.render();
        let trial = run_text(&text, seed, checker).expect("the parser takes it");
        Some(Capsule::new(&text, seed, trial.hash(), trial.failure(checker)?))
    })
}

#[test]
fn the_swarm_finds_every_bug_of_servers_and_it_becomes_small() {
    assert_eq!(FOUND.map(|(name, ..)| name), Mutant::ALL.map(|(_, name)| name));
    let of = |(name, first, label, checker): &(&str, u64, &str, &str)| {
        let Some(capsule) = search(name, *first, label, checker) else {
            return Some(format!("{name}: {checker} is silent"));
        };
        let small = shrink(&capsule, Limits { runs: RUNS }, &mut |_| ()).expect("it breaks");
        let (_, faults, _) = size(&small.scenario).expect("the parser takes it");
        let parsed = parse(&small.scenario, Path::new("small.toml"), &[]).expect("as before");
        let servers = parsed.servers().map_or(0, |servers| servers.count);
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
    let wrong: Vec<String> = FOUND.par_iter().filter_map(of).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_token_that_outlives_its_revocation_is_found() {
    let text = include_str!("../../../scenarios/revoked-tokens.toml");
    let failure = |servers: &str| {
        let trial = run_text(&text.replace("servers = 3", servers), 1, "revocation")
            .expect("a valid scenario");
        (trial.failure("revocation").is_some(), trial.failures.len())
    };
    assert_eq!(failure("servers = 3"), (false, 0));
    for (_, name) in Mutant::ACL {
        assert!(failure(&format!("servers = {{ count = 3, mutant = \"{name}\" }}")).0, "{name}");
    }
}
