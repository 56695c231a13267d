//! Random scenarios: the parser takes each, the shipped core breaks none, and what breaks becomes small.

use std::path::Path;

use uwasa_sim_lab::generate::{generate, generate_cluster};
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::capsule::{Capsule, size};
use uwasa_sim_search::shrink::Limits;
use uwasa_sim_search::swarm::document::Document;
use uwasa_sim_search::swarm::trial::Failure;
use uwasa_sim_search::swarm::{Bounds, Generated};
use uwasa_testkit::campaign;

use crate::harness::{run_text, shrink, swarm};
use crate::worlds::capsule;

#[test]
fn the_parser_takes_every_generated_scenario() {
    for (nodes, seeds) in [(3..=16, 0..1_500), (3..=3, 0..200), (64..=64, 0..50)] {
        let bounds = Bounds { nodes, ..Bounds::default() };
        for seed in seeds.step_by(campaign::size(20, 1)) {
            let generated = generate(seed, &bounds);
            let text = generated.document.render();
            let read = Spec::parse(&text, Path::new("swarm.toml"), &[]);
            let problems = read.err().map(|errors| errors.to_string());
            assert_eq!(problems, None, "seed {seed}:\n{text}");
            assert_eq!(Document::parse(&text), Ok(generated.document), "seed {seed}");
        }
    }
}

#[test]
fn a_seed_gives_one_scenario_and_seeds_differ() {
    let bounds = Bounds::default();
    assert_eq!(generate(7, &bounds).document, generate(7, &bounds).document);
    assert_ne!(generate(7, &bounds).document, generate(8, &bounds).document);
}

#[test]
fn every_kind_of_action_comes_up() {
    let bounds = Bounds::default();
    let labels: std::collections::BTreeSet<_> =
        (0..300).flat_map(|seed| generate(seed, &bounds).labels).collect();
    let known =
        ["fault crash", "fault pause", "fault partition", "fault loss", "work query", "start cold"];
    for label in known {
        assert!(labels.contains(label), "{label} is not in {labels:?}");
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_shipped_core_breaks_nothing_and_everything_is_put_to_the_test() {
    let outcome = swarm(64, generate);
    let broken: Vec<_> =
        outcome.broken.iter().map(|it| (it.generated.seed, &it.trial.failures)).collect();
    assert!(broken.is_empty(), "{broken:?}");
    assert_eq!(outcome.tally.scenarios, 64);
    // Only the scenarios about servers have readers of views.
    let servers = swarm(8, generate_cluster);
    assert!(servers.broken.is_empty() && servers.tally.invariants["views"].exercised > 0);
    let never =
        outcome.tally.invariants.iter().filter(|(name, it)| it.exercised == 0 && *name != "views");
    let never: Vec<_> = never.map(|(name, _)| name).collect();
    assert!(never.is_empty(), "no scenario puts these to the test: {never:?}");
}

#[test]
fn the_swarm_finds_and_shrinks_retired_seed_reused() {
    let bounds = Bounds { mutant: Some("retired_seed_reused".into()), ..Bounds::default() };
    let capsule = campaign::pinned("retired_seed_reused", 92, 1..=200, |seed| {
        let reused = Some(generate(seed, &bounds))
            .filter(|it| it.labels.contains("fault seed address reused"));
        capsule(&reused?, "clusters_apart")
    });
    if campaign::is_on() {
        let small = shrink(&capsule, Limits { runs: 100 }).expect("it fails again");
        let (nodes, faults, _) = size(&small.scenario).expect("a valid scenario");
        assert!(nodes <= 5 && faults <= 2, "{}", small.scenario);
    }
}

#[test]
fn a_run_goes_on_while_a_checker_waits() {
    fn short(seed: u64, bounds: &Bounds) -> Generated {
        let text =
            "title = 't'\nnodes = 3\nduration = '2s'\nconfig.mutant = 'suspicion_never_expires'
            fault = [{ at = '1s', crash = 'host1' }]";
        Generated { document: Document::parse(text).expect("TOML"), ..generate(seed, bounds) }
    }
    let bounds = Bounds::default();
    let failures = |it: &Generated| {
        run_text(&it.document.render(), it.seed, "detection").expect("a valid scenario").failures
    };
    assert_eq!(failures(&short(1, &bounds)), []);
    let outcome = swarm(1, short);
    let broken = &outcome.broken[0];
    assert!(broken.trial.failure("detection").is_some());
    assert_eq!(failures(&broken.generated), broken.trial.failures);
}

#[test]
fn a_capsule_of_a_run_that_breaks_nothing_is_not_shrunk() {
    let text = "title = \"T\"\nduration = \"5s\"\nnodes = 3\n";
    let failure = Failure { invariant: "incarnation".into(), at: 0, text: String::new() };
    let capsule = Capsule::new(text, 1, None, &failure, "unknown");
    assert!(shrink(&capsule, Limits::default()).is_err());
}

#[test]
fn a_scenario_that_is_refused_has_no_run() {
    assert!(run_text("title = \"T\"\n", 1, "incarnation").is_none());
    assert_eq!(size("title = \"T\"\n"), None);
}

#[test]
fn the_model_sizes_packets_by_the_keyring_of_the_process() {
    let text = "title = 't'
        duration = '30s'
        nodes = 3
        fault = [{ at = '2s', rekey = { nodes = 'host1..host3', keys = ['AAECAwQFBgcICQoLDA0ODw=='] } }]
        work = [{ at = '20s', event = 'e', payload = '{n}', every = '1ms', count = 80, from = 'host1' }]";
    assert_eq!(run_text(text, 1, "protocol").expect("a valid scenario").failures, []);
}
