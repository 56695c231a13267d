//! Hosts that arrive later, churn, and crashes that end.

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::run;
use uwasa_sim_scenario::Spec;

use crate::harness::options;

const HEAD: &str = "title = 't'\nnodes = 8\nduration = '90s'\n";

fn go(rest: &str) -> SeedResult {
    let run = run(&Spec::of(&format!("{HEAD}{rest}")), 1, &options()).into_root();
    assert!(run.invariants.iter().all(|it| it.standing != Standing::Fail), "{rest}");
    run
}

/// The live members and the median list at these multiples of 3 s.
fn sizes<const N: usize>(run: &SeedResult, seconds: [usize; N]) -> [(u64, u64); N] {
    seconds.map(|at| run.recovery.cluster_size[at / 3]).map(|it| (it.living, it.seen_median))
}

#[test]
fn hosts_arrive_in_turn_after_either_start_and_beside_servers() {
    for start in ["", "start = 'cold'", "servers = 3"] {
        let run = go(&format!(
            "{start}\nnode = [{{ nodes = 'host6..host8', at = '10s', every = '9s' }}]"
        ));
        assert_eq!(sizes(&run, [6, 15, 90]), [(5, 5), (6, 6), (8, 8)], "{start}");
        assert!(run.converged_at < Some(5_000_000_000), "{start}");
    }
}

#[test]
fn hosts_that_stay_for_a_time_make_steady_churn() {
    for exit in ["leave", "crash"] {
        let run = go(&format!(
            "node = [{{ nodes = 'host4..host8', at = '1s', every = '20s', for = '30s', exit = '{exit}' }}]"
        ));
        let gone = Vec::from_iter(
            run.departures.iter().map(|it| (&*it.node, it.kind, it.at / 1_000_000_000)),
        );
        assert_eq!(gone, [("host4", exit, 31), ("host5", exit, 51), ("host6", exit, 71)]);
    }
}

#[test]
fn a_crash_takes_for_and_every() {
    let run = go(
        "fault = [{ at = '1s', crash = 'host1..host3', every = '30s', for = '20s', snapshot = 'kept' }]",
    );
    assert_eq!(sizes(&run, [18, 27, 48, 90]), [(7, 7), (8, 8), (7, 7), (8, 8)]);
}

#[test]
fn mistakes_are_refused_with_their_remedy() {
    for (rest, words) in [
        ("node = [{ name = 'host1', every = '1s' }]", "needs `at`"),
        ("node = [{ name = 'host1', at = '1s', exit = 'crash' }]", "needs `for`"),
        ("node = [{ nodes = '*', at = '1s', every = '20s' }]", "after the end of the run"),
        (
            "node = [{ name = 'host1', at = '9s' }]\nfault = [{ at = '1s', crash = 'host1' }]",
            "does not boot until 9s",
        ),
        (
            "fault = [{ at = '1s', crash = '*', every = '1s', cycle = { on = '1s', off = '1s' } }]",
            "conflicts with `every`",
        ),
        ("servers = 3\nconfig.buggify_driver = true", "without servers"),
    ] {
        let errors = Spec::parse(&format!("{HEAD}{rest}"), "t.toml".as_ref(), &[])
            .expect_err(rest)
            .to_string();
        assert!(errors.contains(words), "{errors}");
    }
}
