//! The first screen on synthetic runs: which answers it gives, which picture it shows.

use uwasa_sim_engine::results::metrics::{Departure, SeedResult};
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_scenario::{Nanos, Scenario, Spec};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::Timing;

use super::answers::{self, Answer};
use super::flags;

const SECOND: Nanos = 1_000_000_000;

fn scenario(rest: &str) -> Scenario {
    let head = "title = \"t\"\nduration = \"100s\"\nstart = \"warm\"\n";
    Spec::of(&format!("{head}{rest}")).root().clone()
}

fn answers(scenario: &Scenario, results: &[SeedResult]) -> Vec<Answer> {
    let runs = results.to_vec();
    answers::all(&PoolSummary::new(scenario, runs, &Timing::default()))
}

/// Values and labels, to compare.
fn said(answers: &[Answer]) -> Vec<String> {
    answers.iter().map(|it| format!("{} {}", it.value, it.label)).collect()
}

fn one_run(scenario: &Scenario) -> SeedResult {
    run(&scenario.clone().into(), 1, &Options::default()).into_root()
}

fn gone(node: &str, at: Nanos, kind: &'static str) -> Departure {
    let delays = vec![SECOND, 2 * SECOND];
    Departure { node: node.into(), kind, at, observers: 2, delays, first_suspicion: None }
}

#[test]
fn a_summary_of_nothing_says_so() {
    let said = said(&answers(&scenario("nodes = 3"), &[]));
    assert_eq!(said, ["no results because no run finished"]);
}

#[test]
fn a_quiet_run_tells_of_bytes_and_never_that_who_starts_warm_agrees() {
    let quiet = scenario("nodes = 3");
    let said = said(&answers(&quiet, &[one_run(&quiet)]));
    assert!(said[0].ends_with("B/s sent by the average node"), "{said:?}");
    assert!(said.iter().all(|it| !it.contains("first converged")), "{said:?}");
}

#[test]
fn an_event_and_a_crash_share_the_screen() {
    let both = scenario(
        "nodes = 3\n[[work]]\nat = \"5s\"\nevent = \"deploy\"\n[[fault]]\nat = \"9s\"\ncrash = [\"host2\"]",
    );
    let mut result = one_run(&both);
    result.departures = vec![gone("host2", 9 * SECOND, "crash")];
    result.events[0].delays = vec![0, SECOND / 4, SECOND / 2];
    let said = said(&answers(&both, &[result]));
    assert_eq!(
        said[..2],
        [
            "0.50 s until every node received the event “deploy”",
            "2.00 s until every live node saw host2 as failed"
        ]
    );
    assert_eq!(said.len(), 4);
}

#[test]
fn an_update_tells_how_many_are_away_at_a_time() {
    let update = scenario(
        "nodes = 9\n[[work]]\nat = \"10s\"\nleave = [\"*\"]\nevery = \"5s\"\n\
         [[fault]]\nat = \"22s\"\nrestart = [\"*\"]\nevery = \"5s\"",
    );
    let mut result = one_run(&update);
    result.departures = (0..9)
        .map(|index| gone(&format!("host{}", index + 1), (10 + 5 * index) * SECOND, "leave"))
        .collect();
    result.false_failures.clear();
    let said = said(&answers(&update, &[result]));
    assert_eq!(said[0], "3 of 9 nodes down at the same time, at most");
    assert_eq!(said[1], "0 wrong verdicts that a running node had failed");
}

#[test]
fn only_a_cut_that_is_no_split_opens_with_who_was_called_failed() {
    let answers = |one_way: bool| {
        let cut = scenario(&format!(
            "nodes = 5\n[[fault]]\nat = \"10s\"\nfor = \"40s\"\none_way = {one_way}\n\
             partition = [[\"host4..host5\"], [\"host1..host3\"]]"
        ));
        // There is no history, and the figure needs none.
        let only = run(&cut.clone().into(), 1, &Options::default()).into_root();
        answers::all(&PoolSummary::new(&cut, vec![only], &Timing::default()))
    };
    let one_way = answers(true);
    assert_eq!(one_way[0].label, "declared failed by most nodes while alive");
    assert!(one_way[0].note.contains("host5"), "{one_way:?}");
    let split = said(&answers(false));
    assert!(split.iter().all(|it| !it.contains("declared failed")), "{split:?}");
}

#[test]
fn repeated_faults_are_one_span_with_their_count() {
    let flags = |text: &str| -> Vec<(String, f64, Option<f64>)> {
        flags::of(&scenario(text)).into_iter().map(|it| (it.label, it.x, it.until)).collect()
    };
    let row = "nodes = 30\n[[fault]]\nat = \"10s\"\nrestart = [\"*\"]\nevery = \"2s\"";
    assert_eq!(flags(row), [("30 restarts".to_owned(), 10.0, Some(68.0))]);
    let few = "nodes = 3\n[[fault]]\nat = \"10s\"\ncrash = [\"host1\"]\n[[fault]]\nat = \"20s\"\nrestart = [\"host1\"]";
    assert_eq!(
        flags(few),
        [("host1 down".to_owned(), 10.0, None), ("host1 back".to_owned(), 20.0, None)]
    );
    let cycle = "nodes = 3\n[[fault]]\nat = \"10s\"\nfor = \"40s\"\npause = [\"host1\"]\ncycle = { on = \"1s\", off = \"1s\" }";
    assert_eq!(flags(cycle), [("host1 paused, 20 times".to_owned(), 10.0, Some(50.0))]);
    let open = "nodes = 3\n[[fault]]\nat = \"10s\"\npartition = [[\"host1\"], [\"host2\"]]";
    assert_eq!(flags(open), [("partition".to_owned(), 10.0, Some(100.0))]);
    // Two rows of the same kind, far from each other.
    let rows = "nodes = 12\n[[work]]\nat = \"10s\"\nevent = \"e\"\nevery = \"100ms\"\ncount = 50\n\
                [[work]]\nat = \"60s\"\nevent = \"e\"\nevery = \"100ms\"\ncount = 50";
    let rows: Vec<String> = flags(rows).into_iter().map(|it| it.0).collect();
    assert_eq!(rows, ["50 events", "50 events"]);
}
