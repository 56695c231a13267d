//! Planted protocol bugs. Each has a small world of its own in which the checker that is named here finds it, and each is
//! found in a random world, which becomes small. The same small worlds without the bug break no invariant.

use std::path::Path;

use rayon::prelude::*;
use toml::Value;
use uwasa_core::config::Mutant;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_lab::generate::generate;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::capsule::{Capsule, size};
use uwasa_sim_search::shrink::Limits;
use uwasa_sim_search::swarm::Bounds;
use uwasa_sim_search::swarm::document::Document;
use uwasa_testkit::campaign;

use crate::harness::{load, run, run_text, shrink};
use crate::worlds::capsule;

/// Seeds of the swarm in which a mutant must be found.
const SEEDS: u64 = 200;
/// Runs within which its capsule must become small.
const RUNS: usize = 600;
/// How small: nodes and faults.
const SMALL: (usize, usize) = (5, 2);

/// The mutants that `cargo test` finds too, and that every campaign shrinks: one of the failure detector, and one of events.
const ALWAYS_SHRUNK: [Mutant; 2] = [Mutant::NoRefutation, Mutant::EventDeliveredTwice];

/// Which checker must find it.
const fn checker(mutant: Mutant) -> &'static str {
    match mutant {
        Mutant::AcceptsOlderIncarnation => "incarnation",
        Mutant::AliveResurrectsDead => "resurrection",
        Mutant::NoRefutation | Mutant::RefutesWithSameIncarnation => "self_view",
        Mutant::EventDeliveredTwice
        | Mutant::EventForwardedChanged
        | Mutant::SnapshotForgetsClock => "delivery",
        Mutant::LamportNotWitnessed => "lamport",
        Mutant::QueryAnswerCountedTwice | Mutant::FilterIgnored => "query",
        Mutant::LeaveSeenAsFailure => "leave",
        Mutant::SuspicionNeverExpires | Mutant::ProbeSkipsLast => "detection",
        Mutant::DeadWithoutSuspicion => "causes",
        Mutant::PushPullIgnored | Mutant::IntentsIgnored | Mutant::ReconnectNever => "convergence",
        Mutant::TransmitLimitIgnored => "drained",
        Mutant::AckForAnyName => "ack_identity",
        Mutant::StaleProfileKept => "profile",
        Mutant::ReapsTooEarly => "tombstone",
        Mutant::PacketsTooLarge => "bounds",
    }
}

/// A seed of the swarm that finds it.
const fn pinned_seed(mutant: Mutant) -> u64 {
    match mutant {
        Mutant::DeadWithoutSuspicion
        | Mutant::AliveResurrectsDead
        | Mutant::PushPullIgnored
        | Mutant::NoRefutation
        | Mutant::RefutesWithSameIncarnation
        | Mutant::EventDeliveredTwice
        | Mutant::TransmitLimitIgnored
        | Mutant::EventForwardedChanged
        | Mutant::ReapsTooEarly => 1,
        Mutant::LamportNotWitnessed => 2,
        Mutant::AcceptsOlderIncarnation | Mutant::FilterIgnored => 3,
        Mutant::PacketsTooLarge => 4,
        Mutant::SnapshotForgetsClock => 7,
        Mutant::LeaveSeenAsFailure => 8,
        Mutant::QueryAnswerCountedTwice => 12,
        Mutant::StaleProfileKept => 14,
        Mutant::ReconnectNever => 33,
        Mutant::AckForAnyName => 36,
        Mutant::SuspicionNeverExpires => 58,
        Mutant::ProbeSkipsLast => 175,
        Mutant::IntentsIgnored => 187,
    }
}

fn scenario(name: &str, mutated: bool) -> Spec {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/mutants/{name}.toml"));
    let sets = if mutated { vec![format!("config.mutant={name}")] } else { Vec::new() };
    load(&file, &sets).unwrap_or_else(|errors| panic!("{}", errors.messages.join("\n")))
}

