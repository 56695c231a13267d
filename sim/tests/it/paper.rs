//! What the papers and memberlist's rules predict, against what the simulator measures: dissemination, the transmit
//! budget, detection, false suspicion.
//!
//! Two yardsticks are used for dissemination. [`spread`] plays the rules themselves, without a line of ours; the
//! simulator must agree with it at every size. Law L3 ([`RandomPhase`]) is a formula and only asymptotic: it takes the
//! number of informed members for continuous, and growth for exponential from the first packet on. At 1,000 members
//! that costs little. At 100 and below even the exact play of the rules is 3 to 7 % earlier than the law, because the
//! targets of one tick are distinct and the last quantiles are single members; so the law is held to 5 % at 1,000
//! members and to 10 % below.
//!
//! Every event has a name of its own. A member that missed an event sends its next one with the Lamport time of the
//! missed one; were the names equal too, everybody would take it for the old one and drop it, as Serf does.

use std::fmt::Write as _;
use std::path::Path;

use uwasa_sim_base::monte_carlo::{Model, spread};
use uwasa_sim_engine::results::analytic::{
    DetectionFloor, RandomPhase, expected_misses, transmit_limit,
};
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::PLUGIN;

/// Worlds at once; the test harness runs the tests themselves side by side.
const JOBS: usize = 2;
/// Seconds from one event to the next: the first is over, queues included.
const PAUSE: usize = 3;

/// Medians of the times at which 50, 95, 99 and 100 % of the members have an event, in seconds.
type Medians = [f64; 4];

#[derive(Clone, Copy, Debug)]
struct Size {
    nodes: usize,
    events: usize,
    seeds: usize,
    /// Plays of the rules.
    plays: u64,
}

/// Enough events for a median that stands within 2 %, from many worlds: in one world the phases stay as they are.
const SIZES: [Size; 3] = [
    Size { nodes: 52, events: 12, seeds: 80, plays: 3_000 },
    Size { nodes: 100, events: 8, seeds: 100, plays: 1_500 },
    Size { nodes: 1_000, events: 4, seeds: 40, plays: 300 },
];

/// The largest size takes most of the time, and runs only in the long form.
fn sizes() -> impl Iterator<Item = Size> {
    SIZES.into_iter().filter(|size| size.nodes < 1_000 || crate::is_heavy())
}

fn run(text: &str, seeds: usize) -> Vec<SeedResult> {
    let scenario = Spec::parse(text, Path::new("paper.toml"), &[]).unwrap_or_else(|errors| {
        panic!("the scenario is refused:\n{}", errors.messages.join("\n"));
    });
    let seeds: Vec<_> = (1..).take(seeds).collect();
    let runs = run_seeds(&scenario, PLUGIN, &seeds, JOBS, None, &Progress::default());
    runs.expect("every seed runs").into_iter().map(|run| run.into_root()).collect()
}

/// A warm cluster that spreads one event after the other, with nothing else in the way.
fn spreading(model: Model, size: Size) -> String {
    let phase = if model == Model::Lockstep { "lockstep" } else { "random" };
    let probes = if model == Model::WithProbes { "1s" } else { "0s" };
    let mut text = format!(
        "title = \"Dissemination\"\nnodes = {}\nduration = \"{}s\"\nstart = \"warm\"\nphase = \"{phase}\"\n\
         network = {{ latency = \"500us\" }}\n\
         config = {{ rules = \"serf\", compression = false, push_pull_interval = \"0s\", probe_interval = \"{probes}\" }}\n",
        size.nodes,
        PAUSE * (size.events + 1),
    );
    for event in 1..=size.events {
        // Half a gossip interval after the ticks that are aligned.
        let at = PAUSE * event;
        write!(text, "[[work]]\nat = \"{at}.1s\"\nevent = \"deploy{event}\"\n")
            .expect("a string takes any text");
    }
    text
}

/// Delays of every event of every seed.
fn simulated(model: Model, size: Size) -> Vec<Vec<u64>> {
    let results = run(&spreading(model, size), size.seeds);
    let delays: Vec<_> =
        results.into_iter().flat_map(|result| result.events).map(|event| event.delays).collect();
    assert_eq!(delays.len(), size.events * size.seeds, "every event was sent");
    delays
}

fn played(model: Model, size: Size) -> Vec<Vec<u64>> {
    (0..size.plays).map(|seed| spread(model, size.nodes, 0, seed)).collect()
}

/// The time by which `percent` of the members have the event; for ever, if some never get it.
fn quantile(delays: &[u64], nodes: usize, percent: usize) -> u64 {
    delays.get((nodes * percent).div_ceil(100) - 1).copied().unwrap_or(u64::MAX)
}

fn median(mut nanos: Vec<u64>) -> f64 {
    nanos.sort_unstable();
    nanos[nanos.len() / 2] as f64 / 1e9
}

fn medians(spreads: &[Vec<u64>], nodes: usize) -> Medians {
    [50, 95, 99, 100].map(|percent| {
        median(spreads.iter().map(|delays| quantile(delays, nodes, percent)).collect())
    })
}

fn mean_misses(spreads: &[Vec<u64>], nodes: usize) -> f64 {
    let missed: usize = spreads.iter().map(|delays| nodes - delays.len()).sum();
    missed as f64 / spreads.len() as f64
}

#[track_caller]
fn assert_within(what: &str, got: f64, want: f64, share: f64) {
    let ratio = got / want;
    assert!((ratio - 1.0).abs() <= share, "{what}: {got:.4} is {ratio:.3} times {want:.4}");
}

