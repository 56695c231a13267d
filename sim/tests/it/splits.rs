//! Split checks: what is demanded of each side, which hosts are exempt, and what the reports say of a split.

use serde_json::Value;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::run;
use uwasa_sim_scenario::Spec;

use crate::harness::options;
use crate::program::{folder, sim, text};

const LIVENESS: [&str; 3] = ["convergence", "detection", "dissemination"];
const LIBRARY: &str = include_str!("../../../scenarios/2000-nodes-split.toml");

fn go(rest: &str) -> SeedResult {
    run(&Spec::of(&format!("title = 't'\n{rest}")), 1, &options()).into_root()
}

/// The library's scenario with 30 nodes.
fn small(sets: &[&str]) -> SeedResult {
    let fixed = ["nodes=30", "work[1].from=host30", "expect=[]"];
    let sets = Vec::from_iter(fixed.iter().chain(sets).map(ToString::to_string));
    let spec = Spec::parse(LIBRARY, "t.toml".as_ref(), &sets).expect("a valid scenario");
    run(&spec, 1, &options()).into_root()
}

fn verdict<'a>(run: &'a SeedResult, name: &str) -> &'a uwasa_sim_engine::check::Invariant {
    run.invariants.iter().find(|it| it.name == name).expect("it applies")
}

/// The share of the node time in which `convergence` was off, and why.
fn off(run: &SeedResult) -> Vec<(&'static str, f64)> {
    let all = run.excuses.shares().into_iter().filter(|it| it.invariant == "convergence");
    all.map(|it| (it.reason, (it.share * 1e3).round() / 1e3)).collect()
}

#[test]
fn liveness_is_exercised_during_a_partition_and_after_it() {
    let during = small(&["duration=320s", "fault=[{ at = '10s', partition = 'c' }]"]);
    let whole = small(&[]);
    for name in LIVENESS.into_iter().chain(["isolation", "calm"]) {
        let [during, whole] = [&during, &whole].map(|it| verdict(it, name));
        assert_eq!([during.standing, whole.standing], [Standing::Pass; 2], "{name}");
        assert!(during.exercised < whole.exercised || name == "isolation", "{name}");
    }
    assert_eq!(off(&whole), []);
}

#[test]
fn a_planted_bug_fails_each_liveness_check_of_a_split() {
    for (mutant, name, words) in [
        ("suspicion_never_expires", "detection", "although it is cut off"),
        ("reconnect_never", "convergence", "no failed member has come back"),
        ("push_pull_ignored", "dissemination", "not even by its push/pull"),
    ] {
        let run = small(&[&format!("config.mutant={mutant}")]);
        let first = verdict(&run, name).first.as_ref().unwrap_or_else(|| panic!("{mutant}"));
        assert!(first.text.contains(words), "{mutant}: {}", first.text);
    }
}

#[test]
fn an_exemption_covers_the_hosts_that_its_fault_touches_while_it_lasts() {
    for (fault, exempt) in [
        ("pause = 'host1'", vec![("paused, blocked or slow hosts", 0.05)]),
        ("degrade = { from = 'host1', loss = 0.9 }", vec![("bad links", 0.05)]),
        ("degrade = { from = 'host1', loss = 0.1 }", vec![]),
        ("cut = { to = 'host1..host2' }", vec![("a partial cut", 0.1)]),
        ("partition = { bridge = ['host1'] }", vec![("a partial cut", 0.05)]),
        ("partition = 'host1..host3'", vec![]),
    ] {
        let faults = format!(
            "fault = [{{ at = '1s', for = '30s', {fault} }}, {{ at = '1s', crash = 'host11' }}]"
        );
        let run = go(&format!("nodes = 11\nduration = '60s'\n{faults}"));
        assert_eq!(off(&run), exempt, "{fault}");
        assert_eq!(verdict(&run, "detection").standing, Standing::Pass, "{fault}");
    }
}

#[test]
fn a_bug_is_found_while_another_host_is_exempt() {
    let faults = "fault = [{ at = '1s', degrade = { to = 'host1', loss = 0.9 } }, { at = '2s', crash = 'host6' }]";
    let run = go(&format!(
        "nodes = 6\nduration = '60s'\nconfig.mutant = 'suspicion_never_expires'\n{faults}"
    ));
    assert_eq!(verdict(&run, "detection").standing, Standing::Fail);
}

#[test]
fn a_bandwidth_limit_exempts_only_a_link_at_its_capacity() {
    let with = |bandwidth| {
        off(&go(&format!("nodes = 10\nduration = '60s'\nnetwork.bandwidth = '{bandwidth}'")))
    };
    assert_eq!(with("10MB/s"), []);
    assert_eq!(with("1kB/s")[0].0, "links at their capacity");
}

#[test]
fn checks_resume_after_a_key_rotation() {
    let (old, new) = ("AAECAwQFBgcICQoLDA0ODw==", "EBESExQVFhcYGRobHB0eHw==");
    let steps = [(1, "install", new), (10, "use", new), (20, "remove", old)];
    let steps = steps
        .map(|(at, verb, key)| format!("{{ at = '{at}s', keys = '{verb}', key = '{key}' }},"))
        .concat();
    let run = go(&format!(
        "nodes = 5\nduration = '200s'\nconfig.encrypt = '{old}'\nfault = [{{ at = '60s', crash = 'host2' }}]\n\
         work = [{steps} {{ at = '100s', event = 'deploy' }}]"
    ));
    assert_eq!(LIVENESS.map(|it| verdict(&run, it).standing), [Standing::Pass; 3]);
    assert!(run.excuses.shares().iter().all(|it| it.invariant == "bounds" && it.share < 0.25));
}