/// Name and first break of every invariant that is broken.
fn broken(result: &SeedResult) -> Vec<(&'static str, String)> {
    let failed = result.invariants.iter().filter(|it| it.standing == Standing::Fail);
    failed
        .map(|it| (it.name, it.first.as_ref().map_or_else(String::new, |it| it.text.clone())))
        .collect()
}

#[test]
fn every_mutant_is_found_by_its_checker() {
    let mut wrong = Vec::new();
    for (mutant, name) in Mutant::ALL {
        let scenario = scenario(name, true);
        assert!(
            scenario.root().nodes.len() <= 5 && scenario.root().faults.len() <= 2,
            "{name} is small"
        );
        let found = broken(&run(&scenario, 1));
        if !found.iter().any(|(checker_found, _)| *checker_found == checker(mutant)) {
            wrong.push(format!("{name}: {} is silent, found {found:?}", checker(mutant)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_same_worlds_without_the_bugs_break_nothing() {
    let mut wrong = Vec::new();
    for (_, name) in Mutant::ALL {
        let scenario = scenario(name, false);
        for seed in 1..=campaign::size(1, 3) {
            let found = broken(&run(&scenario, seed));
            if !found.is_empty() {
                wrong.push(format!("{name}, seed {seed}: {found:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Finds a mutant by its checker in random worlds.
fn caught(mutant: Mutant, name: &str) -> Capsule {
    let bounds = Bounds { mutant: Some(name.into()), ..Bounds::default() };
    campaign::pinned(name, pinned_seed(mutant), 1..=SEEDS, |seed| {
        capsule(&generate(seed, &bounds), checker(mutant))
    })
}

/// The scenario of a capsule without the planted bug.
fn repaired(capsule: &Capsule) -> String {
    let mut document = Document::parse(&capsule.scenario).expect("a capsule holds TOML");
    if let Some(config) = document.0.get_mut("config").and_then(Value::as_table_mut) {
        config.remove("mutant").expect("the bug is in it");
    }
    document.render()
}

/// What is wrong with a capsule that was made small.
fn objection(mutant: Mutant, small: &Capsule) -> Option<String> {
    let (nodes, faults, _) = size(&small.scenario)?;
    if nodes > SMALL.0 || faults > SMALL.1 {
        return Some(format!("{nodes} nodes and {faults} faults are left"));
    }
    let again = run_text(&small.scenario, small.seed, &small.invariant)?;
    if small.invariant != checker(mutant) || again.failure(checker(mutant)).is_none() {
        return Some(format!("`{}` is silent in the small world", checker(mutant)));
    }
    if again.hash() != small.hash {
        return Some("a second run has another trace hash".into());
    }
    let without = run_text(&repaired(small), small.seed, &small.invariant)?;
    let failure = without.failures.first();
    failure
        .map(|it| format!("without the bug the small world breaks `{}`: {}", it.invariant, it.text))
}

#[test]
fn the_swarm_finds_every_mutant_and_makes_it_small() {
    let of = |(mutant, name): &(Mutant, &str)| {
        let capsule = caught(*mutant, name);
        let seed = capsule.seed;
        if !(crate::is_heavy() || campaign::is_on() && ALWAYS_SHRUNK.contains(mutant)) {
            let without = run_text(&repaired(&capsule), seed, &capsule.invariant)
                .ok_or("the repaired scenario is refused")?;
            return match without.failure(checker(*mutant)) {
                None => Ok(()),
                Some(it) => Err(format!("{name}, seed {seed}: also without the bug: {}", it.text)),
            };
        }
        let small =
            shrink(&capsule, Limits { runs: RUNS }).map_err(|error| format!("{name}: {error}"))?;
        size(&small.scenario).ok_or("the small scenario is refused")?;
        match objection(*mutant, &small) {
            None => Ok(()),
            Some(why) => Err(format!("{name}, seed {seed}: {why}\n{}", small.render())),
        }
    };
    let is_run = |it: &&(Mutant, &str)| campaign::is_on() || ALWAYS_SHRUNK.contains(&it.0);
    let wrong: Vec<String> = Mutant::ALL
        .par_iter()
        .with_max_len(1)
        .filter(is_run)
        .map(of)
        .filter_map(Result::err)
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
