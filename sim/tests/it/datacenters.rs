//! Scenarios with several datacenters: their files, what a cut does, their reports, and the planted bugs of federation.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rayon::prelude::*;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::Route;
use uwasa_sim_engine::run::{Options, Run, run};
use uwasa_sim_lab::generate::{generate, generate_federation};
use uwasa_sim_scenario::{Nanos, Spec};
use uwasa_sim_search::capsule::size;
use uwasa_sim_search::shrink::Limits;
use uwasa_sim_search::swarm::Bounds;
use uwasa_testkit::campaign;

use crate::harness::{options, run_text, shrink, trial};
use crate::worlds::capsule;

const SECOND: Nanos = 1_000_000_000;
/// The clients of `eu`, in this order: a writer to `us`, a lookup there, and a failover to `us` and then `asia`.
const THREE: &str = r#"
title = "Three <b>"
duration = "60s"
nodes = 4
servers = 3
work = [{ at = "0s", put = "k", every = "300ms" }]

[[datacenter]]
name = "eu"
work = [
  { at = "12s", put = "k", datacenter = "us" },
  { at = "12s", dns = "web", datacenter = "us" },
  { at = "12s", dns = "web", failover = ["us", "asia"] },
]

[[datacenter]]
name = "us"
service = [{ name = "web", instances = 1 }]

[[datacenter]]
name = "asia"
service = [{ name = "web", instances = 1 }]
"#;
const CUT: &str = "wan.fault=[{ at = '20s', for = '25s', partition = 'us' }]";

fn parsed(text: &str, sets: &[&str]) -> Result<Spec, String> {
    let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
    Spec::parse(text, Path::new("t.toml"), &sets).map_err(|errors| errors.to_string())
}

/// [`THREE`], outside a campaign with one server and one client in each datacenter.
fn three() -> String {
    campaign::size(THREE.replace("nodes = 4\nservers = 3", "nodes = 2\nservers = 1"), THREE.into())
}

/// A run of [`three`] that violates no invariant.
fn played(sets: &[&str]) -> Run {
    let run = run(&parsed(&three(), sets).expect("a valid scenario"), 1, &options());
    assert!(run.wan.is_some(), "it has datacenters");
    let broken: Vec<_> =
        run.root().invariants.iter().filter(|it| it.standing == Standing::Fail).collect();
    assert!(broken.is_empty(), "{broken:?}");
    run
}

fn routes(run: &Run) -> &[Route; 3] {
    run.datacenters[0].routes[..].try_into().expect("three groups")
}

#[test]
fn a_silent_datacenter_fails_fast_comes_back_soon_and_slows_no_local_request() {
    let (cut, calm) = (played(&[CUT]), played(&[]));
    let [put, dns, failover] = routes(&cut);
    for route in [put, dns] {
        assert!(route.failed > 20 && route.slowest_failure < Some(3 * SECOND), "{route:?}");
        assert!(route.recovery.is_some_and(|time| time < 10 * SECOND), "{route:?}");
    }
    assert!(failover.failed == 0 && failover.slowest_answer < Some(3 * SECOND), "{failover:?}");
    for name in ["right_datacenter", "at_most_once", "fails_fast", "wan_recovers", "linearizable"] {
        let verdict = cut.root().invariants.iter().find(|it| it.name == name);
        assert_eq!(verdict.map(|it| it.standing), Some(Standing::Pass), "{name}");
    }
    for (cut, calm) in cut.datacenters.iter().zip(&calm.datacenters) {
        let (cut, calm) = (cut.writes.as_ref().unwrap(), calm.writes.as_ref().unwrap());
        assert!(
            cut.unanswered == calm.unanswered && cut.acknowledged.abs_diff(calm.acknowledged) <= 1
        );
    }
}