#[test]
fn a_large_cluster_is_checked_on_a_sample() {
    let dir = &folder("splits-sample");
    let scenario = "title = 't'\nnodes = 1001\nduration = '9s'\nconfig.mutant = 'dead_without_suspicion'\n\
                    fault = [{ at = '1s', crash = 'host9' }]";
    std::fs::write(dir.join("s.toml"), scenario).unwrap();
    let said = text(&sim(dir, &["run", "s.toml", "--no-report"]).stdout);
    assert!(
        said.contains("follow the views of 62 of 1,001 nodes") && said.contains("FAIL  invariant"),
        "{said}"
    );
}

/// The exit status, the terminal's text and `summary.json` of a scenario.
fn report(
    name: &str,
    scenario: &str,
    flags: &[&str],
) -> (std::path::PathBuf, Option<i32>, String, Value) {
    let dir = folder(name);
    std::fs::write(dir.join("s.toml"), format!("title = 't'\n{scenario}")).expect("a scratch file");
    let output = sim(&dir, &[&["run", "s.toml", "--out", "out"], flags].concat());
    let summary = std::fs::read(dir.join("out/s/summary.json"))
        .unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    (
        dir,
        output.status.code(),
        text(&output.stdout),
        serde_json::from_slice(&summary).expect("a scratch file"),
    )
}

#[test]
fn a_split_that_outlasts_its_cause_is_not_held() {
    let scenario = "nodes = 4\nduration = '10m'\nconfig = { rules = 'serf', reconnect_timeout = '20s' }\n\
                    fault = [{ at = '10s', for = '120s', partition = [0.5, 0.5] }]";
    let (dir, status, said, summary) = report("splits-for-good", scenario, &["--junit", "j.xml"]);
    assert!(
        status == Some(0)
            && said.contains("not held: convergence, because the cluster is still split"),
        "{said}"
    );
    assert!(
        summary["undecided"]["convergence"].is_string()
            && summary["runs"][0]["split_merged_s"].is_null()
    );
    let junit = std::fs::read_to_string(dir.join("j.xml")).unwrap();
    assert!(junit.contains("invariant convergence\"><skipped"), "{junit}");
}

#[test]
fn coverage_is_of_the_live_nodes_unless_the_reachable_ones_are_asked_for() {
    let expect =
        |of| format!("{{ event_coverage = {{ event = 'deploy', within = '2s', of = '{of}' }} }}");
    let scenario = format!(
        "nodes = 9\nregions = ['a', 'b', 'c']\nduration = '70s'\nfault = [{{ at = '1s', partition = 'c' }}]\n\
         work = [{{ at = '60s', event = 'deploy', from = 'host9' }}]\nexpect = [{}, {}]",
        expect("live"),
        expect("reachable")
    );
    let (dir, _, said, summary) = report("splits-coverage", &scenario, &[]);
    assert_eq!([0, 1].map(|it| &summary["expectations"][it]["met"]), [false, true]);
    assert!(said.contains("3 of 9 nodes after 2.000 s (3 of 3 reachable nodes)"), "{said}");
    assert!(said.contains("reached 3 of 9 live nodes; 3 of 3 reachable"), "{said}");
    let page = std::fs::read_to_string(dir.join("out/s/report.html")).unwrap();
    let first_screen = page.split("</header>").next().unwrap();
    assert!(
        first_screen.contains("Which groups see each other") && first_screen.contains("a, b see c")
    );
}

#[test]
fn figures_and_answers_do_not_depend_on_the_length_of_the_history() {
    let scenario = "nodes = 45\nregions = ['a', 'b', 'c']\nduration = '60s'\nfault = [{ at = '5s', partition = 'c' }]";
    let why = |name, history| {
        let (dir, ..) = report(name, scenario, &["--history", history]);
        let page = std::fs::read_to_string(dir.join("out/s/report.html")).unwrap();
        assert!(page.contains("<b>15 nodes</b>"), "{history}");
        let output = sim(&dir, &["why", "out/s", "host1", "host45"]);
        (text(&output.stdout), text(&output.stderr).contains("running its seed again"))
    };
    let (whole, is_rerun) = why("splits-whole", "300000");
    assert!(whole.contains("failed") && !is_rerun, "{whole}");
    assert_eq!(
        [why("splits-short", "1000"), why("splits-none", "0")],
        [(whole.clone(), true), (whole, true)]
    );
}

#[test]
fn agents_that_restart_during_a_partition_reunite_through_their_seeds() {
    let restarts = "nodes = 4\nstart = { kind = 'cold', join = ['host1'], retry = '2s' }\nduration = '150s'\n\
        fault = [{ at = '15s', for = '120s', partition = 'host3..host4' }, { at = '70s', restart = '*', every = '3s', snapshot = 'kept' }]";
    assert!(go(restarts).recovery.whole_again.is_some());
}
