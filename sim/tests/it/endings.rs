//! Every answer says in which state the cluster ended, and an outage that has not ended comes first.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::program::{folder, sim, text};

/// Two of the three servers are in zone a.
const ZONE_IS_LOST: &str = "nodes = 6\nservers = 3\nregions = ['a', 'b']\nduration = '40s'
    work = [{ at = '0s', put = 'k', every = '500ms' }]\nfault = [{ at = '10s', crash = 'a' }]";
const OUTAGE: &str = "An outage has not ended";

fn scenario(name: &str, rest: &str) -> PathBuf {
    let dir = folder(&format!("endings-{name}"));
    fs::write(dir.join("s.toml"), format!("title = 't'\nseeds = 1\n{rest}")).expect("a file");
    dir
}

/// The output with single spaces, if the command ends with this code.
#[track_caller]
fn said(dir: &Path, code: i32, command: &str) -> String {
    let output = sim(dir, &Vec::from_iter(command.split(' ')));
    let all = text(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{all}{}", text(&output.stderr));
    Vec::from_iter(all.split_whitespace()).join(" ")
}

#[track_caller]
fn has_in_order(mut said: &str, parts: &[&str]) {
    for part in parts {
        said = said.split_once(part).unwrap_or_else(|| panic!("{part}:\n{said}")).1;
    }
}

fn read(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).expect(name)
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

#[test]
fn a_lost_quorum_comes_first_in_a_run_and_fails_only_an_expectation() {
    let dir = scenario("run", ZONE_IS_LOST);
    let parts = [OUTAGE, "Time without a leader: ≥ 30.0 s.", "without a leader; none for ≥ 30.0 s"];
    let printed = said(&dir, 0, "run s.toml --out out --junit j.xml");
    has_in_order(&printed, &[&parts[..], &["verdict: PASS", "an outage has not ended"]].concat());
    has_in_order(&read(&dir, "out/s/report.html"), &[&parts[..], &["What clients saw"]].concat());
    has_in_order(&read(&dir, "j.xml"), &[&["failures=\"0\""], &parts[..], &["<testcase"]].concat());
    let ended = json!({ "seeds": 1, "converged": 1, "split": 0, "without_leader": 1, "outage": 1 });
    assert_eq!(parsed(&read(&dir, "out/s/summary.json"))["ended"], ended);
    assert_eq!(parsed(&said(&dir, 0, "run s.toml --no-report --json"))["runs"][0]["ended"], ended);
    let bound = "expect=[{figure={name='without_leader',at_most='1h'}}]";
    has_in_order(
        &said(&dir, 1, &format!("run s.toml --no-report --set {bound}")),
        &["≥ 30 s, and it had not ended"],
    );
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_lost_quorum_comes_first_in_every_study() {
    let dir = scenario("studies", ZONE_IS_LOST);
    let swept = said(&dir, 0, "sweep s.toml --grid fault[0].crash=b,a --out sweep");
    assert!(!swept.contains("get answers at all"), "{swept}");
    has_in_order(&swept, &[OUTAGE, "at a, but not at b", "without a leader"]);
    has_in_order(&read(&dir, "sweep/report.html"), &[OUTAGE, "PASS", "DOWN, no leader"]);
    let compare = "compare s.toml --set-a fault[0].crash=b --no-report";
    has_in_order(&said(&dir, 0, compare), &["An outage has not ended with B, but not with A."]);
    let sides = parsed(&said(&dir, 0, &format!("{compare} --json")));
    assert_eq!(["a", "b"].map(|it| sides[it]["ended"]["without_leader"].clone()), [0, 1]);
    let tune = "tune s.toml --set expect=[{no_false_failures=true}] --confirm 1 --out tune";
    has_in_order(&said(&dir, 0, tune), &[OUTAGE, "PASS", "without a leader"]);
    has_in_order(&read(&dir, "tune/report.html"), &[OUTAGE, "without a leader", "MET"]);
    assert_eq!(parsed(&read(&dir, "tune/tune.json"))["chosen"]["ended"]["outage"], 1);
}

#[test]
fn a_lost_leader_is_told_without_any_client() {
    let run = |name, fault: &str| {
        let dir =
            scenario(name, &format!("nodes = 3\nservers = 3\nduration = '30s'\nfault = [{fault}]"));
        said(&dir, 0, "run s.toml --no-report")
    };
    has_in_order(&run("calm", ""), &["ended converged, with a leader that was never lost"]);
    let failover = run("failover", "{ at = '10s', crash = 'leader' }");
    has_in_order(&failover, &["ended converged, with a leader; none for a total of "]);
    assert!(!failover.contains(OUTAGE), "{failover}");
    let apart = run("apart", "{ at = '10s', partition = [['host1'], ['host2'], ['host3']] }");
    has_in_order(&apart, &[OUTAGE, "ended still split, without a leader; none for ≥ 20.0 s"]);
}

#[test]
fn gossip_ends_converged_split_or_neither_and_a_cold_start_says_when_it_had_formed() {
    for (name, rest, words) in [
        ("cold", "start = { kind = 'cold', join = ['host1'] }", "ended converged; formed after "),
        ("split", "fault = [{ at = '29s', partition = [0.5, 0.5] }]", "ended still split"),
        ("unnoticed", "fault = [{ at = '29s', crash = 'host2' }]", "ended not converged"),
    ] {
        let dir = scenario(name, &format!("nodes = 6\nduration = '30s'\n{rest}"));
        has_in_order(&said(&dir, 0, "run s.toml --no-report"), &[words]);
        has_in_order(&said(&dir, 0, "sweep s.toml --out sweep"), &[words]);
    }
}

#[test]
fn an_event_that_is_still_travelling_is_not_lost() {
    let rest = "nodes = 10\nduration = '10s'\nnetwork.latency = '100ms'\nwork = [{ at = '9950ms', event = 'e' }]";
    let printed = said(&scenario("travelling", rest), 0, "run s.toml --no-report");
    has_in_order(
        &printed,
        &["1 sent, 0 lost, 1 still travelling at the end", "1 event still travelling"],
    );
}

#[test]
fn a_crash_that_a_quick_restart_hides_is_no_bare_never() {
    let rest = "nodes = 6\nduration = '20s'\nfault = [{ at = '5s', crash = 'host2' }, { at = '6s', restart = 'host2' }]";
    let printed = said(&scenario("restart", rest), 0, "run s.toml --no-report");
    has_in_order(&printed, &["by all never; restarted before all had noticed"]);
}