#[test]
fn a_round_trip_of_one_second_is_no_cut() {
    for route in routes(&played(&["wan.network.latency=500ms"])) {
        assert!(route.failed == 0 && route.slowest_answer >= Some(SECOND), "{route:?}");
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn gossip_that_takes_a_datacenter_for_failed_stops_no_request() {
    let udp = "wan.fault=[{ at = '15s', cut = { from = 'us', transport = 'udp' } }]";
    let run = played(&[udp, "wan.config.tcp_pings=false", "duration=150s"]);
    assert!(routes(&run).iter().all(|route| route.failed == 0 && route.requests > 200));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_frozen_server_is_passed_over_and_no_own_leader_is_needed() {
    let frozen = "datacenter[1].fault=[{ at = '20s', for = '30s', pause = 'follower' }]";
    let no_quorum = "datacenter[0].fault=[{ at = '20s', crash = ['host1', 'host2'] }]";
    for fault in [frozen, no_quorum] {
        let run = played(&["nodes=4", "servers=3", fault]);
        let [put, dns, _] = routes(&run);
        assert!(
            put.failed <= 1 && dns.failed <= 1 && put.requests > 50,
            "{fault}: {put:?} {dns:?}"
        );
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_run_does_not_depend_on_who_listens_and_datacenters_differ() {
    let scenario = parsed(&three(), &[CUT]).unwrap();
    let unchecked = run(&scenario, 1, &Options { unchecked: true, ..options() });
    let run = played(&[CUT]);
    assert_eq!(unchecked.root().trace_hash, run.root().trace_hash);
    assert_ne!(run.root().trace_hash, played(&[]).root().trace_hash);
    assert_ne!(run.datacenters[1].trace_hash, run.datacenters[2].trace_hash);
}

#[test]
fn a_datacenter_overrides_the_defaults_and_adds_to_their_lists() {
    let sets =
        ["servers.election=2s", "datacenter[1].servers=1", "datacenter[2].nodes={ name = 'n{n}' }"];
    let spec = parsed(THREE, &sets).unwrap();
    let (scenario, all) = (spec.root(), &spec.datacenters);
    let plans: Vec<_> = all.iter().map(|it| it.servers().unwrap()).collect();
    assert_eq!(
        plans.iter().map(|it| (it.count, it.election / SECOND)).collect::<Vec<_>>(),
        [(3, 2), (1, 2), (3, 2)]
    );
    assert_eq!((plans[0].clients.len(), plans[0].remote.len(), all[2].node_name(3)), (1, 3, "n4"));
    assert_eq!((scenario.node_name(3), scenario.node_name(4)), ("host1.us", "n1.asia"));
    assert!(scenario.servers().is_none() && !all[0].is_wan);
    let hash = |sets: &[&str]| parsed(THREE, sets).unwrap().root().config_hash;
    assert_eq!(hash(&[]), hash(&["title=other"]));
    for set in [CUT, "datacenter[2].nodes=5", "datacenter[0].work[0].datacenter=asia"] {
        assert_ne!(hash(&[]), hash(&[set]), "{set}");
    }
}

#[test]
fn mistakes_name_their_key_and_remedy() {
    for (set, message) in [
        ("datacenter[1].name=eu", "datacenter[1].name: datacenter \"eu\" is defined twice"),
        ("datacenter[1].name=../x", "lowercase letters, digits"),
        ("datacenter[1].duration=5s", "write it at the top of the file"),
        ("datacenter=[{ name = 'a' }]", "write 2 to 32 [[datacenter]] blocks"),
        ("datacenter=3", "must be [[datacenter]] blocks"),
        (
            "datacenter[0].work[0].datacenter=mars",
            "\"mars\" is unknown: write \"eu\", \"us\" or \"asia\"",
        ),
        ("datacenter[0].work[1].dns=db", "no service \"db\" is in us"),
        (
            "datacenter[0].work=[{ at = '1s', lock = 'l', datacenter = 'us' }]",
            "cannot have `datacenter`",
        ),
        ("datacenter[0].sevrice=1", "did you mean `service`?"),
        ("wan.latency=5ms", "wan.latency: unknown key: it belongs in `network`"),
        ("wan.fault=[{ at = '1s', crash = 'us' }]", "go into the `fault` of their datacenter"),
        (
            "wan.fault=[{ at = '1s', partition = 'mars' }]",
            "wan.fault[0].partition: unknown node \"mars\"",
        ),
    ] {
        let error = parsed(THREE, &[set]).expect_err(set);
        assert!(error.contains(message), "{set}: {error}");
    }
    let error = parsed(&THREE.replace("servers = 3", ""), &[]).unwrap_err();
    assert!(error.contains("datacenter[0]: has no servers"), "{error}");
    let single = "title = 't'\nduration = '9s'\nnodes = 1\nservers = 1\nwork = [{ at = '1s', put = 'k', datacenter = 'b' }]";
    assert!(parsed(single, &[]).unwrap_err().contains("add [[datacenter]] blocks"));
}

/// A directory with nothing but [`three`] in `three.toml`.
fn directory(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _none = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory");
    fs::write(dir.join("three.toml"), three()).expect("a scenario");
    dir
}

/// The output of a command that must exit with `code`.
fn sim(dir: &Path, command: &str, sets: &[&str], code: i32) -> String {
    let args = command.split(' ').chain(sets.iter().flat_map(|set| ["--set", set]));
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).current_dir(dir).args(args).output();
    let Output { status, stdout, stderr } = output.expect("sim starts");
    let text = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
    assert_eq!(status.code(), Some(code), "{command}: {text}");
    text
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_report_has_each_datacenter() {
    let dir = directory("datacenters");
    let impossible = "datacenter[1].expect=[{ writes_unavailable = { at_most = '1ns' } }]";
    let text = sim(&dir, "run three.toml", &[CUT, impossible], 1);
    assert!(
        text.contains("eu → us: put \"k\"") && text.contains("sim replay three.toml --seed 1"),
        "{text}"
    );
    let read = |file: &str| fs::read_to_string(dir.join("reports/three").join(file)).unwrap();
    let page = read("report.html");
    assert!(
        page.contains("Three &lt;b&gt;")
            && page.contains("href=\"us/report.html\"")
            && page.contains("MISS: 1 of 1")
    );
    let summary: serde_json::Value = serde_json::from_str(&read("federation.json")).unwrap();
    let met: Vec<_> =
        summary["datacenters"].as_array().unwrap().iter().map(|it| it["met"] == true).collect();
    assert_eq!(
        (&summary["schema"], &summary["met"], &met[..]),
        (&1.into(), &false.into(), &[true, false, true][..])
    );
    assert!(
        summary["routes"][0]["recovery_s"]["max"].is_number()
            && read("us/summary.json").contains("writes_unavailable_s")
    );
    sim(&dir, "replay three.toml --seed 2", &[], 0);
    sim(&dir, "replay three.toml --seed 2", &[impossible], 1);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_sweep_names_each_pool_and_route_and_can_be_sharded_and_resumed() {
    let dir = directory("datacenters-sweep");
    let sweep = |rest| sim(&dir, &format!("sweep three.toml --seeds 2 --out {rest}"), &[CUT], 0);
    let read = |out: &str, file: &str| fs::read_to_string(dir.join(out).join(file)).unwrap();
    let (table, csv) = (sweep("whole"), read("whole", "table.csv"));
    for cell in ["whole run |", "asia |", "WAN pool |", "eu.us+asia.dns_failover |"] {
        assert!(table.contains(cell), "{cell}: {table}");
    }
    let maximum = |name: &str| {
        let line = csv.lines().find(|line| line.starts_with(&format!("{name},2,0,")))?;
        line.rsplit(',').next()?.parse::<f64>().ok()
    };
    assert!(maximum("route.eu.us.put.outage") > Some(24.0), "{csv}");
    assert_eq!(maximum("route.eu.us+asia.dns_failover.outage"), Some(0.0));
    assert!(maximum("datacenter.us.zone.default.writes_unavailable").is_some());
    assert!(maximum("wan.bytes_per_node_second") > Some(0.0));
    assert_eq!(["held", "wan.held", "bytes_per_node_second"].map(maximum), [Some(1.0), None, None]);

    sweep("first --shard 1/2");
    sweep("second --shard 2/2");
    sim(&dir, "merge first second --out merged", &[], 0);
    fs::create_dir(dir.join("resumed")).unwrap();
    fs::write(dir.join("resumed/sweep.json"), read("whole", "sweep.json")).unwrap();
    fs::write(dir.join("resumed/rows.jsonl"), read("second", "results.jsonl") + "{\"un").unwrap();
    assert!(sweep("resumed").contains("1 unit of them from an earlier run"));
    for file in ["results.jsonl", "table.csv", "table.md"] {
        assert!(
            ["merged", "resumed"].iter().all(|it| read(it, file) == read("whole", file)),
            "{file}"
        );
    }
}

#[test]
fn a_comparison_pairs_datacenters_and_routes_by_name() {
    let command = "compare three.toml --seeds 1 --set-b wan.fault[0].for=10s --set-b datacenter[0].work[1]={at='12s',put='j',datacenter='us'}";
    let text = sim(&directory("datacenters-compare"), command, &[CUT], 0);
    for (start, part) in [
        ("route.eu.us.put.outage ", " s shorter"),
        ("datacenter.asia.false_failures ", "equal in every seed"),
        ("wan.bytes_per_node_second ", "B/s"),
        ("only in A", "route.eu.us.dns.failed"),
        ("only in B", "route.eu.us.put_2.failed"),
    ] {
        assert!(
            text.lines().any(|it| it.starts_with(start) && it.contains(part)),
            "{start}: {text}"
        );
    }
}

#[test]
fn why_explains_the_named_datacenter_of_a_report_or_a_scenario() {
    let dir = directory("datacenters-why");
    let sets = ["duration=15s", "datacenter[1].nodes={ name = 'west{n}' }"];
    sim(&dir, "run three.toml --seeds 1", &sets, 0);
    let [stored, rerun] =
        [("reports/three", &[][..]), ("three.toml", &sets)].map(|(source, sets)| {
            let why = |flag, code| sim(&dir, &format!("why {source} --leader{flag}"), sets, code);
            assert!(why("", 2).contains("add --datacenter with one of eu, us, asia"));
            assert!(why(" --datacenter mars", 2).contains("`mars`: no such datacenter"));
            assert!(!why(" --datacenter eu", 0).contains("west"));
            why(" --datacenter us", 0)
        });
    assert!(stored.contains("west") && stored == rerun, "{stored}\n{rerun}");
    let first_format = crate::files::stored("federation-1.json");
    fs::copy(first_format, dir.join("reports/three/federation.json")).expect("a copy");
    assert_eq!(sim(&dir, "why reports/three --leader --datacenter us", &[], 0), stored);
}

#[test]
fn random_federations_are_valid_and_violate_nothing() {
    (1..=campaign::size(20, 200)).into_par_iter().for_each(|seed| {
        let text = generate_federation(seed, &Bounds::default()).document.render();
        let scenario = parsed(&text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"));
        if seed <= campaign::size(0, 6) {
            assert_eq!(trial(&scenario, seed).failures, []);
        }
    });
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_swarm_finds_each_planted_bug_and_its_scenario_shrinks() {
    for (mutant, checker, seed) in [
        ("retries_remote_write", "at_most_once", 16),
        ("trusts_wan_address", "right_datacenter", 15),
    ] {
        let bounds = Bounds { mutant: Some(mutant.into()), ..Bounds::default() };
        let capsule = campaign::pinned(mutant, seed, 1..=200, |seed| {
            capsule(&generate(seed, &bounds), checker)
        });
        let small = shrink(&capsule, Limits { runs: 16 }).unwrap();
        assert!(size(&small.scenario) < size(&capsule.scenario), "{}", small.scenario);
        let healthy = small
            .scenario
            .replace(&format!("mutant = \"{mutant}\", "), "")
            .replace(&format!(", mutant = \"{mutant}\""), "");
        assert_eq!(
            run_text(&healthy, small.seed, checker).unwrap().failures,
            [],
            "seed {}",
            capsule.seed
        );
    }
}