fn assert_spreads_as_predicted(model: Model, law: impl Fn(RandomPhase) -> RandomPhase) {
    for size in sizes() {
        let nodes = size.nodes;
        let got = medians(&simulated(model, size), nodes);
        let want = medians(&played(model, size), nodes);
        let law = law(RandomPhase { nodes: nodes as f64, fanout: 3.0, interval: 0.2, loss: 0.0 });
        let slack = if nodes < 1_000 { 0.10 } else { 0.05 };
        for ((percent, got), want) in [50_u32, 95, 99].into_iter().zip(got).zip(want) {
            let what = format!("{model:?}, {nodes} nodes, t{percent}");
            assert_within(&format!("{what} against the rules"), got, want, 0.05);
            let law = law.time_of(f64::from(percent) / 100.0);
            assert_within(&format!("{what} against the law"), got, law, slack);
        }
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn with_random_phases_events_spread_as_the_rules_and_the_law_say() {
    assert_spreads_as_predicted(Model::RandomPhases, |law| law);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn probes_that_carry_events_speed_them_up_as_the_rules_and_the_law_say() {
    assert_spreads_as_predicted(Model::WithProbes, |law| law.with_probes(1.0));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn in_lockstep_events_need_the_same_rounds_as_by_the_rules() {
    for (size, rounds) in sizes().zip([[4, 5], [5, 6], [7, 8]]) {
        let fewer = Size { seeds: size.seeds / 2, plays: size.plays / 4, ..size };
        let got = medians(&simulated(Model::Lockstep, fewer), size.nodes);
        let want = medians(&played(Model::Lockstep, fewer), size.nodes);
        assert_eq!(got, want, "{} nodes", size.nodes);
        // The first round comes half an interval after sending, and every hop takes half a millisecond.
        let time = |round: u32| 0.1005 + 0.2 * f64::from(round - 1);
        for (got, round) in [got[1], got[3]].into_iter().zip(rounds) {
            assert!((got - time(round)).abs() < 1e-9, "{} nodes: {got}", size.nodes);
        }
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_transmit_budget_leaves_out_as_many_as_predicted() {
    // The worst size: one member more, and everybody would send twelve times instead of eight.
    let size = Size { nodes: 99, events: 100, seeds: 30, plays: 0 };
    let misses = mean_misses(&simulated(Model::RandomPhases, size), size.nodes);
    let law = expected_misses(99.0, transmit_limit(4, 99), 0.0);
    assert_eq!(format!("{law:.3}"), "0.033");
    // About 90 misses are counted, so chance alone moves the mean by a tenth.
    assert_within("misses per event", misses, law, 0.35);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_crash_is_declared_at_the_floor_of_detection() {
    let text = "title = \"Detection\"\nnodes = 100\nduration = \"30s\"\nstart = \"warm\"\n\
                config = { compression = false }\nnetwork = { latency = \"500us\" }\n\
                [[fault]]\nat = \"5s\"\ncrash = [\"host7\"]\n";
    let results = run(text, 80);
    let crash = |result: &SeedResult| result.departures[0].delays.clone();
    let first = median(results.iter().map(|result| crash(result)[0]).collect());
    let floor = DetectionFloor { nodes: 100.0, probe_interval: 1.0, suspicion_mult: 4.0 };
    assert_within("first to declare it", first, floor.time_of(0.5), 0.05);
    // The others follow when gossip tells them or their own timer ends, whichever is first.
    let last = median(results.iter().map(|result| quantile(&crash(result), 99, 100)).collect());
    let gossip = RandomPhase { nodes: 100.0, fanout: 3.0, interval: 0.2, loss: 0.0 };
    assert!(last > first, "news takes time");
    let limit = (floor.time_of(0.5) + gossip.time_of_all()) * 1.05;
    assert!(last <= limit, "the last one at {last:.3}, not by {limit:.3}");
}

/// A cluster that loses 5 % of its datagrams for two minutes, and no TCP segment.
fn lossy(tcp_pings: bool) -> Vec<SeedResult> {
    let text = format!(
        "title = \"False suspicion\"\nnodes = 200\nduration = \"120s\"\nstart = \"warm\"\n\
         config = {{ compression = false, tcp_pings = {tcp_pings} }}\n\
         network = {{ latency = \"500us\", loss = 0.05, stream_loss = false }}\n"
    );
    run(&text, if tcp_pings { campaign::size(1, 3) } else { 16 })
}

#[test]
fn with_pings_over_tcp_lost_datagrams_raise_no_suspicion() {
    for result in lossy(true) {
        assert!(result.totals.probes_indirect > 1_000, "probes did need help");
        assert_eq!(result.totals.suspicions, 0, "seed {}", result.seed);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn without_pings_over_tcp_lost_datagrams_raise_as_many_suspicions_as_predicted() {
    let results = lossy(false);
    // A probe fails if its ping or ack is lost, and so is one of the four packets over each of the three relays.
    let delivered: f64 = 0.95;
    let relay_fails = 1.0 - delivered.powi(4);
    let fails = (1.0 - delivered.powi(2)) * relay_fails.powi(3);
    let expected = fails * 200.0 * 120.0;
    assert_eq!(format!("{expected:.1}"), "14.9");
    // Counted where they arise: `suspicions` counts everybody who hears of one too.
    let failed: u64 = results.iter().map(|result| result.totals.probes_failed).sum();
    assert_within("failed probes", failed as f64 / results.len() as f64, expected, 0.20);
    for result in &results {
        let totals = &result.totals;
        assert!(totals.suspicions >= totals.probes_failed, "each failed probe is a suspicion");
        assert!(result.false_failures.is_empty(), "every suspect refutes in time");
    }
}
