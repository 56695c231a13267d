//! Pictures of servers on small runs: what they hold, and that they agree with the checkers.

use std::path::Path;

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::history::LIMIT;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_scenario::{Scenario, Spec};
use uwasa_sim_servers::ServerPlugin;

use super::canvas::{self, FILE};
use super::figures::Figure;
use super::servers::{RecordedSeed, figures};

fn scenario(text: &str) -> Scenario {
    let text = format!("title = \"t\"\nnodes = 5\nservers = 3\n{text}");
    Spec::of(&text).root().clone()
}

fn drawn(scenario: &Scenario, seed: u64) -> (SeedResult, Vec<Figure>) {
    let options =
        Options { plugin: Some(&ServerPlugin), history: Some(LIMIT), ..Options::default() };
    let run = run(&scenario.clone().into(), seed, &options).into_root();
    let (document, servers) =
        (run.history.as_ref().unwrap(), run.writes.as_ref().unwrap().history.as_ref().unwrap());
    let figures = figures(RecordedSeed { scenario, document, servers });
    (run, figures)
}

fn svg(figure: &Figure) -> String {
    let chart = figure.chart.as_ref().expect("it is drawn");
    canvas::svg(chart, &figure.title, chart.size(FILE)).expect("it can be drawn")
}

#[test]
fn clients_come_first_and_times_without_a_leader_have_their_length() {
    let crash = "duration = \"20s\"\n[[work]]\nat = \"0s\"\nput = \"a\"\nclients = 3\n\
                 [[fault]]\nat = \"8s\"\ncrash = [\"host1..host2\"]\n";
    let (_, all) = drawn(&scenario(crash), 1);
    let stems: Vec<&str> = all.iter().map(|it| it.stem.as_str()).collect();
    assert_eq!(stems, ["servers-clients", "servers-leaders", "servers-logs", "servers-key"]);
    assert!(svg(&all[0]).contains("unavailable"));
    let leaders = svg(&all[1]);
    for text in ["host1", "no leader", "12 s", "down", "term "] {
        assert!(leaders.contains(text), "{text} is missing");
    }
    let key = svg(&all[3]);
    assert!(key.contains("no response") && key.contains("client 1 on host4"), "{key}");
}

#[test]
fn names_of_keys_and_hosts_stay_text() {
    let text =
        "duration = \"9s\"\n[[work]]\nat = \"0s\"\nput = \"<b>&'\\\"</text>\"\nclients = 3\n";
    let mut scenario = scenario(text);
    scenario.nodes[0].name = "<script>alert(1)</script>".into();
    scenario.nodes[3].name = "</svg><i>".into();
    for figure in drawn(&scenario, 1).1 {
        let svg = svg(&figure);
        for evil in ["<b>", "<script", "<i>"] {
            assert!(!svg.contains(evil), "{}: {evil:?}", figure.stem);
        }
        assert_eq!(svg.matches("</svg>").count(), 1, "{}", figure.stem);
    }
}

#[test]
fn the_holders_of_a_lock_are_drawn_first() {
    let text = "duration = \"20s\"\n[[work]]\nat = \"0s\"\nlock = \"leader\"\nclients = 3\n";
    let (_, all) = drawn(&scenario(text), 1);
    assert!(svg(&all[0]).contains("lock leader"));
    assert_eq!((all[3].stem.as_str(), all[3].title.as_str()), ("servers-key", "Lock “leader”"));
    assert!(svg(&all[3]).contains("holds the lock"));
}

/// The picture without an order is there exactly where the checker says that the invariant is broken.
#[test]
fn a_key_has_no_order_where_the_checker_says_so() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../tests/mutants/servers/reads_without_majority.toml");
    let set = "servers={ count = 3, mutant = \"reads_without_majority\" }";
    let spec = Spec::parse(&std::fs::read_to_string(&file).unwrap(), &file, &[set.into()]).unwrap();
    let mut broken = 0;
    for seed in 1..=12 {
        let (result, all) = drawn(spec.root(), seed);
        let held = result.invariants.iter().find(|it| it.name == "linearizable");
        let fails = held.is_some_and(|it| it.standing == Standing::Fail);
        let has_none = all[0].title == "Key “a” is not linearizable";
        // A consistent read at a server that is cut off is a violation even if the history has an order.
        let first = held.and_then(|it| it.first.as_ref());
        let is_cut_off = first.is_some_and(|it| it.text.contains("cut off"));
        assert!(has_none == fails || is_cut_off, "seed {seed}");
        if has_none {
            broken += 1;
            assert!(svg(&all[0]).contains("not linearizable"));
            assert!(all[0].caption.contains("these two conflict"), "{}", all[0].caption);
        }
    }
    assert!(broken > 0, "the bug shows in no seed");
}

#[test]
fn a_read_that_takes_no_time_has_a_bar_with_the_numbers_of_the_violation() {
    let text = "duration = '12s'\nfault = [{ at = '5s', partition = 'host1' }]
        work = [
          { at = '3s', put = 'a', from = 'host4', every = '500ms' },
          { at = '9s', read = 'a', from = 'host1', mode = 'stale', strict = true },
        ]";
    let (result, all) = drawn(&scenario(text), 1);
    let violated = result.invariants.iter().find(|it| it.name == "linearizable").unwrap();
    let violation = &violated.first.as_ref().unwrap().text;
    let (read, _) = violation.trim_start_matches("key a: ").split_once(" was read").unwrap();
    assert!(all[0].caption.contains(&format!("reads {read}")), "{violation}: {}", all[0].caption);
    let (write, _) = read.split_once(" (").unwrap();
    assert!(svg(&all[0]).contains(&format!("reads {write}")), "{violation}");
}
