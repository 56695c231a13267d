//! Random scenarios with servers: the parser takes each, they cover the scenario language, and the shipped agent passes.

use std::collections::BTreeSet;
use std::path::Path;

use uwasa_sim_lab::generate::generate_cluster;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::Bounds;
use uwasa_testkit::campaign;

use crate::harness::{run_text, swarm};

#[test]
fn the_parser_takes_every_scenario_and_each_has_servers() {
    for (nodes, seeds) in [(3..=16, 0..1_000), (3..=3, 0..200), (20..=64, 0..50)] {
        let bounds = Bounds { nodes: nodes.clone(), ..Bounds::default() };
        for seed in seeds.step_by(campaign::size(20, 1)) {
            let text = generate_cluster(seed, &bounds).document.render();
            let scenario = Spec::parse(&text, Path::new("swarm.toml"), &[])
                .unwrap_or_else(|errors| panic!("seed {seed}: {errors}\n{text}"));
            assert!(text.contains("\nservers = {"), "seed {seed}:\n{text}");
            assert!(nodes.contains(&scenario.root().members_len()), "seed {seed}:\n{text}");
        }
    }
}

#[test]
fn every_fault_operation_and_client_of_clusters_comes_up() {
    let texts: Vec<String> =
        (0..300).map(|seed| generate_cluster(seed, &Bounds::default()).document.render()).collect();
    let lines = texts.iter().flat_map(|text| text.lines());
    let keys: BTreeSet<&str> = lines.filter_map(|line| Some(line.split_once(" = ")?.0)).collect();
    let wanted = "tokens put swap read lock dns health watch watch_prefix watch_service hang_disk fill_disk zero_disk \
                  truncate_disk tear_disk fail_service add_server replace_server remove_server terminate backup restore";
    let missing: Vec<_> = wanted.split_whitespace().filter(|key| !keys.contains(key)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_shipped_agent_breaks_nothing_and_every_server_invariant_is_put_to_the_test() {
    let outcome = swarm(32, generate_cluster);
    let broken: Vec<_> =
        outcome.broken.iter().map(|it| (it.generated.seed, &it.trial.failures)).collect();
    assert!(broken.is_empty(), "{broken:?}");
    for name in [
        "one_leader",
        "acknowledged",
        "linearizable",
        "one_holder",
        "indexes",
        "replicas_equal",
        "blocking_queries",
        "catalog_converges",
        "progress",
        "restarts",
    ] {
        assert!(outcome.tally.invariants[name].pass > 0, "no scenario puts {name} to the test");
    }
}

/// Claims are too rare to come up in the scenarios above.
#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_swarm_draws_claims_and_they_break_nothing() {
    for label in [
        "operation: the moved servers claim a waiting client",
        "operation: the copy claims working clients",
    ] {
        let mut drawn = (0..4_000).map(|seed| generate_cluster(seed, &Bounds::default()));
        let found = drawn.find(|it| it.labels.contains(label)).expect(label);
        let trial = run_text(&found.document.render(), found.seed, "").expect(label);
        assert_eq!(trial.failures, [], "seed {}", found.seed);
    }
}

/// Servers take long without optimization, so only a campaign runs them for more than ten virtual seconds.
fn is_slow(spec: &Spec) -> bool {
    spec.has_servers() && spec.root().duration > 10_000_000_000
}

/// Each capsule is a bug of the agent or of a checker that the swarm has found, named after its cause. Any change to the agent changes
/// which seeds would show it, so a campaign runs some others too.
#[test]
fn the_bugs_that_the_swarm_has_found_stay_fixed() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/capsules");
    let files: Vec<_> = std::fs::read_dir(directory).expect("the capsules").flatten().collect();
    assert!(!files.is_empty());
    for file in files {
        let text = std::fs::read_to_string(file.path()).expect("a text");
        let capsule = Capsule::parse(&text).expect("a capsule");
        let spec = Spec::of(&capsule.scenario);
        assert_eq!(spec.retired_keys_note(), None, "{text}");
        if !campaign::is_on() && is_slow(&spec) {
            continue;
        }
        for seed in [capsule.seed, 1, 2, 3].into_iter().take(campaign::size(1, 4)) {
            let trial =
                run_text(&capsule.scenario, seed, &capsule.invariant).expect("a valid scenario");
            assert_eq!(trial.failures, [], "{}, seed {seed}", file.path().display());
        }
    }
}

#[test]
fn a_moved_server_that_has_missed_a_change_of_the_voters_may_wait_for_an_operator() {
    let text = "title = 't'
        duration = '360s'
        nodes = 3
        servers = { count = 3, election = '500ms' }
        start = { join = ['*'], kind = 'cold', retry = '1s' }
        work = [{ at = '8s', remove_server = 'host1' }, { at = '18s', terminate = 'host3' }]
        fault = [
          { at = '5s', until = '19s', hang_disk = 'host3' },
          { at = '20s', copy_disk = 'host3' },
          { at = '21s', restart = 'host1' },
          { at = '22s', move = { node = 'host3', to = '10.200.0.1:7946' } },
        ]";
    assert_eq!(run_text(text, 1, "leadership").expect("a valid scenario").failures, []);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_server_that_lacks_a_voter_does_not_join_a_stranger_at_its_address() {
    let text = "title = 't'
        duration = '120s'
        nodes = 4
        servers = 3
        start = { join = ['host1', 'host2'], kind = 'cold', retry = '5s' }
        node = [{ at = '80s', name = 'stranger', peers = 1, takes = 'host1' }]
        fault = [{ at = '10s', crash = 'host1' }]";
    let broken = |text: &str| {
        let failures = run_text(text, 1, "clusters_apart").expect("a valid scenario").failures;
        Vec::from_iter(failures.into_iter().map(|it| it.invariant))
    };
    assert_eq!(broken(text), [""; 0]);
    let blind = format!("config.mutant = 'retired_seed_reused'\n{text}");
    assert_eq!(broken(&blind), ["clusters_apart"]);
}

#[test]
fn a_bug_in_gossip_does_not_switch_off_the_checkers_of_servers() {
    let text = "title = 't'
        duration = '200s'
        nodes = 2
        servers = 2
        config = { push_pull_interval = '2s', reconnect_interval = '2s', mutant = 'reconnect_never' }
        fault = [{ at = '5s', for = '45s', partition = 'host1' }]";
    let trial = run_text(text, 1, "leadership").expect("a valid scenario");
    let text = &trial.failure("leadership").expect("the hosts stay exempt").text;
    assert!(text.contains("still exempt") && text.ends_with("as failed"), "{text}");
}

#[test]
fn new_servers_that_meet_each_other_first_still_join_the_cluster() {
    let text = "title = 't'
        duration = '60s'
        nodes = 5
        servers = { count = 5, bootstrap_expect = 3 }
        start = { kind = 'cold', join = ['*'] }
        fault = [
          { at = '0s', for = '15s', partition = 'host4..host5' },
          { at = '1s', reconfigure = 'host4', bootstrap_expect = 0 },
          { at = '1s', reconfigure = 'host5', bootstrap_expect = 0 },
        ]";
    let trial = run_text(text, 1, "leadership").expect("a valid scenario");
    let last = trial.result.and_then(|it| it.convergence.last().map(|it| it.share));
    assert_eq!((trial.failures, last), (vec![], Some(1.0)));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_fault_that_is_longer_than_the_time_before_the_calm_still_ends_within_the_run() {
    let text = generate_cluster(5_163, &Bounds::default()).document.render();
    run_text(&text, 1, "progress").expect("a valid scenario");
}
