//! Clients of the whole API: their keys, and the planted bugs that their model finds.

use std::path::Path;

use rayon::prelude::*;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::run_text;

/// Seeds within which a bug must be found in its scenario.
const SEEDS: u64 = 30;

#[test]
fn each_planted_bug_violates_its_invariant_and_the_same_run_passes_without_it() {
    let bugs = [
        ("txn_without_rollback", 1, "api_model"),
        ("renews_without_majority", 4, "api_model"),
        ("ignores_max_stale", 2, "staleness"),
        ("sessions_never_expire", 1, "sessions"),
        ("restore_keeps_session_timers", 8, "sessions"),
        ("delete_wakes_nobody", 1, "wakeups"),
    ];
    bugs[..campaign::size(1, bugs.len())].par_iter().for_each(|&(name, seed, invariant)| {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/api/{name}.toml"));
        let text = std::fs::read_to_string(file).expect("a scenario");
        let run = |text: &str, seed| run_text(text, seed, invariant).expect("a valid scenario");
        campaign::pinned(name, seed, 1..=SEEDS, |seed| {
            run(&text, seed).failure(invariant).cloned()
        });
        let fixed = text.replace(&format!(", mutant = \"{name}\""), "");
        assert_eq!(run(&fixed, seed).failures, [], "{name}, seed {seed}");
    });
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_library_scenario_exercises_all_four_invariants() {
    let text = include_str!("../../../scenarios/whole-api.toml");
    let trial = run_text(text, 1, "replay").expect("a valid scenario");
    assert_eq!(trial.failures, []);
    let verdicts = trial.result.expect("no panic").invariants;
    for name in ["api_model", "staleness", "sessions", "wakeups"] {
        let verdict = verdicts.iter().find(|it| it.name == name).expect(name);
        assert!(verdict.standing == Standing::Pass && verdict.exercised > 50, "{verdict:?}");
    }
}

#[test]
fn wrong_keys_are_explained() {
    for (keys, wanted) in [
        ("api = 'a/b'", "\"a/b\" is not a name"),
        ("api = 'A'", "\"A\" is the namespace of another block"),
        ("api = 'b', clients = 6", "6 clients are too many for one namespace"),
        ("api = 'b', operations = ['keys']", "\"keys\" is unknown"),
        ("api = 'b', operations = ['stale']", "has no group that writes"),
        ("api = 'b', value_size = '1MiB'", "1048576 bytes is out of range"),
        ("api = 'b', ttl = '1s'", "1s is out of range: write a time from 5s"),
    ] {
        let text = format!(
            "title = 't'\nnodes = 3\nservers = 3\nduration = '9s'\nagent.session_ttl_min = '5s'\n\
             work = [{{ at = '0s', api = 'a' }}, {{ at = '0s', {keys} }}]"
        );
        let errors = Spec::parse(&text, Path::new("t.toml"), &[]).expect_err(keys).to_string();
        assert!(errors.contains(wanted), "{errors}");
    }
}
